// Measures the bytes that a page downloads of the built package.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, constants, gzipSync } from 'node:zlib';
import { Failure, kilobytes } from '../../scripts/console.mjs';
import { ROOT } from '../../scripts/paths.mjs';

/** The guard for the wasm and the JavaScript of a store, in bytes of Brotli. */
export const DOWNLOAD_BYTES_MAX = 950_000;
/**
 * The longest file that a service worker caches if it is configured as `docs/guides/offline.md`
 * says.
 */
const WASM_BYTES_MAX = 3_000_000;

/** The only page that states the sizes. */
const PAGE = 'docs/choose.md';
/** By which share a size may differ from the stated one, so that few commits change the page. */
const TOLERANCE = 0.01;
/** The page rounds small sizes to this many bytes. */
const ROUNDING_BYTES = 100;

/**
 * Returns sizes in bytes: the wasm file (`raw`), and with Brotli the same file (`wasm`), the file
 * with the minified JavaScript of `GossipStore` (`store`), and `LRUCache` (`cache`). `gzip` is
 * `store` with gzip.
 */
export async function measureDownload(folder) {
  const file = readFileSync(join(folder, 'gossipstore_bg.wasm'));
  const wasm = brotliBytes(file);
  const script = await bundle(folder, 'GossipStore');
  const gzip = gzipSync(file).length + gzipSync(script).length;
  const cache = brotliBytes(await bundle(folder, 'LRUCache'));
  return { raw: file.length, wasm, store: wasm + brotliBytes(script), gzip, cache };
}

/** Prints the sizes of {@link measureDownload}, and returns them. */
export async function printDownload(folder) {
  const sizes = await measureDownload(folder);
  const compressed = `${kilobytes(sizes.store)} with Brotli, ${kilobytes(sizes.gzip)} with gzip`;
  console.log(`  download of a store: ${compressed}; raw wasm: ${kilobytes(sizes.raw)}`);
  return sizes;
}

/** Throws if the download is too large, or if the docs state another size. */
export async function checkDownload(folder) {
  const { raw, store, gzip, cache } = await printDownload(folder);
  if (raw > WASM_BYTES_MAX || store > DOWNLOAD_BYTES_MAX) {
    const limits = `${kilobytes(DOWNLOAD_BYTES_MAX)} with Brotli or ${kilobytes(WASM_BYTES_MAX)} of raw wasm`;
    throw new Failure(`the download exceeds ${limits}`, '`npm run build` lists the bytes of each crate');
  }
  checkStatedSizes(readFileSync(join(ROOT, PAGE), 'utf8'), { GossipStore: store, gzip, LRUCache: cache });
}

/** Throws unless the page's table states these sizes, which are given in bytes for each import. */
export function checkStatedSizes(page, sizes) {
  for (const [name, bytes] of Object.entries(sizes)) {
    const row = page.split('\n').find((line) => line.startsWith(`| \`${name}\``));
    const stated = Number(row?.split('|')[2].replace(',', ''));
    if (Math.abs(stated * 1_000 - bytes) <= Math.max(bytes * TOLERANCE, ROUNDING_BYTES)) continue;
    const measured = (bytes / 1_000).toPrecision(3);
    throw new Failure(`${name} has ${measured} KB, but ${PAGE} states ${stated || 'no size'}`, 'correct its table');
  }
}

/** Returns the length of a file when it is compressed with Brotli, as servers send it. */
export function brotliBytes(raw) {
  const { BROTLI_PARAM_QUALITY, BROTLI_MAX_QUALITY, BROTLI_PARAM_SIZE_HINT } = constants;
  const params = { [BROTLI_PARAM_QUALITY]: BROTLI_MAX_QUALITY, [BROTLI_PARAM_SIZE_HINT]: raw.length };
  return brotliCompressSync(raw, { params }).length;
}

async function bundle(folder, name) {
  // Imported late, because this module is loaded before the npm packages are installed.
  const { build } = await import('esbuild');
  const stdin = { contents: `export { ${name} } from './index.js';`, resolveDir: folder };
  const { outputFiles } = await build({ stdin, bundle: true, minify: true, format: 'esm', write: false });
  return outputFiles[0].contents;
}
