/** Sends requests to the mailboxes of relays, also while the page is being closed. */

import { isServer } from '../../basics/platform/server.js';
import type { WasmStore } from '../../gossipstore.js';

/** How long a closing store waits for the relays, in milliseconds. */
const CLOSE_TIMEOUT_MS = 2_000;

/** How much of a refusal is read. The engine shows only its beginning. */
const REASON_BYTES_MAX = 1_024;

/**
 * Without headers of its own, so that the browser need not ask the relay for permission first.
 * Cookies go only to the page's own origin, where a proxy may want a login. A redirect fails by its
 * status: Cloudflare Workers lack the mode `error`.
 */
const REQUEST_INIT = { method: 'POST', referrerPolicy: 'no-referrer', redirect: 'manual' } as const;

/** How long a page uses the descriptor of a relay for further stores, in milliseconds. */
const DESCRIPTOR_LIFETIME_MS = 60_000;

/** The limits of the request for a descriptor, which shares the line with the engine's download. */
const DESCRIPTOR_BYTES_MAX = 1_024;
const DESCRIPTOR_TIMEOUT_MS = 30_000;

/** The recent answers to a GET, which name the key of a relay, by the URL of its mailboxes. */
const descriptors = new Map<string, Promise<Uint8Array>>();

/** A request that is under way. */
interface Exchange {
  /** Rejects with an error that has the HTTP `status`, if there was an answer. */
  answer: Promise<Uint8Array>;
  /** How many bytes of the answer have arrived. */
  received: number;
  abort(): void;
}

/** Asks a relay for its descriptor before the engine does. That also opens the connection. */
export function prefetchDescriptor(relay: string): void {
  void fetchDescriptor(`http${relay.slice(2).replace(/\/+$/, '')}/mailbox`);
}

/** Returns the function by which the engine sends the requests of one store. */
export function createSender(): typeof send {
  const asked = new Set<string>();
  return (url, body, bytesMax) => {
    // A process has no download to wait for. A store asks again after a failure, whose cause may be
    // a new key.
    if (body || isServer() || asked.has(url)) return send(url, body, bytesMax);
    asked.add(url);
    // Other stores may wait for the same answer.
    return { answer: descriptors.get(url) ?? fetchDescriptor(url), received: 0, abort() {} };
  };
}

function fetchDescriptor(url: string): Promise<Uint8Array> {
  const { answer, abort } = send(url, undefined, DESCRIPTOR_BYTES_MAX);
  const forget = () => descriptors.get(url) === answer && descriptors.delete(url);
  setTimeout(abort, DESCRIPTOR_TIMEOUT_MS);
  descriptors.set(url, answer);
  answer.then(() => setTimeout(forget, DESCRIPTOR_LIFETIME_MS), forget);
  return answer;
}

/** Posts bytes to a URL, or makes a GET without any. */
function send(url: string, body: Uint8Array<ArrayBuffer> | undefined, bytesMax: number): Exchange {
  const controller = new AbortController();
  const { signal } = controller;
  const ask = async () => {
    // Without `no-store`, Chromium lets a GET wait for an earlier one to the same URL.
    const init = body ? { body } : ({ method: 'GET', cache: 'no-store' } as const);
    const response = await fetch(url, { ...REQUEST_INIT, ...init, signal }).catch((error) => {
      const remedy = isServer() || signal.aborted ? '' : '; a Content Security Policy must allow it in connect-src';
      throw new Error(`the request to ${url} failed (${error})${remedy}`);
    });
    if (response.status === 200) {
      const content = await readBody(response, bytesMax, exchange);
      if (content.length > bytesMax) throw new Error('the response of the relay is too long');
      return content;
    }
    const content = (await readBody(response, REASON_BYTES_MAX, exchange)).subarray(0, REASON_BYTES_MAX);
    // A proxy answers with a whole page. A browser hides the status of a redirect.
    const isText = response.headers.get('content-type')?.startsWith('text/plain');
    const answer = response.type === 'opaqueredirect' ? 'a redirect' : `status ${response.status}`;
    const text = isText && new TextDecoder().decode(content);
    const reason = text || `${url} answered with ${answer}`;
    throw Object.assign(new Error(reason), { status: response.status });
  };
  let hasEnded = false;
  const exchange: Exchange = { answer: ask(), received: 0, abort: () => hasEnded || controller.abort() };
  const end = () => (hasEnded = true);
  exchange.answer.then(end, end);
  return exchange;
}

