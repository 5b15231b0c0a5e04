/** Builds and serves the pages and the rows for the suites `visit`, `return` and `sync`. */
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { extname, join } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { build } from 'vite';
import * as Y from 'yjs';
import { loadCities } from '../../harness/cities.mjs';
import { OURS } from '../../harness/rows.mjs';

const MODULES = { [OURS]: 'gossipstore.mjs', Yjs: 'yjs.mjs', Dexie: 'dexie.mjs' };
const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.wasm': 'application/wasm' };

/** The quality of Brotli with which servers compress data as they send it. */
const DATA_QUALITY = 4;

/** Longer than a page takes to store its rows and its first pages. */
export const IDLE_MS = 3_000;

export const CONTENDERS = Object.keys(MODULES);
export const originOf = (port) => `http://127.0.0.1:${port}`;
export const addressOf = (port, options) => `${originOf(port)}/#${encodeURIComponent(JSON.stringify(options))}`;

/** Builds each contender's page as the templates do. Returns the ports by contender. */
export async function serveSites(harness) {
  const { preloadEngine } = await import('@gossipstore/core/vite');
  const ports = {};
  for (const [name, module] of Object.entries(MODULES)) {
    const root = mkdtempSync(join(harness.folder, 'site-'));
    const script = `<script type="module" src="${join(import.meta.dirname, module)}"></script>`;
    writeFileSync(join(root, 'index.html'), `<!doctype html><head><link rel="icon" href="data:,">${script}</head>`);
    const { output } = await build({ root, logLevel: 'error', plugins: [preloadEngine()], build: { write: false } });
    const files = Object.fromEntries(output.map(({ fileName, code, source }) => [fileName, code ?? source]));
    ports[name] = await serveFiles(harness, files, constants.BROTLI_MAX_QUALITY);
  }
  return ports;
}

/** Serves so many rows as `rows.json` and as `rows.yjs`. Returns the port. */
export async function serveRows(harness, count) {
  const cities = await loadCities(Math.min(count, 100_000));
  const rows = Array.from({ length: count }, (_, n) => {
    const city = cities[n % cities.length];
    return { ...city, id: `${city.id}-${Math.floor(n / cities.length)}`, isVisited: n % 5 === 0 };
  });
  const doc = new Y.Doc();
  doc.transact(() => rows.map((row) => doc.getMap('places').set(row.id, row)));
  return serveFiles(
    harness,
    { 'rows.json': JSON.stringify(rows), 'rows.yjs': Y.encodeStateAsUpdate(doc) },
    DATA_QUALITY,
  );
}

async function serveFiles(harness, files, quality) {
  const params = { [constants.BROTLI_PARAM_QUALITY]: harness.scale(quality, 1) };
  const bodies = new Map(Object.entries(files).map(([name, bytes]) => [name, brotliCompressSync(bytes, { params })]));
  const server = createServer(({ url }, response) => {
    const name = url.slice(1) || 'index.html';
    response.writeHead(bodies.has(name) ? 200 : 404, {
      'content-type': TYPES[extname(name)] ?? 'application/octet-stream',
      'content-encoding': 'br',
      'cache-control': name.startsWith('assets/') ? 'max-age=3600' : 'no-store',
      'access-control-allow-origin': '*',
    });
    response.end(bodies.get(name));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  harness.defer(() => server.close());
  return server.address().port;
}
