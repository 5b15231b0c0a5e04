/**
 * The first pages of recent views, stored beside the data. The next opening shows them at once,
 * while it still loads the store. The engine hands them out only if no write has followed them.
 */
import { decodeValue, encodeValue } from '../codec/codec.js';
import type { Page, RowPage, WasmStore } from '../gossipstore.js';
import { setRealTimeout } from './background.js';
import type { Request } from './host.js';

export type PageRequest = Extract<Request, { call: 'scan' | 'query' }>;

const QUERIES_MAX = 16;

/** The highest size of a stored page, in bytes. Each opening reads all of them. */
const PAGE_BYTES_MAX = 64 * 1024;

/** A store with less data, in bytes, loads faster than anybody notices. */
const STORE_BYTES_MIN = 1024 * 1024;

/** How long after the last change the pages are read again. */
const IDLE_MS = 1_000;

export class Preview {
  readonly #store: WasmStore;
  readonly #onError: (error: unknown) => void;
  /** The stored pages by their requests, while the store is loading. */
  #stored: ReadonlyMap<string, Uint8Array>;
  /** The latest requests of this opening, the oldest first. */
  readonly #requests = new Map<string, PageRequest>();
  /** The number of the last change, and whether the stored pages are older. */
  #changes = 0;
  #isDirty = false;
  #isWaiting = false;
  #hasEnded = false;

  private constructor(store: WasmStore, stored: ReadonlyMap<string, Uint8Array>, onError: (error: unknown) => void) {
    this.#store = store;
    this.#stored = stored;
    this.#onError = onError;
  }

  static async open(store: WasmStore, onError: (error: unknown) => void): Promise<Preview> {
    // If the storage cannot be read, loading fails and reports that.
    const bytes = store.loaded && (await store.preview().catch(() => undefined));
    const preview = new Preview(store, bytes ? (decodeValue(bytes) as Map<string, Uint8Array>) : new Map(), onError);
    const onLoaded = () => {
      preview.#stored = new Map();
    };
    store.loaded?.then(onLoaded, onLoaded);
    return preview;
  }

  /** Returns the stored answer to a request, if there is one. */
  find(request: PageRequest): Page | RowPage | undefined {
    const bytes = request.isFirstPage ? this.#stored.get(keyOf(request)) : undefined;
    if (bytes) this.#add(request);
    return bytes && (decodeValue(bytes) as Page | RowPage);
  }

  /** Notes a request that the engine answers. */
  remember(request: PageRequest): void {
    if (request.isFirstPage && this.#add(request)) this.invalidate();
  }

  /** Stores the pages again, when the data has not changed for a moment. */
  invalidate(): void {
    this.#changes += 1;
    this.#isDirty = this.#requests.size > 0;
    if (this.#isDirty) this.#saveWhenIdle();
  }

  /** Stores the pages that can be read at once, before the store is closed. */
  close(): void {
    if (this.#isDirty && this.#isWorthwhile()) {
      const pages = this.#read().filter(([, page]) => !(page instanceof Promise && page.catch(() => {})));
      this.#write(pages as [string, Page | RowPage][]);
    }
    this.end();
  }

  end(): void {
    this.#hasEnded = true;
  }

  /** Returns whether the request is new. */
  #add(request: PageRequest): boolean {
    const key = keyOf(request);
    const isNew = !this.#requests.delete(key);
    this.#requests.set(key, request);
    const [oldest] = this.#requests.keys();
    if (this.#requests.size > QUERIES_MAX) this.#requests.delete(oldest as string);
    return isNew;
  }

  #saveWhenIdle(): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    const changes = this.#changes;
    setRealTimeout(() => {
      this.#isWaiting = false;
      if (changes !== this.#changes) this.#saveWhenIdle();
      else this.#save().catch(this.#onError);
    }, IDLE_MS);
  }

  async #save(): Promise<void> {
    if (!this.#isWorthwhile()) return;
    const changes = this.#changes;
    const pages = await Promise.all(this.#read().map(async ([key, page]) => [key, await page] as const));
    if (changes === this.#changes && !this.#hasEnded) this.#write(pages);
  }

  #isWorthwhile(): boolean {
    return !this.#hasEnded && this.#store.status().storage.usedBytes >= STORE_BYTES_MIN;
  }

  #read() {
    return Array.from(this.#requests, ([key, request]) => {
      const page = request.call === 'scan' ? this.#store.scan(request) : this.#store.query(request);
      return [key, page] as const;
    });
  }

  #write(pages: readonly (readonly [key: string, page: Page | RowPage])[]): void {
    const stored = new Map<string, Uint8Array>();
    for (const [key, page] of pages) {
      if (page.revision !== this.#store.revision || !isStorable(page)) continue;
      // The next opening counts its revisions from 0.
      const bytes = encodeValue({ ...page, revision: 0 });
      if (bytes.length <= PAGE_BYTES_MAX) stored.set(key, bytes);
    }
    this.#store.savePreview(encodeValue(stored));
    this.#isDirty = false;
  }
}

function keyOf(request: PageRequest): string {
  return JSON.stringify(request);
}

/** Returns whether a page is small, and lacks no value that may arrive without another event. */
function isStorable(page: Page | RowPage): boolean {
  const values = 'rows' in page ? page.rows.map((row) => ('fields' in row ? row.fields : null)) : page.values;
  return values.reduce((sum, value) => sum + (value?.length ?? Number.POSITIVE_INFINITY), 0) <= PAGE_BYTES_MAX;
}
