/** The views of plain keys. */

import type { Scheduler } from '../calls/scheduler.js';
import { areEqualBytes } from '../data/codec/equal.js';
import { unpack } from '../data/codec/packed-values.js';
import { fromBytes, toBytes } from '../data/codec/payload.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { ValueBytes } from '../gossipstore.js';
import { type KeyOperation, targetsOf } from '../hosts/requests/operation.js';
import { compareKeys } from './key-order.js';
import { type CellType, Table } from './table.js';
import type { ListView, View } from './view.js';
import type { Show, Views } from './views.js';
import type { Placed, Selection } from './window.js';

/** Which entries a view has. */
export interface KeyQuery {
  /** Only keys that begin with this prefix. */
  prefix: string;
  /** Whether to go from the last key to the first. */
  reverse?: boolean | undefined;
  /** The highest number of entries. The view holds little more than these in memory. */
  limit?: number | undefined;
}

/** A key with its value, which is decoded when it is first read. */
class KeyCell {
  readonly id: string;
  readonly bytes: ValueBytes;
  readonly #files: FileSource;
  #value: unknown;

  constructor(id: string, bytes: ValueBytes, files: FileSource) {
    this.#files = files;
    this.id = id;
    this.bytes = bytes;
  }

  get value(): unknown {
    this.#value ??= fromBytes(this.bytes, this.#files);
    return this.#value;
  }
}

const keyCells = (files: FileSource): CellType<KeyCell> => ({
  changesIn({ keys, values, hasDeferred }) {
    // The event lacks a part of its transactions. Reads wait for the missing values.
    if (hasDeferred) return undefined;
    return new Map(
      keys.map((key, i) => [key, values[i] === undefined ? undefined : new KeyCell(key, values[i], files)]),
    );
  },
  reuse: (before, after) => (areEqualBytes(before.bytes, after.bytes) ? before : after),
});

const valueIn = ({ item }: Placed) => (item as KeyCell).value;
const toEntry = (placed: Placed): [string, unknown] => [placed.slot.id, valueIn(placed)];

export class KeyViews {
  readonly #views: Views;
  readonly #scheduler: Scheduler;
  readonly #files: FileSource;
  readonly #table: Table<KeyCell>;

  constructor(views: Views, scheduler: Scheduler, files: FileSource) {
    this.#files = files;
    this.#views = views;
    this.#scheduler = scheduler;
    this.#table = new Table(keyCells(files), views);
  }

  /** Returns the view of the entries under a prefix. */
  entries<V>(
    prefix: string,
    reverse: boolean,
    limit: number,
  ): ListView<ReadonlyMap<string, V>, [key: string, value: V]> {
    const selection = this.#selection({ prefix }, reverse, limit);
    const all = (entries: readonly Placed[]) => {
      const map = new Map<string, unknown>();
      for (const entry of entries) map.set(entry.slot.id, valueIn(entry));
      return map;
    };
    const view = this.#views.view(`entries ${reverse} ${limit} ${prefix}`, this.#table, selection, {
      all,
      one: toEntry,
    });
    return view as ListView<Map<string, V>, [string, V]>;
  }

  /** Returns the view of the value of one key. */
  value<V>(key: string): View<V | undefined> {
    const selection = { ...this.#selection({ prefix: key, lte: key }, false, 1), id: key };
    const all = ([entry]: readonly Placed[]) => entry && (valueIn(entry) as V);
    return this.#views.view(`value ${key}`, this.#table, selection, { all, one: toEntry });
  }

  /** Returns whether an operation writes a key in the range of a view. */
  covers(operation: KeyOperation): boolean {
    return this.#table.hasWindows && targetsOf(operation).some((key) => this.#coversKey(key));
  }

  /** Shows an own write in the views that cover its keys. */
  show(operation: KeyOperation, show: Show): void {
    if (!this.covers(operation)) return;
    if ('add' in operation) this.#showKey(...operation.add, show);
    else if ('put' in operation) {
      const [key, value, context] = operation.put;
      // Other siblings may remain after a deletion with a context. The engine reports which.
      if (value || !context) this.#showKey(key, value ?? null, show);
    } else {
      const values = unpack(operation.puts);
      for (const [i, key] of targetsOf(operation).entries()) this.#showKey(key, values[i] ?? null, show);
    }
  }

  #coversKey(key: string): boolean {
    return this.#table.someWindow(key, (window) => key.startsWith(window.selection.prefix));
  }

  /** @param value `null` is a deletion, a number an addition to a counter */
  #showKey(key: string, value: Uint8Array | number | null, show: Show): void {
    let bytes = value;
    if (typeof bytes === 'number') {
      const shown = this.#table.shown(key);
      if (shown === 'unknown') return;
      const sum = shown ? (shown.value as number) : 0;
      // The key holds another value, so the write will fail.
      if (!Number.isSafeInteger(sum) || !Number.isSafeInteger(sum + bytes)) return;
      bytes = toBytes(sum + bytes);
    }
    const cell = bytes ? new KeyCell(key, bytes, this.#files) : undefined;
    if (this.#coversKey(key)) show(this.#table, key, () => cell);
  }

  #selection(range: { prefix: string; lte?: string }, reverse: boolean, limit: number): Selection<KeyCell> {
    const { prefix, lte } = range;
    const selects = (key: string) => key.startsWith(prefix) && (lte === undefined || key === lte);
    const compare: typeof compareKeys = reverse ? (a, b) => compareKeys(b, a) : compareKeys;
    return {
      prefix,
      limit,
      positionOf: ({ id }) => (selects(id) ? id : undefined),
      covers: (key, end) => selects(key) && (end === undefined || compare(key, end) <= 0),
      compare,
      itemOf: (cell) => cell,
      read: async (after, count, isFirstPage) => {
        // One more, because a page that ends at its limit does not tell whether there are more.
        const from = after === undefined ? {} : { [reverse ? 'lt' : 'gt']: after };
        const request = {
          call: 'scan',
          ...range,
          ...from,
          reverse,
          limit: count + 1,
          values: true,
          bulk: true,
          isFirstPage,
        } as const;
        const { keys, values, next, revision } = await (isFirstPage
          ? this.#scheduler.call(request)
          : this.#scheduler.callForView(request));
        const cells = keys.slice(0, count).map((key, i) => new KeyCell(key, values[i] as ValueBytes, this.#files));
        return { cells, last: keys.length > count ? keys[count - 1] : next, revision };
      },
    };
  }
}
