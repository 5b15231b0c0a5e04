/** Collections: rows whose fields merge one by one. The rules are in `core/src/rows`. */
import { checkEntry, checkIterable, invalidOptions } from '../check.js';
import { toBytes } from '../codec/payload.js';

import {
  type BatchOptions,
  checkBatch,
  checkExpiringBatch,
  type ExpiringBatchOptions,
  ListSplitter,
  writeBatch,
} from '../operations/batch.js';
import { Counter } from '../operations/counter.js';
import type { PendingWrites } from '../operations/pending-writes.js';
import type { Scheduler } from '../operations/scheduler.js';
import type { Transaction } from '../operations/transaction.js';
import type { Updates } from '../operations/updates.js';
import type { Writer } from '../operations/writer.js';
import type { ListView, View } from '../views/view.js';
import type { Views } from '../views/views.js';
import type { Edit } from './edit.js';
import { FieldEditor } from './field-editor.js';
import type { InsertOptions } from './id.js';
import { increment } from './operators.js';
import type { RowQuery } from './query.js';
import type { NewRow, Row, RowChanges, RowConflict, RowFields } from './row.js';
import type { RowFormat } from './row-format.js';
import { RowReads } from './row-reads.js';
import { type RowStore, type RowWrite, RowWrites, type UpdateMethod } from './row-writes.js';
import { type Change, TransactionCollection, toChange } from './transaction-collection.js';

/** Which rows a view has. */
export interface ViewQuery<T> extends RowQuery<T> {
  /** Whether the view has a `total`. */
  count?: boolean | undefined;
}

/** The live rows of a query. */
export interface RowsView<T> extends ListView<readonly Row<T>[], Row<T>> {
  /**
   * With `count: true`, the number of rows without `limit`. It follows this tab's writes when they
   * resolve, and may include rows that do not fit the schema.
   */
  readonly total: number | undefined;
}

/** The parts of a store that a collection uses. */
export interface CollectionStore extends RowStore {
  readonly scheduler: Scheduler;
  readonly writer: Writer;
  readonly updates: Updates;
  readonly views: Views;
  readonly pending: PendingWrites;
  /** Returns whether the callback of a transaction is running. */
  isInTransaction(): boolean;
  /** Reports an error that belongs to no call. */
  reportError(error: unknown): void;
}

/**
 * Rows with fields. Concurrent changes of different fields all stay. Of concurrent values of one
 * field the row shows one, and `row.conflicts` has all until somebody sets the field.
 *
 * Calls take effect in their order, with their arguments as they were at the call, also if they are
 * not awaited. Writes resolve when they are durable on this device, and shown in all views.
 */
export class Collection<T extends object = Record<string, unknown>> {
  readonly name: string;
  readonly #store: CollectionStore;
  readonly #format: RowFormat;
  readonly #reads: RowReads;
  readonly #writes: RowWrites;

  /** @internal */
  constructor(name: string, format: RowFormat, store: CollectionStore) {
    this.name = name;
    this.#store = store;
    this.#format = format;
    this.#reads = new RowReads(name, format, store, (cell) => this.#writes.onRead(cell));
    this.#writes = new RowWrites(name, format, this.#reads.table, store);
  }

  /**
   * Inserts a row and returns its id, which sorts after those of earlier rows. Views show the row
   * at once. If it cannot be stored, the store reports that by an `error` event.
   *
   * Does nothing if the row exists, and every update wins over these initial values. So each device
   * may insert the same row at its start.
   * @param options the id, for a row that must have a certain one, or the id and a time to live
   */
  insert(fields: NewRow<T>, options?: string | InsertOptions): string {
    this.#checkOutsideTransaction('insert');
    const { id, ttl } = this.#writes.checkInsert(options);
    this.#store.writer.write(this.#writes.insert('insert', id, fields, ttl).write).catch(this.#store.reportError);
    return id;
  }

  /**
   * Changes some fields of a row. `undefined` removes one; `increment`, `add`, `remove` and
   * `assign` merge with concurrent changes. Only fields that differ are sent. Values that others
   * have written meanwhile, and that the row's subscribers have not got yet, become conflicts.
   *
   * Views that hold the row show the change at once; with a schema, one of them needs a subscriber
   * for that. A function gets the row, is called again if that changes before the commit, and is
   * shown afterwards. Rejects with `NoSuchRow` if there is no such row.
   */
  async update(id: string, changes: RowChanges<T>): Promise<void> {
    await this.#update('update', id, toChange(this.#writes, 'update', this.#begin('update', id), changes));
  }

  /** As `update`, but creates the row if it does not exist. */
  async upsert(id: string, fields: RowFields<T>): Promise<void> {
    await this.#update('upsert', id, toChange(this.#writes, 'upsert', this.#begin('upsert', id), fields));
  }

