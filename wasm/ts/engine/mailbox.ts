/** Sends requests to the mailboxes of relays, also while the page is being closed. */

import type { WasmStore } from '../gossipstore.js';

/** How long a closing store waits for the relays, in milliseconds. */
const PATIENCE_MS = 2_000;

/** Without headers of its own, so that the browser need not ask the relay for permission first. */
const REQUEST = { method: 'POST', credentials: 'omit', referrerPolicy: 'no-referrer', redirect: 'error' } as const;

/**
 * Sends bytes to a URL, and resolves to the answer. Rejects with an error that has the HTTP
 * `status`, if there was an answer.
 */
export async function post(url: string, body: Uint8Array<ArrayBuffer>, bytesMax: number): Promise<Uint8Array> {
  const response = await fetch(url, { ...REQUEST, body }).catch((error) => {
    throw new Error(`the request to ${url} failed (${error}); a Content Security Policy must allow it in connect-src`);
  });
  const answer = await readBody(response, bytesMax);
  if (response.status === 200) return answer;
  // A proxy answers with a whole page.
  const isText = response.headers.get('content-type')?.startsWith('text/plain');
  const reason = isText ? new TextDecoder().decode(answer).trim() : `${url} answered with status ${response.status}`;
  throw Object.assign(new Error(reason), { status: response.status });
}

async function readBody({ body }: Response, bytesMax: number): Promise<Uint8Array> {
  const reader = body?.getReader();
  const chunks: [chunk: Uint8Array, offset: number][] = [];
  let length = 0;
  for (let next = await reader?.read(); next?.value; next = await reader?.read()) {
    chunks.push([next.value, length]);
    length += next.value.length;
    if (length > bytesMax) {
      await reader?.cancel();
      throw new Error('the answer of the relay is too long');
    }
  }
  const bytes = new Uint8Array(length);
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
    fetchLater(url, { ...REQUEST, body, activateAfter: 0 });
  } catch {
    // The function is missing, the URL is not secure, or the quota is used up. `sendBeacon` is no
    // alternative, because Firefox loses it in a page with a service worker.
    fetch(url, { ...REQUEST, body, keepalive: true })
      .then((response) => response.body?.cancel())
      .catch(() => {});
  }
}

/** Waits until uploads have ended, or take too long. The next opening repeats failed ones. */
async function waitBriefly(uploads: Promise<unknown>): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  await Promise.race([uploads, new Promise((resolve) => (timer = setTimeout(resolve, PATIENCE_MS)))]);
  clearTimeout(timer);
}

/** A page's events. Other environments may have no event target here. */
const page: Partial<Pick<EventTarget, 'addEventListener' | 'removeEventListener'>> = globalThis;

/**
 * Uploads the last writes of a page that is being closed. Its store has no time left to do that by
 * itself.
 */
export class LastWrites {
  readonly #store: WasmStore;
  /** Whether the browser ends this page, or has put it into the back/forward cache. */
  #isLeft = false;
  /** Whether the present event may be the last. The page's own listeners may still write. */
  #mayEnd = false;

  constructor(store: WasmStore) {
    this.#store = store;
    page.addEventListener?.('beforeunload', this.#prepare);
    page.addEventListener?.('pagehide', this.#leave);
    page.addEventListener?.('pageshow', this.#return);
    globalThis.document?.addEventListener('visibilitychange', this.#hide);
  }

  /** Handles a write. A page may write while it is being closed. */
  written(): void {
    if (this.#isLeft || this.#mayEnd) this.#send();
  }

  /** Uploads the last writes, and closes the store. */
  async closeStore(): Promise<void> {
    // The page may close the store because it is being closed itself.
    this.#send();
    const { pending, mailboxes } = this.#store.status();
    const isUnsaved = pending > 0 || mailboxes.some(({ state }) => state === 'saving');
    if (isUnsaved && !this.#isLeft) await waitBriefly(this.#store.flushMailboxes());
    await this.#store.close();
  }

  /** Stops listening to the page. */
  stop(): void {
    page.removeEventListener?.('beforeunload', this.#prepare);
    page.removeEventListener?.('pagehide', this.#leave);
    page.removeEventListener?.('pageshow', this.#return);
    globalThis.document?.removeEventListener('visibilitychange', this.#hide);
  }

  /** A page is hidden before it is closed. A phone may end it without another event. */
  readonly #hide = (): void => {
    if (document.visibilityState === 'hidden') this.#prepare();
  };

  /** Firefox may abort any script of a closing tab after `beforeunload`. */
  readonly #prepare = (): void => {
    this.#mayEnd = true;
    setTimeout(() => (this.#mayEnd = false));
    this.#send();
  };

  readonly #leave = (): void => {
    this.#isLeft = true;
    this.#send();
  };

  readonly #return = (): void => {
    this.#isLeft = false;
  };

  /** Hands the missing writes to the browser, which sends them even if the page ends. */
  #send(): void {
    if (!globalThis.document) return;
    for (const [url, body] of this.#store.lastRequests()) postDetached(url, body);
  }
}
