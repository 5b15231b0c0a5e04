/**
 * Measures the first visit of a page over a slow line, from navigation until a value has been read:
 * `npm run bench -- visit`. The line has 1.6 Mbit/s and a round trip of 150 ms. All files are sent
 * with Brotli, and nothing is in the browser's cache. With `--write`, writes `docs/first-visit.md`.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliCompressSync } from 'node:zlib';
import { chromium } from '@playwright/test';
import { findChromium, ROOT } from '../scripts/paths.mjs';
import { machine, median } from './measure.mjs';
import { buildSite } from './site.mjs';

const ROUNDS = 5;
const BYTES_PER_SECOND = 1_600_000 / 8;
const ROUND_TRIP_MS = 150;

/** Opens a store with storage and network, and reads a value. */
const VISITS = {
  GossipStore: `
    import { GossipStore } from '../wasm/dist/index.js';
    const store = await GossipStore.open('notes', { relays: ['ws://127.0.0.1:1'] });
    await store.get('key');`,
  'Yjs with y-indexeddb and y-webrtc': `
    import * as Y from 'yjs';
    import { IndexeddbPersistence } from 'y-indexeddb';
    import { WebrtcProvider } from 'y-webrtc';
    const doc = new Y.Doc();
    new WebrtcProvider('notes', doc, { signaling: ['ws://127.0.0.1:1'] });
    await new IndexeddbPersistence('notes', doc).whenSynced;
    doc.getMap('notes').get('key');`,
};

const folder = mkdtempSync(join(tmpdir(), 'gossipstore-bench-'));
const browser = await chromium.launch({ executablePath: findChromium() });
const rows = [];
try {
  for (const [name, visit] of Object.entries(VISITS)) {
    const script = `${visit}\nwindow.firstRead = performance.now();`;
    const files = join(folder, String(rows.length));
    await buildSite(files, script, join(ROOT, 'bench'));
    const site = await serveCompressed(files);
    const visits = [];
    for (let round = 0; round < ROUNDS; round++) visits.push(await firstVisit(site.origin));
    rows.push([name, Math.round(site.bytes() / ROUNDS / 1000), median(visits) / 1000]);
    site.close();
  }
} finally {
  await browser.close();
  rmSync(folder, { recursive: true, force: true });
}

const text = [
  '# The first visit over a slow line',
  '',
  'From navigation until a value has been read, with 1.6 Mbit/s and a round trip of 150 ms, nothing in',
  `the browser's cache, and all files sent with Brotli. Medians of ${ROUNDS} visits.`,
  '',
  `* machine: ${machine()}; Chromium ${browser.version()}`,
  '* command: `npm run bench -- visit --write`',
  '',
  '## Results',
  '',
  '| library | KB to download | first read after |',
  '|---|---:|---:|',
  ...rows.map(([name, kilobytes, seconds]) => `| ${name} | ${kilobytes} | ${seconds.toFixed(1)} s |`),
  '',
].join('\n');
console.log(text);
if (process.argv.includes('--write')) writeFileSync(join(ROOT, 'docs', 'first-visit.md'), text);

/** Returns the milliseconds from navigation to the first read, in a new browser profile. */
async function firstVisit(origin) {
  const context = await browser.newContext();
  const page = await context.newPage();
  const devtools = await context.newCDPSession(page);
  await devtools.send('Network.enable');
  await devtools.send('Network.emulateNetworkConditions', {
    offline: false,
    latency: ROUND_TRIP_MS,
    downloadThroughput: BYTES_PER_SECOND,
    uploadThroughput: BYTES_PER_SECOND,
  });
  await page.goto(origin);
  await page.waitForFunction(() => 'firstRead' in window, undefined, { timeout: 60_000 });
  const ms = await page.evaluate(() => window.firstRead);
  await context.close();
  return ms;
}

/** Serves the files of a folder with Brotli, and counts the bytes. */
async function serveCompressed(files) {
  const names = readdirSync(files, { withFileTypes: true }).filter((file) => file.isFile());
  const bodies = new Map(names.map(({ name }) => [`/${name}`, brotliCompressSync(readFileSync(join(files, name)))]));
  let sent = 0;
  const server = createServer(({ url }, response) => {
    const path = url === '/' ? '/index.html' : url;
    const body = bodies.get(path);
    if (body === undefined) return response.writeHead(404).end();
    sent += body.length;
    const type = { html: 'text/html', js: 'text/javascript', wasm: 'application/wasm' }[path.split('.').at(-1)];
    response.writeHead(200, { 'content-type': type ?? 'text/plain', 'content-encoding': 'br' }).end(body);
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    origin: `http://127.0.0.1:${server.address().port}`,
    bytes: () => sent,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}
