/**
 * Keeps the first pages of the first views of an opening beside the data. The next opening shows
 * them at once, while it still loads the store and builds the indexes.
 */
import { isStorePartial } from '../../basics/errors.js';
import { setRealTimeout } from '../../basics/platform/timers.js';
import type { WasmStore } from '../../gossipstore.js';
import { hasLocalConditions } from '../requests/host.js';
import { type AnyPage, keyOf, type PageRequest, readPage, StoredPages } from './stored-pages.js';

/** A list, and a view for each of its cards. Later requests are not of the first screen. */
const QUERIES_MAX = 64;

/** A request is stored with its page, and a list for `in` may have any length. */
const REQUEST_CHARS_MAX = 8 * 1024;

/** How long after the last change the pages are read again. */
const IDLE_MS = 1_000;

/** How many bytes of previews may go along with the commits between two such pauses. */
const BURST_BYTES_MAX = 4 * 1024 * 1024;

export class Preview {
  readonly #store: WasmStore;
  readonly #onError: (error: unknown) => void;
  #pages: StoredPages | undefined;
  /** The first requests of this opening. */
  readonly #requests = new Map<string, PageRequest>();
  /** Whether `#pages` lacks one of them. */
  #hasNewRequest = false;
  #burstBytesLeft = BURST_BYTES_MAX;
  /** Counts the calls of `update`, to detect a pause. */
  #updates = 0;
  #isWaiting = false;
  /** While `reading`, some pages wait for an index or for the disk. */
  #phase: 'loading' | 'open' | 'reading' | 'ended' = 'loading';

  private constructor(store: WasmStore, pages: StoredPages | undefined, onError: (error: unknown) => void) {
    this.#store = store;
    this.#pages = pages;
    this.#onError = onError;
  }

  static async open(store: WasmStore, onError: (error: unknown) => void): Promise<Preview> {
    // If the storage cannot be read, loading fails and reports that.
    const records = await store.preview()?.catch(() => undefined);
    return new Preview(store, records && StoredPages.decode(records), onError);
  }

  /** Lets the engine track the stored pages. Call it when the store is loaded, before any write. */
  start(): void {
    this.#phase = 'open';
    if (this.#pages && this.#store.revision === 0) this.#pages.save(this.#store);
    // A request that the disk has answered is not repeated after the load.
    this.#hasNewRequest = this.#lacksRequest(this.#pages);
    if (this.#hasNewRequest) this.#rewriteWhenIdle();
  }

  /** Notes a request. Returns its stored answer, if it has a current one. */
  find(request: PageRequest): AnyPage | undefined {
    // A patch cannot tell which rows an offset skips, or a search or a mark selects.
    if (!request.isFirstPage || (request.call === 'query' && (request.offset || hasLocalConditions(request))))
      return undefined;
    const key = keyOf(request);
    if (key.length > REQUEST_CHARS_MAX) return undefined;
    // A request that had to wait for the load comes a second time.
    const isKept = this.#requests.has(key) || this.#requests.size < QUERIES_MAX;
    if (isKept) this.#requests.set(key, request);
    if (this.#phase === 'loading') return this.#pages?.find(request, 0);
    if (isKept) this.#hasNewRequest ||= !this.#pages?.has(request);
    this.#rewriteWhenIdle();
    return this.#store.previewChanges()?.length === 0 ? this.#pages?.find(request, this.#store.revision) : undefined;
  }

  /** Follows a change. Called in the turn of a write, the result goes along with its commit. */
  update(): void {
    if (!this.#isFollowing) return;
    this.#updates += 1;
    this.#rewriteWhenIdle();
    if (this.#burstBytesLeft > 0) this.#follow(false);
  }

  /** Stores the pages that can be read at once, before the store is closed. */
  close(): void {
    if (this.#isFollowing) this.#follow(true);
    this.end();
  }

  end(): void {
    this.#phase = 'ended';
  }

  get #isFollowing(): boolean {
    return (
      this.#phase !== 'loading' && this.#phase !== 'ended' && (this.#pages !== undefined || this.#requests.size > 0)
    );
  }

  #lacksRequest(pages: StoredPages | undefined): boolean {
    return [...this.#requests.values()].some((request) => !pages?.has(request));
  }

  #follow(isIdle: boolean): void {
    try {
      const keys = this.#store.previewChanges();
      if (keys?.length !== 0) this.#save(keys && this.#pages?.patch(this.#store, keys) ? this.#pages : undefined);
      if (!this.#pages || this.#hasNewRequest || (isIdle && this.#pages.isPatched)) this.#rewrite();
    } catch (error) {
      this.#pages = undefined;
      this.#onError(error);
    }
  }

  #rewriteWhenIdle(): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    const updates = this.#updates;
    setRealTimeout(() => {
      this.#isWaiting = false;
      if (this.#phase === 'ended') return;
      if (updates !== this.#updates) return this.#rewriteWhenIdle();
      this.#burstBytesLeft = BURST_BYTES_MAX;
      this.#follow(true);
    }, IDLE_MS);
  }

  /** Reads all pages again, for a new base. */
  #rewrite(): void {
    const store = this.#store;
    if (this.#phase !== 'open' || this.#requests.size === 0) return;
    const requests = [...this.#requests.values()];
    const pages = requests.map((request) => readPage(store, request));
    const onRead = (read: readonly AnyPage[]) => {
      if (this.#phase === 'ended') return;
      this.#phase = 'open';
      if (read.some(({ revision }) => revision !== store.revision)) return this.#rewriteWhenIdle();
      const stored = StoredPages.of(requests, read);
      this.#hasNewRequest = this.#lacksRequest(stored);
      this.#save(stored);
    };
    if (!pages.some((page) => page instanceof Promise)) return void onRead(pages as AnyPage[]);
    this.#phase = 'reading';
    Promise.all(pages)
      .then(onRead)
      .catch((error) => {
        if (this.#phase === 'reading') this.#phase = 'open';
        this.#burstBytesLeft = 0;
        if (!isStorePartial(error)) this.#onError(error);
      });
  }

  #save(pages: StoredPages | undefined): void {
    this.#pages = pages;
    this.#burstBytesLeft -= pages?.save(this.#store) ?? 0;
  }
}
