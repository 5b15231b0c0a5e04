/**
 * Connections to relays that are opened while the wasm and the database are still loading. That
 * saves up to three round trips: those of TCP, TLS and HTTP.
 */

import { isServer } from '../../basics/platform/server.js';
import { prefetchDescriptor } from './mailbox.js';

/** How long a socket waits for the engine, in milliseconds. A relay waits 12 s for a handshake. */
const IDLE_TIMEOUT_MS = 8_000;

const sockets = new Set<WebSocket>();

/** The relays that a store of this page has named. Later stores share its connections. */
const known = new Set<string>();

interface Use {
  readonly relays?: readonly string[] | undefined;
  readonly disconnected?: boolean | undefined;
  readonly simulation?: unknown;
  readonly mailbox?: boolean | undefined;
  /** The visitor of a public link needs no WebSocket. */
  readonly isPublic?: boolean | undefined;
}

/** Connects to each new relay that is given as a URL. */
export function preconnect({ relays = [], disconnected, simulation, mailbox, isPublic }: Use): void {
  // An unused socket would keep a process running.
  if (isServer() || disconnected || simulation) return;
  for (const url of relays.filter((relay) => /^wss?:\/\//.test(relay) && !known.has(relay))) {
    known.add(url);
    if (mailbox !== false) prefetchDescriptor(url);
    try {
      if (!isPublic) addSocket(new WebSocket(url));
    } catch {
      // The engine dials again and reports the reason.
    }
  }
}

/** Hands over a usable socket for this URL, if there is one. The caller replaces its handlers. */
export function takePreconnectedSocket(url: string): WebSocket | undefined {
  const socket = [...sockets].find((socket) => socket.readyState <= socket.OPEN && socket.url === new URL(url).href);
  if (socket) sockets.delete(socket);
  return socket;
}

function addSocket(socket: WebSocket): void {
  const discard = () => sockets.delete(socket) && socket.close();
  sockets.add(socket);
  // The engine would miss these events. Relays of other vendors may send first.
  socket.onmessage = discard;
  socket.onerror = discard;
  setTimeout(discard, IDLE_TIMEOUT_MS);
}