  /**
   * Deletes a row, if it exists. A delete wins over concurrent updates, which `conflicts` then
   * lists.
   */
  async delete(id: string): Promise<void> {
    await this.#store.writer.write(this.#writes.delete(this.#begin('delete', id)).write);
  }

  /**
   * Inserts many rows, each given by its fields with an optional `id`, or as `[id, fields]`.
   * Resolves with their ids. As `GossipStore.setMany`, it checks all first, is not atomic, and
   * cannot be undone.
   */
  async insertMany(
    rows: Iterable<(NewRow<T> & { id?: string }) | readonly [id: string, fields: NewRow<T>]>,
    options?: ExpiringBatchOptions,
  ): Promise<string[]> {
    const { ttl, ...batch } = checkExpiringBatch('insertMany', options);
    const ids: string[] = [];
    await this.#writeMany('insertMany', checkIterable('insertMany', 'rows', rows), batch, (row, index) => {
      const [id = this.#store.environment.newId(), fields] = Array.isArray(row)
        ? checkEntry('insertMany', row as never, index)
        : [(row as InsertOptions)?.id, row];
      ids.push(this.#writes.checkId('insertMany', id));
      return this.#writes.insert('insertMany', id, fields, ttl);
    });
    return ids;
  }

  /**
   * Updates many rows, each given as `[id, changes]`; otherwise as `insertMany`. If a row is
   * missing or refuses its change, the others are still updated, and the call rejects with the
   * first error.
   */
  async updateMany(
    entries: Iterable<readonly [id: string, changes: RowChanges<T>]>,
    options?: BatchOptions,
  ): Promise<void> {
    const toUpdate = (entry: readonly [string, RowChanges<T>], index: number) => {
      const [id, changes] = checkEntry('updateMany', entry, index);
      return { id, change: toChange(this.#writes, 'update', id, changes) };
    };
    const all = [...checkIterable('updateMany', 'entries, each an array of an id and changes', entries)];
    if (this.#format.hasSchema || this.#format.hasUpgrade || all.some((entry) => typeof entry?.[1] === 'function')) {
      return this.#readAndUpdateMany(all.map(toUpdate), checkBatch('updateMany', options));
    }
    await this.#writeMany('updateMany', all, options, (entry, index) => {
      const { id, change } = toUpdate(entry, index);
      return this.#writes.update('update', id, change as Edit[]);
    });
  }

