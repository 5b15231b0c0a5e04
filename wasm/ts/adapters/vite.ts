/**
 * Makes the first visit of a Vite app faster: the engine's download starts early, and is small.
 * @module
 */
import { importOnServer } from '../basics/platform/server.js';

/** The parts of `node:fs/promises` and `node:zlib` that are used here. */
interface Files {
  readFile(path: string): Promise<Uint8Array>;
  writeFile(path: string, bytes: Uint8Array): Promise<void>;
}
interface Zlib {
  brotliCompress(bytes: Uint8Array, done: (error: Error | null, compressed: Uint8Array) => void): void;
}

type Bundle = Readonly<Record<string, Output>>;

const NO_PAGE = 'the engine is not preloaded, because Vite builds no HTML page here, as in SvelteKit and Nuxt';

/** The part of a bundle that the plug-in reads: chunks with code, and assets. */
interface Output {
  readonly fileName: string;
  readonly code?: string;
  readonly imports?: readonly string[];
}

interface Page {
  readonly path: string;
  readonly chunk?: Output;
  readonly bundle?: Bundle;
}

/**
 * Lets each built page that imports the store download the engine beside its scripts, and not after
 * them. It adds a short inline script; a Content Security Policy needs its hash or `html.cspNonce`.
 * SvelteKit and Nuxt render their own pages, so there it warns instead.
 *
 * Beside the engine and each script and style sheet, it writes a `.br` file for your host to serve.
 * That takes some seconds; pass `compress: false` if your host cannot serve such files.
 *
 * @example
 * ```ts
 * import { preloadEngine } from '@gossipstore/core/vite';
 *
 * export default { plugins: [preloadEngine()] };
 * ```
 */
export function preloadEngine({ compress = true }: { compress?: boolean } = {}): { name: string } {
  let base = '/';
  let hasPages = false;
  const plugin = {
    name: 'gossipstore-preload',
    apply: 'build',
    configResolved(config: { base: string }) {
      base = config.base;
    },
    transformIndexHtml(_: string, page: Page) {
      hasPages = true;
      const file = findEngine(page);
      const root = ['', './'].includes(base) ? '../'.repeat(page.path.split('/').length - 2) : base;
      // Before the styles, for which a script would wait.
      return file ? [{ tag: 'script', children: scriptFor(root + file), injectTo: 'head-prepend' }] : [];
    },
    async writeBundle(this: { warn(message: string): void }, { dir }: { dir?: string }, bundle: Bundle) {
      // The bundle for a server has no engine.
      if (!engineOf(bundle)) return;
      if (!hasPages) this.warn(NO_PAGE);
      const names = Object.keys(bundle).filter((name) => compress && /\.(wasm|js|css)$/.test(name));
      await Promise.all(names.map((name) => writeCompressed(`${dir}/${name}`)));
    },
  };
  return plugin;
}

/** Node's default is Brotli's highest level, which is too slow for a server that is sending. */
async function writeCompressed(path: string): Promise<void> {
  const [files, zlib] = await Promise.all([
    importOnServer<Files>('node:fs/promises'),
    importOnServer<Zlib>('node:zlib'),
  ]);
  const bytes = await files.readFile(path);
  const compressed = await new Promise<Uint8Array>((resolve, reject) =>
    zlib.brotliCompress(bytes, (error, result) => (error ? reject(error) : resolve(result))),
  );
  await files.writeFile(`${path}.br`, compressed);
}

function engineOf(bundle: Bundle): string | undefined {
  return Object.keys(bundle).find((name) => /gossipstore_bg[^/]*\.wasm$/.test(name));
}

function findEngine({ chunk, bundle = {} }: Page): string | undefined {
  const file = engineOf(bundle);
  const chunks = new Set([chunk]);
  for (const next of chunks) {
    if (file && next?.code?.includes(file.slice(file.lastIndexOf('/') + 1))) return file;
    for (const name of next?.imports ?? []) chunks.add(bundle[name]);
  }
  return undefined;
}

/** Safari would download the file of a `<link rel="preload">` twice. See `takePreloaded`. */
function scriptFor(path: string): string {
  const key = `Symbol.for("gossipstore "+new URL(${JSON.stringify(path)},document.baseURI))`;
  return `self[${key}]=fetch(${JSON.stringify(path)},{priority:"low"}).catch(()=>{})`;
}
