/**
 * Makes the first visit of a Vite app faster, by starting the engine's download early.
 * @module
 */

/** The part of a bundle that the plug-in reads: chunks with code, and assets. */
interface Output {
  readonly fileName: string;
  readonly code?: string;
  readonly imports?: readonly string[];
}

interface Page {
  readonly path: string;
  readonly chunk?: Output;
  readonly bundle?: Readonly<Record<string, Output>>;
}

/**
 * Lets each built page that imports the store download the engine beside its scripts, and not after
 * them. It adds a short inline script; a Content Security Policy needs its hash or `html.cspNonce`.
 *
 * @example
 * ```ts
 * import { preloadEngine } from '@gossipstore/core/vite';
 *
 * export default { plugins: [preloadEngine()] };
 * ```
 */
export function preloadEngine(): { name: string } {
  let base = '/';
  const plugin = {
    name: 'gossipstore-preload',
    apply: 'build',
    configResolved(config: { base: string }) {
      base = config.base;
    },
    transformIndexHtml(html: string, page: Page) {
      const file = findEngine(page);
      const root = ['', './'].includes(base) ? '../'.repeat(page.path.split('/').length - 2) : base;
      // Before the styles, for which a script would wait.
      return file ? html.replace(/(?=<script\b|<link\b)/, () => scriptFor(root + file)) : html;
    },
  };
  return plugin;
}

function findEngine({ chunk, bundle = {} }: Page): string | undefined {
  const file = Object.keys(bundle).find((name) => /gossipstore_bg[^/]*\.wasm$/.test(name));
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
  return `<script>self[${key}]=fetch(${JSON.stringify(path)},{priority:"low"}).catch(()=>{})</script>`;
}