  /** Deletes many rows; otherwise as `insertMany`. */
  async deleteMany(ids: Iterable<string>, options?: BatchOptions): Promise<void> {
    await this.#writeMany('deleteMany', checkIterable('deleteMany', 'ids', ids), options, (id) =>
      this.#writes.delete(this.#writes.checkId('deleteMany', id)),
    );
  }

  /** Returns the row of this id, or `undefined`. */
  async get(id: string): Promise<Row<T> | undefined> {
    return this.#reads.get(this.#writes.checkId('get', id)) as Promise<Row<T> | undefined>;
  }

  /**
   * Returns when a row expires, in milliseconds since 1970. `undefined` if it does not, or is
   * missing.
   */
  async expiresAt(id: string): Promise<number | undefined> {
    return this.#store.scheduler.call({
      call: 'expiry',
      key: `\0${this.name}\0${this.#writes.checkId('expiresAt', id)}`,
    });
  }

  /**
   * Returns the rows of a query. The first query of some fields builds an index; later ones cost
   * what they return. Rows are read in pages of up to 1,000, between which other members may write.
   */
  find(query?: RowQuery<T>): Promise<Row<T>[]> {
    return this.#reads.find(query as RowQuery<never>) as Promise<Row<T>[]>;
  }

  /** Returns the number of rows of a query. With a `filter` or a schema, it reads all of them. */
  count(query?: RowQuery<T>): Promise<number> {
    return this.#reads.count(query as RowQuery<never>);
  }

  /**
   * Returns the rows with concurrent values, and the updates of rows that were deleted meanwhile.
   */
  conflicts(): Promise<RowConflict<T>[]> {
    return this.#reads.conflicts();
  }

  /**
   * Returns a live view of the rows of a query, for rendering. It holds its result and a few rows
   * more. Equal queries share one view; a `filter` must be the same function for that.
   */
  view(query?: ViewQuery<T>): RowsView<T> {
    return this.#reads.view(query as ViewQuery<never>) as RowsView<T>;
  }

  /** Returns a live view of one row. */
  row(id: string): View<Row<T> | undefined> {
    return this.#reads.row(this.#writes.checkId('row', id)) as View<Row<T> | undefined>;
  }

  /**
   * Begins to edit a field by typing, as `useField` does for an input. Changes replace only the
   * values that `row` shows and this device's own, also those of its other tabs. Concurrent edits
   * by others become conflicts: they are neither overwritten nor put under the cursor.
   */
  edit<K extends keyof T & string>(row: Row<T>, name: K): FieldEditor<T[K]> {
    const id = this.#writes.checkId('edit', row?.id);
    const { writer, reportError } = this.#store;
    const edited = writer.beginEditing(this.name, id, this.#format.storedName('edit', name));
    const seen = this.#format.cellOf(row);
    const write = async (value: T[K]) => {
      const given = this.#writes.edits('update', id, { [name]: value });
      const cell = this.#format.hasSchema ? (this.#reads.table.seen(id) ?? seen) : undefined;
      if (this.#format.hasSchema && !cell) return this.#update('update', id, given);
      const edits = cell ? this.#writes.checked('update', id, cell, given) : given;
      return writer.writeEdited(this.#writes.update('update', id, edits, seen && (() => seen)).write);
    };
    return new FieldEditor(
      (value) => void write(value).catch(reportError),
      () => edited.isSuperseded,
    );
  }

  /** Returns an integer field as a counter. Its `increment(n)` is an update by `increment(n)`. */
  counter(id: string, name: keyof T & string): Counter {
    this.#format.storedName('counter', name);
    return new Counter(`${this.name}/${this.#writes.checkId('counter', id)}/${name}`, {
      add: (amount) => this.update(id, { [name]: increment(amount) } as RowFields<T>),
      read: async () => {
        const value = (await this.get(id))?.[name];
        return value === undefined ? undefined : toBytes(value);
      },
    });
  }

  /** The same as `tx.collection(this)`, which calls it. */
  inTransaction(tx: Transaction): TransactionCollection<T> {
    if (tx.files.replica !== this.#store.files.replica)
      throw invalidOptions('collection', "it belongs to another store; use one of the transaction's store");
    return tx.participant(this, () => new TransactionCollection(tx, this.name, this.#format, this.#writes));
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Collection';
  }

  /** Checks that a write may begin, and returns its id. */
  #begin(method: string, id: unknown): string {
    this.#checkOutsideTransaction(method);
    return this.#writes.checkId(method, id);
  }

  #checkOutsideTransaction(method: string): void {
    if (!this.#store.isInTransaction()) return;
    throw invalidOptions(method, 'this write would not be part of the running transaction; use `tx.collection(…)`');
  }

  #update(method: UpdateMethod, id: string, change: Change): Promise<void> {
    const edits = typeof change === 'function' ? undefined : this.#checkedNow(method, id, change);
    if (edits) return this.#store.writer.write(this.#writes.update(method, id, edits).write);
    return this.#store.pending.add(this.#readAndUpdate(method, id, change, true));
  }

  /** Returns the edits to write at once, or `undefined` if the row has to be read first. */
  #checkedNow(method: UpdateMethod, id: string, edits: readonly Edit[]): readonly Edit[] | undefined {
    if (!this.#writes.needsRow(edits)) return edits;
    const cell = this.#reads.table.seen(id);
    try {
      return cell && this.#writes.checked(method, id, cell, edits);
    } catch (error) {
      // An earlier call that views do not show yet may make the change valid.
      if (this.#store.scheduler.isBusy) return undefined;
      throw error;
    }
  }

  #readAndUpdate(
    method: UpdateMethod,
    id: string,
    change: Change,
    isUndoable: boolean,
    signal?: AbortSignal,
  ): Promise<void> {
    return this.#store.updates.add(async (tx) => {
      signal?.throwIfAborted();
      await tx.collection(this).readAndUpdate(method, id, change);
    }, isUndoable);
  }

  async #readAndUpdateMany(
    updates: readonly { id: string; change: Change }[],
    { signal, onProgress }: BatchOptions,
  ): Promise<void> {
    this.#checkOutsideTransaction('updateMany');
    let done = 0;
    const all = updates.map(async ({ id, change }) => {
      await this.#readAndUpdate('update', id, change, false, signal);
      onProgress?.(++done, updates.length);
    });
    for (const result of await this.#store.pending.add(Promise.allSettled(all))) {
      if (result.status === 'rejected') throw result.reason;
    }
  }

  async #writeMany<Item>(
    method: string,
    items: Iterable<Item>,
    options: BatchOptions | undefined,
    encode: (item: Item, index: number) => RowWrite,
  ): Promise<void> {
    this.#checkOutsideTransaction(method);
    const { writer, pending } = this.#store;
    const failures: unknown[] = [];
    const target = writer.batchTarget((error) => failures.length === 0 && failures.push(error));
    await pending.add(writeBatch(items, new ListSplitter(encode), target, checkBatch(method, options)));
    if (failures.length > 0) throw failures[0];
  }
}
