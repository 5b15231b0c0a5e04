/**
 * The first pages of views, as a base that is seldom written and a patch with the changes since.
 * A patch needs no index: it adds the changed rows to a page, and the view selects and sorts them.
 *
 * Both together hold only present data: a change takes the old row or page out of the base. The
 * engine deletes them when they miss a change (`core/src/disk/preview.rs`).
 */
import { decodeValue, encodeValue } from '../../data/codec/codec.js';
import type { EncodedRow, Page, WasmStore } from '../../gossipstore.js';
import type { Request, RowPage } from '../requests/host.js';
import { collectionPrefix, covers } from '../requests/prefixes.js';
import { rowRequest } from '../requests/row-request.js';
import { queryRows } from './row-page.js';

export type PageRequest = Extract<Request, { call: 'scan' | 'query' }>;
export type AnyPage = Page | RowPage;

/** The highest size of a stored page, and of all, in bytes. Each opening reads all of them. */
const PAGE_BYTES_MAX = 64 * 1024;
const BASE_BYTES_MAX = 1024 * 1024;

/** The most rows of a patch. Each commit writes it again. */
const PATCH_ROWS_MAX = 32;

/** Encoded pages by the keys of their requests. `undefined` if one could not be stored. */
type Pages = Map<string, Uint8Array | undefined>;

/** A page of rows, each encoded by itself under its id. An edit then encodes only its own row. */
type PackedPage = Omit<RowPage, 'rows'> & { readonly rows: Map<string, Uint8Array> };

interface Base {
  /** A random number, which its patches repeat. */
  readonly id: number;
  readonly requests: readonly PageRequest[];
  readonly pages: Pages;
}

interface Patch {
  /** The id of its base. Each layout names it differently, and so ignores the others. */
  readonly baseId: number;
  /** The pages without rows that were read again. */
  readonly pages: Pages;
  /** The changed rows by their keys, encoded. */
  readonly rows: Map<string, Uint8Array>;
  /** Whether the base has lost rows or pages since it was read. */
  hasRemovals?: boolean;
}

export class StoredPages {
  readonly #base: Base;
  readonly #patch: Patch;
  #isBaseSaved: boolean;
  /** The pages of rows in the base that a change has had to look at, by their keys. */
  readonly #decoded = new Map<string, PackedPage>();

  private constructor(base: Base, patch?: Patch) {
    this.#base = base;
    this.#patch = patch ?? { baseId: base.id, pages: new Map(), rows: new Map() };
    this.#isBaseSaved = patch !== undefined;
  }

  static of(requests: readonly PageRequest[], pages: readonly AnyPage[]): StoredPages {
    const [id = 0] = crypto.getRandomValues(new Uint32Array(1));
    let bytesLeft = BASE_BYTES_MAX;
    const entryOf = (request: PageRequest, i: number) => {
      const bytes = encodePage(pages[i]);
      bytesLeft -= bytes?.length ?? 0;
      return [keyOf(request), bytesLeft < 0 ? undefined : bytes] as const;
    };
    return new StoredPages({ id, requests, pages: new Map(requests.map(entryOf)) });
  }

  static decode(records: readonly Uint8Array[]): StoredPages | undefined {
    const [base, patch] = records.map((bytes) => decodeValue(bytes)) as [Base, Patch];
    return base.id === patch.baseId ? new StoredPages(base, patch) : undefined;
  }

  get isPatched(): boolean {
    return this.#patch.pages.size + this.#patch.rows.size > 0 || this.#patch.hasRemovals === true;
  }

  has(request: PageRequest): boolean {
    return this.#base.pages.has(keyOf(request));
  }

