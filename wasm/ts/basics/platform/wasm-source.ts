/**
 * Finds the engine's wasm file, in a page and in a server process. If that fails, the error names
 * the remedy.
 */
import { classOf } from '../built-in.js';
import { invalidOptions } from '../check.js';
import { GossipStoreError } from '../errors.js';
import { engineChoice } from './engine-choice.js';
import { importOnServer, isServer } from './server.js';

/** The address of the engine's wasm file, or the file itself. */
export type WasmSource = string | URL | Response | BufferSource | WebAssembly.Module;

/** The input for starting the engine. A `Response` is compiled while it arrives. */
export type Wasm = Response | BufferSource | WebAssembly.Module;

/** The application's `wasm` option: the address of the file, or the file itself. */
let configured: URL | Wasm | undefined;

/**
 * Saves the option `wasm` of a method for starting the engine. Has no effect on a started
 * engine.
 */
export function locateWasm(method: string, wasm: WasmSource | undefined): void {
  // The engine has read its `Response`, and one call may pass its options on to several steps.
  if (wasm === undefined || (classOf(wasm) === 'Response' && (wasm === configured || engineChoice().hasStarted)))
    return;
  configured = checkWasm(method, wasm);
}

/** Returns the value of the option `wasm`. */
export function configuredWasm(): URL | Wasm | undefined {
  return configured;
}

/** Forgets a file that the application has passed. A `Response` can be read only once. */
export function dropConfiguredFile(): void {
  if (!(configured instanceof URL)) configured = undefined;
}

/**
 * Checks the option `wasm`. An address may be relative to the page, or in a worker to its script.
 */
function checkWasm(method: string, wasm: unknown): URL | Wasm {
  const kind = typeof wasm === 'string' ? 'URL' : classOf(wasm);
  if (kind === 'URL') {
    try {
      return new URL(String(wasm), globalThis.document?.baseURI ?? globalThis.location?.href);
    } catch (cause) {
      throw invalidOptions(method, `\`wasm\` is not a URL: ${wasm}`, { cause });
    }
  }
  if (kind === 'Response' && (wasm as Response).bodyUsed) {
    throw invalidOptions(method, '`wasm` is a Response that has been read already; pass a new one');
  }
  // The bindings recognise only the `Response` class of this frame.
  if (kind === 'Response')
    return wasm instanceof Response ? wasm : new Response((wasm as Response).body, wasm as Response);
  if (['ArrayBuffer', 'WebAssembly.Module'].includes(kind) || ArrayBuffer.isView(wasm)) return wasm as Wasm;
  throw invalidOptions(method, '`wasm` is neither an address nor a Response, an ArrayBuffer or a WebAssembly.Module');
}

/** Fetches the file at an address. Throws `EngineUnavailable`. */
export async function findWasm(url: URL): Promise<Response | BufferSource> {
  if (url.protocol === 'file:' && isServer()) return readWasm(url);
  try {
    return await fetchWasm(url);
  } catch (error) {
    const moved = await resolveWithVite(url).catch(() => undefined);
    if (moved) return fetchWasm(moved);
    throw error;
  }
}

/** Makes the error for a file that is missing or is not the expected one. */
export function wasmNotFound(where: string, reason: string, cause?: unknown): GossipStoreError {
  const remedy = [
    'serve gossipstore_bg.wasm from the package beside its JavaScript, which bundlers do that know `new URL` with `import.meta.url`',
    'or say where it is: `GossipStore.open(name, { wasm: url })`',
    "in the dev server of Vite: `optimizeDeps: { exclude: ['@gossipstore/core'] }`",
  ];
  const message = `the engine was not found ${where}: ${reason}. Remedy: ${remedy.join('; ')}.`;
  return new GossipStoreError('EngineUnavailable', message, cause === undefined ? undefined : { cause });
}

/**
 * The pauses before a failed request is retried. A browser aborts the requests of a page that the
 * user leaves. In the back/forward cache no timer runs, so the retry comes after the user's return.
 */
const RETRY_PAUSES_MS = [100, 1_000];

async function fetchWasm(url: URL): Promise<Response> {
  const where = `at ${url.href}`;
  const response = await (url.protocol === 'file:' ? fetchFile(url) : fetchWithRetry(url)).catch((cause) => {
    throw wasmNotFound(where, 'the request failed; is there a network?', cause);
  });
  if (!response.ok) throw wasmNotFound(where, `the server answered ${response.status}`);
  // Servers of single-page applications answer every unknown path with the application's page.
  if (response.headers.get('content-type')?.startsWith('text/html')) {
    throw wasmNotFound(where, 'the server answered with a page');
  }
  return response;
}

/** Fetches a file from the disk. Chromium's `fetch` cannot do that, but its older request can. */
function fetchFile(url: URL): Promise<Response> {
  return fetch(url).catch((cause) => {
    if (!('XMLHttpRequest' in globalThis)) throw cause;
    return new Promise((resolve, reject) => {
      const request = new XMLHttpRequest();
      request.open('GET', url);
      request.responseType = 'arraybuffer';
      request.onload = () =>
        resolve(new Response(request.response, { headers: { 'content-type': 'application/wasm' } }));
      request.onerror = () => reject(cause);
      request.send();
    });
  });
}

/** Returns the request that the script of `preloadEngine` has started, once. */
function takePreloaded(url: URL): Promise<Response | undefined> | undefined {
  const key = Symbol.for(`gossipstore ${url}`);
  const response = Reflect.get(globalThis, key);
  Reflect.deleteProperty(globalThis, key);
  return response;
}

async function fetchWithRetry(url: URL): Promise<Response> {
  for (const pause of RETRY_PAUSES_MS) {
    try {
      return (await takePreloaded(url)) ?? (await fetch(url));
    } catch {
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }
  return fetch(url);
}

/**
 * Before version 8, Vite's dev server bundles the JavaScript of dependencies into a folder of its
 * own, `deps`, without their other files. For an import of the wasm file with `?init`, it generates
 * a module that contains the file's address.
 */
async function resolveWithVite({ origin, pathname }: URL): Promise<URL | undefined> {
  const [, base, file] = /^(.*?)\/(?:@fs|node_modules)\/.*\/deps\/([^/]+)$/.exec(pathname) ?? [];
  if (base === undefined) return undefined;
  const response = await fetch(`${origin}${base}/@id/@gossipstore/core/${file}?import&init`);
  const [, address] = /"([^"]+\/gossipstore_\w+\.wasm)/.exec(await response.text()) ?? [];
  return address === undefined ? undefined : new URL(address, origin);
}

async function readWasm(url: URL): Promise<BufferSource> {
  const { readFile } = await importOnServer<{ readFile(url: URL): Promise<Uint8Array<ArrayBuffer>> }>(
    'node:fs/promises',
  );
  try {
    return await readFile(url);
  } catch (cause) {
    throw wasmNotFound(`at ${url.href}`, 'the file cannot be read', cause);
  }
}
