/**
 * Loads the engine: the wasm is fetched when the first store is opened, and started once for the
 * page.
 *
 * Importing the package does none of this, so it can be imported on a server and in a page that
 * opens no store.
 */
import { GossipStoreError } from '../../basics/errors.js';
import { engineChoice } from '../../basics/platform/engine-choice.js';
import { setTimeout } from '../../basics/platform/timers.js';
import {
  configuredWasm,
  dropConfiguredFile,
  findWasm,
  type Wasm,
  wasmNotFound,
} from '../../basics/platform/wasm-source.js';
import * as published from '../../gossipstore.js';
import { guardExports, knownDefect, reportPanic } from '../requests/defects.js';
import { MessageChannel, provideWebSocket, WebSocket } from './background.js';
import { foldCharacter } from './fold.js';

export type Bindings = Pick<
  typeof published,
  | 'WasmStore'
  | 'limits'
  | 'isInvitationTo'
  | 'isSecretOf'
  | 'memberOf'
  | 'readInvitation'
  | 'readRecoveryCopy'
  | 'readRoot'
  | 'rescue'
  | 'summarize'
>;

let starting: Promise<Bindings> | undefined;

/** The file that `compileEngine` has asked for, until the engine is started with it. */
let requested: Promise<Wasm> | undefined;

/**
 * Fetches and compiles the engine, which leaves this thread free. Resolves to whether nothing can
 * fail at its start any more. `loadWasm` reports a failure.
 */
export async function compileEngine(): Promise<boolean> {
  const { debug } = engineChoice();
  try {
    const source = configuredWasm() ?? locate(debug?.url ?? publishedUrl);
    if (starting || !(source instanceof URL)) return false;
    requested ??= findWasm(source).then<Wasm>((file) =>
      // Browsers compile a response while it arrives only if it has this type.
      file instanceof Response && file.headers.get('content-type') === 'application/wasm'
        ? WebAssembly.compileStreaming(file)
        : file,
    );
    const module = await requested;
    const mark = (debug?.bindings ?? published).ENGINE_MARK;
    return module instanceof WebAssembly.Module && WebAssembly.Module.customSections(module, mark).length > 0;
  } catch {
    requested = undefined;
    return false;
  }
}

/**
 * Returns the started engine, and starts it if necessary. A failure is not cached: the next call
 * tries again.
 */
export function loadWasm(): Promise<Bindings> {
  const defect = knownDefect();
  if (defect) return Promise.reject(defect);
  starting ??= start().catch((error: unknown) => {
    starting = undefined;
    dropConfiguredFile();
    throw error;
  });
  return starting;
}

async function start(): Promise<Bindings> {
  await provideWebSocket();
  const choice = engineChoice();
  const { debug } = choice;
  const bindings = debug?.bindings ?? published;
  bindings.useRuntime({ MessageChannel, setTimeout, WebSocket, guardExports, foldCharacter });
  const source = configuredWasm() ?? locate(debug?.url ?? publishedUrl);
  const isUrl = source instanceof URL;
  const instantiate = async () => {
    const file = isUrl ? (requested ?? findWasm(source)) : source;
    requested = undefined;
    return bindings.default({ module_or_path: await file });
  };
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
    const reason = cause instanceof Error ? cause.message : String(cause);
    if (/unsafe-eval|Content.Security.Policy|CSP/i.test(reason)) {
      const remedy = "add 'wasm-unsafe-eval' to script-src in its Content-Security-Policy";
      throw new GossipStoreError('EngineUnavailable', `this page does not allow WebAssembly; ${remedy}`, { cause });
    }
    const where = isUrl ? `at ${source.href}` : 'in the option `wasm`';
    const needed = debug ? 'the debug engine needs gossipstore_debug.wasm' : 'gossipstore_bg.wasm is needed';
    throw wasmNotFound(where, `that is not this version's file (${reason}); ${needed}`, cause);
  }
  choice.hasStarted = true;
  bindings.onPanic(reportPanic);
  debug?.bindings.startLog();
  return bindings;
}

/**
 * Bundlers look for exactly this expression in order to ship the file. The path is relative to the
 * package's bundled file.
 */
const publishedUrl = () => new URL('./gossipstore_bg.wasm', import.meta.url);

function locate(url: () => URL): URL {
  try {
    return url();
  } catch (cause) {
    throw wasmNotFound('beside this script', 'a bundle that is no module does not know where it came from', cause);
  }
}