  /** Returns a page. Its rows are in any order, and may include some that it does not select. */
  find(request: PageRequest, revision: number): AnyPage | undefined {
    const bytes = this.#bytesOf(request);
    const page = bytes && { ...(decodeValue(bytes) as Page | PackedPage), revision };
    if (!page || !('rows' in page)) return page;
    const prefix = prefixOf(request);
    const changed = [...this.#patch.rows].filter(([key]) => selectsRows(request) && key.startsWith(prefix));
    return { ...page, rows: [...page.rows, ...changed].map(([, row]) => decodeValue(row) as EncodedRow) };
  }

  /** Adds the changes of these keys. Returns `false` if that fails; the pages are void then. */
  patch(store: WasmStore, keys: readonly string[]): boolean {
    const { rows, pages } = this.#patch;
    for (const key of new Set(keys.filter((key) => key.startsWith('\0')).map((key) => key.split('\0', 3).join('\0')))) {
      const [, collection = '', id = ''] = key.split('\0');
      const page = ifReady(queryRows(store, rowRequest(collection, id)));
      if (!page || !isStorable(page)) return false;
      if (page.rows[0]) rows.set(key, encodeValue(page.rows[0]));
      else rows.delete(key);
      if (rows.size > PATCH_ROWS_MAX) return false;
      this.#removeFromBase(key);
    }
    for (const request of this.#base.requests.filter((request) => !selectsRows(request))) {
      if (!keys.some((key) => covers(prefixOf(request), key)) || !this.#bytesOf(request)) continue;
      pages.set(keyOf(request), encodePage(ifReady(readPage(store, request))));
      this.#replaceInBase(keyOf(request), undefined);
    }
    return true;
  }

  /** Gives the records to the engine, and returns their length. */
  save(store: WasmStore): number {
    const base = this.#isBaseSaved ? undefined : encodeValue(this.#base);
    const patch = encodeValue(this.#patch);
    store.savePreview(this.#base.requests.map(prefixOf), base, patch);
    this.#isBaseSaved = true;
    return patch.length + (base?.length ?? 0);
  }

  /** Takes a row out of all pages of the base. */
  #removeFromBase(rowKey: string): void {
    for (const request of this.#base.requests) {
      const prefix = prefixOf(request);
      if (!selectsRows(request) || !rowKey.startsWith(prefix)) continue;
      const key = keyOf(request);
      const bytes = this.#base.pages.get(key);
      if (!bytes) continue;
      const page = this.#decoded.get(key) ?? (decodeValue(bytes) as PackedPage);
      this.#decoded.set(key, page);
      const id = rowKey.slice(prefix.length);
      // The position at which a page ends has the sorted values of its last row.
      const endsAtRow = page.last !== undefined && [...page.rows.keys()].at(-1) === id;
      if (page.rows.delete(id)) this.#replaceInBase(key, endsAtRow ? undefined : encodeValue(page));
    }
  }

  #replaceInBase(key: string, bytes: Uint8Array | undefined): void {
    if (!this.#base.pages.get(key)) return;
    this.#base.pages.set(key, bytes);
    this.#patch.hasRemovals = true;
    this.#isBaseSaved = false;
  }

  #bytesOf(request: PageRequest): Uint8Array | undefined {
    const key = keyOf(request);
    return (this.#patch.pages.has(key) ? this.#patch : this.#base).pages.get(key);
  }
}

export function keyOf(request: PageRequest): string {
  // The codec may reorder the properties of a stored request.
  return JSON.stringify(
    Object.entries(request)
      .filter(([, value]) => value !== undefined)
      .sort(),
  );
}

export function readPage(store: WasmStore, request: PageRequest): AnyPage | Promise<AnyPage> {
  return request.call === 'scan' ? store.scan(request) : queryRows(store, request);
}

function ifReady<T>(result: T | Promise<T>): T | undefined {
  if (!(result instanceof Promise)) return result;
  // A read of the application reports the same failure.
  result.catch(() => {});
  return undefined;
}

function prefixOf(request: PageRequest): string {
  return request.call === 'scan' ? (request.prefix ?? '') : collectionPrefix(request.collection);
}

function selectsRows(request: PageRequest): boolean {
  return request.call === 'query' && request.select === 'rows';
}

function encodePage(page: AnyPage | undefined): Uint8Array | undefined {
  if (!page || !isStorable(page)) return undefined;
  const rows = 'rows' in page && new Map(page.rows.map((row) => [row.id, encodeValue(row)]));
  const bytes = encodeValue(rows ? { ...page, rows } : page);
  return bytes.length <= PAGE_BYTES_MAX ? bytes : undefined;
}

/** Returns whether a page is small, and lacks no value that may arrive without another event. */
function isStorable(page: AnyPage): boolean {
  const values = 'rows' in page ? page.rows.map((row) => ('fields' in row ? row.fields : null)) : page.values;
  return values.reduce((sum, value) => sum + (value?.length ?? Number.POSITIVE_INFINITY), 0) <= PAGE_BYTES_MAX;
}
