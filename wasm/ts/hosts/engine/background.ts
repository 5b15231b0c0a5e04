/**
 * Replacements for global classes and functions in the bindings of the engine (see `load.ts`).
 * With them the engine also runs in Node, and lets an idle process end.
 * `basics/platform/keep-alive.ts` keeps a busy process running.
 */

import { importOnServer, isServer } from '../../basics/platform/server.js';
import { postTask } from '../../basics/platform/tasks.js';
import { takePreconnectedSocket } from '../relays/preconnect.js';

/** Stands in for the channel by which the engine yields. */
class TaskChannel {
  readonly port1: { onmessage: (() => void) | null; close(): void } = { onmessage: null, close() {} };
  readonly port2 = { postMessage: () => postTask(() => this.port1.onmessage?.()), close() {} };
}

/** The used parts of the package `ws`, and of `node:http` and `node:https`. */
type Ws = { WebSocket?: new (url: string, options: object) => object };
type Http = { default: { globalAgent: object } };

/** The class for connections to relays. */
let Socket = globalThis.WebSocket;

/** How long a relay that does not answer the closing of a socket may keep the process alive. */
const CLOSE_TIMEOUT_MS = 1_000;

/**
 * Chooses the package `ws` in Node. Node's own class waits without a limit for the answer to its
 * close frame, so a stalled relay would keep the process alive.
 */
export async function provideWebSocket(): Promise<void> {
  if (!isServer() || 'Bun' in globalThis || 'Deno' in globalThis) return;
  // A bundled server may lack the package, and under the condition `browser`, as in Jest with
  // jsdom, it exports no class. The global one then stays.
  const { WebSocket } = await importOnServer<Ws>('ws').catch((): Ws => ({}));
  if (!WebSocket) return;
  const [http, https] = await Promise.all([importOnServer<Http>('node:http'), importOnServer<Http>('node:https')]);
  Socket = class extends WebSocket {
    constructor(url: string) {
      // The global agents know the proxy of the process, which `ws` would otherwise bypass.
      const { globalAgent } = (url.startsWith('wss:') ? https : http).default;
      super(url, { agent: globalAgent, closeTimeout: CLOSE_TIMEOUT_MS });
    }
  } as unknown as typeof Socket;
}

/** The bindings call this with `new`, which yields the returned object. */
function openSocket(url: string): WebSocket {
  const socket = takePreconnectedSocket(url) ?? new Socket(url);
  // The package `ws` reports an error also after the engine has closed the socket and removed its
  // handler. Without a listener, that would end the process.
  socket.addEventListener('error', () => {});
  return socket;
}

export { setTimeout } from '../../basics/platform/timers.js';
export { openSocket as WebSocket, TaskChannel as MessageChannel };