/** Reads a body, or a little more than `bytesMax` of it. */
async function readBody({ body }: Response, bytesMax: number, exchange: Exchange): Promise<Uint8Array> {
  const reader = body?.getReader();
  const chunks: [chunk: Uint8Array, offset: number][] = [];
  for (let next = await reader?.read(); next?.value; next = await reader?.read()) {
    chunks.push([next.value, exchange.received]);
    exchange.received += next.value.length;
    if (exchange.received > bytesMax) {
      await reader?.cancel();
      break;
    }
  }
  const bytes = new Uint8Array(exchange.received);
  for (const [chunk, offset] of chunks) bytes.set(chunk, offset);
  return bytes;
}

/** Deferred fetching, of the Fetch Standard. Not all browsers have it. */
declare function fetchLater(url: string, init: RequestInit & { activateAfter: number }): unknown;

/** Sends bytes to a URL even if the page ends at once. Ignores the answer. */
function postDetached(url: string, body: Uint8Array<ArrayBuffer>): void {
  try {
    // This bypasses the page's service worker. Chromium loses any other request if the page ends
    // before the worker has passed it on.
    fetchLater(url, { ...REQUEST_INIT, body, activateAfter: 0 });
  } catch {
    // The function is missing, the URL is not secure, or the quota is used up. `sendBeacon` is no
    // alternative, because Firefox loses it in a page with a service worker.
    // The writes stay pending until a later request finds them in the mailbox.
    fetch(url, { ...REQUEST_INIT, body, keepalive: true })
      .then((response) => response.body?.cancel())
      .catch(() => {});
  }
}

/** Waits until uploads have ended, or take too long. The next opening repeats failed ones. */
async function waitForUploads(uploads: Promise<unknown>): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  await Promise.race([uploads, new Promise((resolve) => (timer = setTimeout(resolve, CLOSE_TIMEOUT_MS)))]);
  clearTimeout(timer);
}

/** A page's events. Other environments may have no event target here. */
const page: Partial<Pick<EventTarget, 'addEventListener' | 'removeEventListener'>> = globalThis;

/**
 * Uploads the last writes of a page that is being closed. Its store has no time left to do that by
 * itself.
 */
export class UnloadUploader {
  readonly #store: WasmStore;
  /** Whether the browser ends this page, or has put it into the back/forward cache. */
  #isUnloaded = false;
  /** Whether the present event may be the last. The page's own listeners may still write. */
  #mayUnload = false;

  constructor(store: WasmStore) {
    this.#store = store;
    page.addEventListener?.('beforeunload', this.#onBeforeUnload);
    page.addEventListener?.('pagehide', this.#onPageHide);
    page.addEventListener?.('pageshow', this.#onPageShow);
    globalThis.document?.addEventListener('visibilitychange', this.#onVisibilityChange);
  }

  /** Handles a write. A page may write while it is being closed. */
  onWrite(): void {
    if (this.#isUnloaded || this.#mayUnload) this.#send();
  }

  /** Uploads the last writes of a store that is about to be closed. */
  async flush(): Promise<void> {
    // The page may close the store because it is being closed itself.
    this.#send();
    const { pending, mailboxes } = this.#store.status();
    const isUnsaved = pending > 0 || mailboxes.some(({ state }) => state === 'saving');
    if (isUnsaved && !this.#isUnloaded) await waitForUploads(this.#store.flushMailboxes());
  }

  /** Stops listening to the page. */
  stop(): void {
    page.removeEventListener?.('beforeunload', this.#onBeforeUnload);
    page.removeEventListener?.('pagehide', this.#onPageHide);
    page.removeEventListener?.('pageshow', this.#onPageShow);
    globalThis.document?.removeEventListener('visibilitychange', this.#onVisibilityChange);
  }

  /** A page is hidden before it is closed. A phone may end it without another event. */
  readonly #onVisibilityChange = (): void => {
    if (document.visibilityState === 'hidden') this.#onBeforeUnload();
  };

  /** Firefox may abort any script of a closing tab after `beforeunload`. */
  readonly #onBeforeUnload = (): void => {
    this.#mayUnload = true;
    setTimeout(() => (this.#mayUnload = false));
    this.#send();
  };

  readonly #onPageHide = (): void => {
    this.#isUnloaded = true;
    this.#send();
  };

  readonly #onPageShow = (): void => {
    this.#isUnloaded = false;
  };

  /** Hands the missing writes to the browser, which sends them even if the page ends. */
  #send(): void {
    if (!globalThis.document) return;
    for (const [url, body] of this.#store.lastRequests()) postDetached(url, body);
  }
}
