/**
 * Loads the engine: the wasm is fetched when the first store is opened, and started once for the
 * page.
 *
 * Importing the package does none of this, so it can be imported on a server and in a page that
 * opens no store.
 */
import { GossipStoreError } from '../errors.js';
import init, { limits, onPanic, readInvitation, rescue, storeOf, WasmStore } from '../gossipstore.js';
import { provideWebSocket } from './background.js';
import { knownDefect, reportDefect } from './defects.js';
import { dropGivenFile, findWasm, givenWasm, wasmNotFound } from './wasm-source.js';

const bindings = { WasmStore, limits, readInvitation, rescue, storeOf };

export type Bindings = typeof bindings;

let starting: Promise<Bindings> | undefined;

/**
 * Returns the started engine, and starts it if necessary. A failure is not cached: the next call
 * tries again.
 */
export function loadWasm(): Promise<Bindings> {
  const defect = knownDefect();
  if (defect) return Promise.reject(defect);
  starting ??= start().catch((error: unknown) => {
    starting = undefined;
    dropGivenFile();
    throw error;
  });
  return starting;
}

async function start(): Promise<Bindings> {
  await provideWebSocket();
  const source = givenWasm() ?? besideThis();
  const isUrl = source instanceof URL;
  const instantiate = async () => init({ module_or_path: isUrl ? await findWasm(source) : source });
  try {
    // Tries once more if the download was interrupted, for example because the page entered the
    // back/forward cache.
    await instantiate().catch((error) => {
      if (!isUrl || !(error instanceof TypeError || error instanceof DOMException)) throw error;
      return instantiate();
    });
  } catch (cause) {
    if (cause instanceof GossipStoreError) throw cause;
    // Browsers throw a `WebAssembly.CompileError` both for invalid bytes and if the page's policy
    // forbids wasm. Only the message tells them apart.
    const words = cause instanceof Error ? cause.message : String(cause);
    if (/unsafe-eval|Content.Security.Policy|CSP/i.test(words)) {
      const remedy = "add 'wasm-unsafe-eval' to script-src in its Content-Security-Policy";
      throw new GossipStoreError('WasmBlocked', `this page does not allow WebAssembly; ${remedy}`, { cause });
    }
    const where = isUrl ? `at ${source.href}` : 'in the option `wasm`';
    throw wasmNotFound(where, `what is there is not this version's file (${words})`, cause);
  }
  onPanic(reportDefect);
  return bindings;
}

function besideThis(): URL {
  try {
    // Bundlers look for exactly this expression in order to ship the file. The path is relative to
    // the package's bundled file.
    return new URL('./gossipstore_bg.wasm', import.meta.url);
  } catch (cause) {
    throw wasmNotFound('beside this script', 'a bundle that is no module does not know where it came from', cause);
  }
}
