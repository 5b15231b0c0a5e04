// Measures what a page downloads of the built package.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build as bundle } from 'esbuild';
import { brotliBytes } from '../../scripts/wasm-file.mjs';

/**
 * Returns sizes in bytes: the wasm file (`raw`), and with brotli the same file (`wasm`), the file
 * with the minified JavaScript of `GossipStore` (`store`), and `LRUCache` (`cache`).
 */
export async function measureDownload(folder) {
  const file = readFileSync(join(folder, 'gossipstore_bg.wasm'));
  const wasm = brotliBytes(file);
  const store = wasm + (await scriptBytes(folder, 'GossipStore'));
  return { raw: file.length, wasm, store, cache: await scriptBytes(folder, 'LRUCache') };
}

async function scriptBytes(folder, name) {
  const stdin = { contents: `export { ${name} } from './index.js';`, resolveDir: folder };
  const { outputFiles } = await bundle({ stdin, bundle: true, minify: true, format: 'esm', write: false });
  return brotliBytes(outputFiles[0].contents);
}
