import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { DOWNLOAD_BYTES_MAX } from '../../../wasm/scripts/download.mjs';
import { lower, OURS } from '../harness/rows.mjs';

export const title = 'The first visit';
export const description = `A page opens a store with storage and network, and reads a value. The line has
1.6 Mbit/s and a round trip of 150 ms, the browser's cache is empty, and all files are sent with Brotli.
[The size of the download](download.md) explains the bytes.`;
export const parts = ['package'];

const MODULES = { [OURS]: 'visit/gossipstore.mjs', Yjs: 'visit/yjs.mjs' };
const TYPES = { 'index.html': 'text/html', 'index.js': 'text/javascript', 'gossipstore_bg.wasm': 'application/wasm' };

export async function measure(harness) {
  const bytesPerSecond = harness.scale(1_600_000 / 8, 10_000_000);
  const line = { offline: false, latency: 150, downloadThroughput: bytesPerSecond, uploadThroughput: bytesPerSecond };
  const sites = {};
  for (const [name, module] of Object.entries(MODULES)) sites[name] = await serveCompressed(harness, module);

  const { seconds } = await harness.rounds('first visits', 5, Object.keys(sites), async (name) => {
    const site = sites[name];
    site.bytesSent = 0;
    const context = await harness.newContext();
    const page = await context.newPage();
    const devtools = await context.newCDPSession(page);
    await devtools.send('Network.enable');
    await devtools.send('Network.emulateNetworkConditions', line);
    await page.goto(site.origin);
    const ms = await page.evaluate(async () => (await window.loaded).firstReadAt);
    await context.close();
    if (site.bytesSent > harness.scale(DOWNLOAD_BYTES_MAX, Infinity))
      throw new Error(`${name} downloads ${site.bytesSent} bytes, which exceeds the limit`);
    return { seconds: ms / 1_000 };
  });
  return [lower('from navigation to the first read', 's', seconds, { rival: 'Yjs' })];
}

/** Serves the site of a module with Brotli, and counts the bytes. */
async function serveCompressed(harness, module) {
  const folder = await harness.bundle(module);
  const params = { [constants.BROTLI_PARAM_QUALITY]: harness.scale(constants.BROTLI_MAX_QUALITY, 1) };
  const compress = (file) => brotliCompressSync(readFileSync(join(folder, file)), { params });
  const bodies = new Map(Object.keys(TYPES).map((file) => [file, compress(file)]));
  const site = { bytesSent: 0 };
  const server = createServer(({ url }, response) => {
    const file = url.slice(1) || 'index.html';
    const body = bodies.get(file);
    if (!body) return response.writeHead(404).end();
    site.bytesSent += body.length;
    response.writeHead(200, { 'content-type': TYPES[file], 'content-encoding': 'br' }).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  harness.defer(() => server.close());
  site.origin = `http://127.0.0.1:${server.address().port}`;
  return site;
}
