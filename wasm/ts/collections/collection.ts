/** Collections: rows whose fields merge one by one. The rules are in `core/src/rows`. */
import { checkEntry, checkIterable, checkOptions, invalidOptions } from '../basics/check.js';
import type { PendingWrites } from '../calls/pending-writes.js';
import type { Scheduler } from '../calls/scheduler.js';
import { snapshot } from '../data/codec/snapshot.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { Documents } from '../documents/documents.js';
import { rowKey } from '../hosts/requests/operation.js';
import type { StatusTracker } from '../hosts/requests/status-tracker.js';
import type { GroupOf, GroupsQuery } from '../queries/groups.js';
import type { Query, Queryable } from '../queries/query.js';
import { type HistoryEntry, type HistoryQuery, RowHistory } from '../queries/row-history.js';
import { RowReads } from '../queries/row-reads.js';
import { RowViews } from '../queries/row-views.js';
import { UnsentRows, type UnsentSource } from '../queries/unsent-rows.js';
import { pendingCopies, sourceCells, trackCopy } from '../rows/copies.js';
import type {
  Inserted,
  InsertOptions,
  NewRow,
  NoRowCopy,
  Row,
  RowChanges,
  RowConflict,
  RowFields,
  Update,
} from '../rows/row.js';
import type { Fields, RowCell } from '../rows/row-cell.js';
import { loadedView } from '../views/loaded-view.js';
import type { ListView, View } from '../views/view.js';
import type { Views } from '../views/views.js';
import { checkRowBatch, ListSplitter, namingItem, type RowBatchOptions, writeBatch } from '../writes/batch.js';
import type { Undoable } from '../writes/history.js';
import type { Transaction } from '../writes/transaction.js';
import type { Transactions } from '../writes/transactions.js';
import type { Updates } from '../writes/updates.js';
import type { Writer } from '../writes/writer.js';
import type { Edit, Origin } from './edit.js';
import { FieldEditor } from './field-editor.js';
import { Form } from './form.js';
import {
  checkInsert,
  type Detached,
  type NewDocuments,
  type RowStore,
  type RowWrite,
  RowWrites,
  toInserted,
  upsertMethod,
} from './row-writes.js';
import { type Change, TransactionCollection, toChange } from './transaction-collection.js';
import type { UpdateMethod } from './update-plan.js';

/** Which rows a view has. */
export interface ViewQuery<T> extends Query<T> {
  /** Whether the view has a `total`. */
  count?: boolean | undefined;
}

/** The live rows of a query. */
export interface RowsView<T> extends ListView<readonly Row<T>[], Row<T>> {
  /**
   * With `count: true`, the number of rows without `offset` and `limit`. It follows this tab's
   * writes when they resolve, and may include rows that do not fit the schema.
   */
  readonly total: number | undefined;
}

/** The parts of a store that a collection uses. */
export interface CollectionStore extends RowStore, UnsentSource {
  readonly scheduler: Scheduler;
  readonly writer: Writer;
  readonly updates: Updates;
  readonly views: Views;
  readonly pending: PendingWrites;
  readonly documents: Documents;
  readonly status: StatusTracker;
  readonly transactions: Transactions;
  /** Reports an error that belongs to no call. */
  reportError(error: unknown): void;
}

const NO_ROW = loadedView(undefined, () => undefined);

/**
 * Rows with fields. Concurrent changes of different fields all stay. Of concurrent values of one
 * field the row shows one, and `row.conflicts` has all until somebody sets the field.
 *
 * Calls take effect in their order, with their arguments as they were at the call, also if they are
 * not awaited. Writes resolve when they are durable on this device, and shown in all views.
 */
export class Collection<T = Record<string, unknown>, New = T> {
  readonly name: string;
  readonly #store: CollectionStore;
  readonly #format: RowFormat;
  readonly #reads: RowReads;
  readonly #views: RowViews;
  readonly #writes: RowWrites;
  #unsent: UnsentRows | undefined;
  #history: RowHistory | undefined;

  /** @internal */
  constructor(name: string, format: RowFormat, store: CollectionStore) {
    this.name = name;
    this.#store = store;
    this.#format = format;
    const onRead = (cell: RowCell) => this.#writes.onRead(cell);
    this.#views = new RowViews(name, format, store, onRead);
    this.#reads = new RowReads(name, format, store, this.#views, onRead);
    this.#writes = new RowWrites(name, format, this.#views.table, store);
  }

  /**
   * Inserts a row. Views show it at once, and the promise has its `id` at once. A generated id
   * sorts after those of earlier rows. Rejects with `RowExists`, unless `ifMissing` is set.
   *
   * The row may be one that was read, also from another store. Such a copy resolves when its files
   * and documents are durable here. Until then, a delete of its source in this tab waits for it,
   * and rejects if it fails. So do `clear`, `restore` and `store.forget`, which makes a move safe
   * without `await`. Await only a copy inside an `async` transaction, or inside one of another
   * store: it has no fixed place among the calls. A copy behind a proxy may be of any row, so all
   * deletes wait for it.
   */
  insert(row: NewRow<New>, options?: InsertOptions): Inserted {
    const id = this.#writes.idOf(row);
    const done = trackCopy(async (notice) => {
      notice(row);
      this.#store.transactions.checkOutside('insert');
      const copied = this.#writes.detach('insert', row, options);
      await this.#store.writer.write(this.#writes.insert('insert', id, copied, checkInsert('insert', options)).write);
    });
    return toInserted(id, done);
  }

  /**
   * Changes some fields of a row. `undefined` removes one, unless somebody sets it at the same
   * time; `increment`, `add`, `remove` and `assign` merge with concurrent changes. A value that the
   * field has already is skipped, unless it is `confirmed` or a number beside increments. Values
   * that others have written meanwhile, and that the row's subscribers have not got yet, become
   * conflicts.
   *
   * A copy of the row, such as `{ ...row, title }`, rejects with `InvalidOptions`: its old values
   * would revert the changes of others. Use `form` for that. Only a function may return one.
   *
   * Views that hold the row show the change at once; with a schema, one of them needs a subscriber
   * for that. A function gets the row, is called again if that changes before the commit, and is
   * shown afterwards. Rejects with `NoSuchRow` if there is no such row.
   */
  async update<Changes extends RowChanges<New>>(id: string, changes: Update<Changes, T, New>): Promise<void> {
    await this.#update('update', id, toChange(this.#writes, 'update', this.#begin('update', id), changes));
  }

  /**
   * As `update`, but creates the row if it does not exist. If no view can tell whether it does,
   * views show the result when it is stored. The content for a document, such as a `Y.Doc`, fills
   * a new row only: an existing one keeps its document.
   */
  upsert(id: string, fields: RowFields<New> & NoRowCopy<New>): Promise<void> {
    return trackCopy(async (notice) => {
      notice(fields);
      const [rest, documents] = this.#writes.takeDocuments(fields);
      const change = toChange(this.#writes, 'upsert', this.#begin('upsert', id), rest);
      await this.#update(upsertMethod(fields), id, change, documents);
    });
  }

  /**
   * Deletes a row, if it exists. A delete wins over concurrent updates, which `conflicts` then
   * lists.
   */
  async delete(id: string): Promise<void> {
    this.#store.pending.flush();
    await this.#store.writer.write(this.#writes.delete(this.#begin('delete', id)).write);
  }

  /**
   * Inserts many rows, and resolves with their ids. As `GossipStore.setMany`, it checks all first,
   * and is not atomic. It is one step of `undo`. If a row exists, the others are still inserted. An
   * error names the index and the id of its row.
   */
  insertMany(rows: Iterable<NewRow<New>>, options?: InsertOptions & RowBatchOptions): Promise<string[]> {
    const method = 'insertMany';
    const writes = this.#writes;
    return trackCopy(async (notice) => {
      // All are sources, also if an early one makes the call fail.
      if (Array.isArray(rows)) for (const row of rows) notice(row);
      const copied = function* () {
        let index = 0;
        for (const row of checkIterable(method, 'rows', rows)) {
          if (!Array.isArray(rows)) notice(row);
          try {
            yield writes.detach(method, row, options);
          } catch (error) {
            throw namingItem(error, index, row?.id);
          }
          index += 1;
        }
      };
      const { ttl, ifMissing, ...batch } = checkOptions(method, options, [
        'ttl',
        'ifMissing',
        'signal',
        'onProgress',
        'undoable',
      ]);
      const checked = checkInsert(method, { ttl, ifMissing });
      const ids: string[] = [];
      const encode = (detached: Detached) => {
        const id = writes.idOf(detached.row);
        ids.push(id);
        return writes.insert(method, id, detached, checked);
      };
      await this.#writeMany(method, copied(), batch, encode, ({ row }) => (row as Fields)?.id);
      return ids;
    });
  }

  /**
   * Updates many rows, each given as `[id, changes]`; otherwise as `insertMany`. If a row is
   * missing or refuses its change, the others are still updated, and the call rejects with the
   * first error.
   */
  async updateMany(
    entries: Iterable<
      readonly [id: string, changes: (RowChanges<New> & NoRowCopy<New>) | ((row: Row<T>) => RowChanges<New>)]
    >,
    options?: RowBatchOptions,
  ): Promise<void> {
    const method = 'updateMany';
    const naming = <R>(index: number, id: unknown, call: () => R): R => {
      try {
        return call();
      } catch (error) {
        throw namingItem(error, index, id);
      }
    };
    const all = Array.from(
      checkIterable(method, 'entries, each an array of an id and changes', entries),
      (entry, index) => {
        const [id, changes] = checkEntry(method, entry, index);
        return naming(index, id, () => {
          const fields = this.#writes.withoutRowInfo(method, id, changes);
          // A generator may yield one object again and again.
          return [id, Array.isArray(entries) ? fields : snapshot(fields)] as const;
        });
      },
    );
    const changeOf = ([id, changes]: (typeof all)[number]) => toChange(this.#writes, 'update', id, changes);
    const { validator, upgrades } = this.#format.definition;
    if (validator || upgrades.size > 0 || all.some(([, changes]) => typeof changes === 'function')) {
      const updates = all.map((entry, index) => ({
        id: entry[0],
        change: naming(index, entry[0], () => changeOf(entry)),
      }));
      return this.#readAndUpdateMany(updates, checkRowBatch(method, options));
    }
    const encode = (entry: (typeof all)[number]) => this.#writes.update('update', entry[0], changeOf(entry) as Edit[]);
    await this.#writeMany(method, all, options, encode, ([id]) => id);
  }

  /** Deletes many rows; otherwise as `insertMany`. */
  async deleteMany(ids: Iterable<string>, options?: RowBatchOptions): Promise<void> {
    const copies = pendingCopies();
    this.#store.pending.flush();
    const encode = (id: string) => this.#writes.delete(this.#writes.checkId('deleteMany', id), copies);
    await this.#writeMany('deleteMany', checkIterable('deleteMany', 'ids', ids), options, encode, (id) => id);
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
   * Returns the rows of a query. The engine scans the collection, and builds an index for fields
   * that are asked for often. Rows are read in pages of up to 1,000, between which other members
   * may write.
   */
  find(query?: Query<T>): Promise<Row<T>[]> {
    return this.#reads.find(query as never) as Promise<Row<T>[]>;
  }

  /**
   * Returns the number of rows of a query. With a `filter`, a validator or an `upgrade` of a newer
   * version, it reads them, because the tab may leave some out.
   */
  count(query?: Query<T>): Promise<number> {
    return this.#reads.count(query as never);
  }

  /**
   * Returns the rows that need a person's attention: those with concurrent values, those that
   * queries leave out, and the updates of rows that were deleted meanwhile. With a validator or an
   * upgrade, it reads all rows.
   */
  conflicts(): Promise<RowConflict<T>[]> {
    return this.#reads.conflicts() as Promise<RowConflict<T>[]>;
  }

  /**
   * Returns a live view of the rows of a query, for rendering. It holds its result and a few rows
   * more. Equal queries share one view; a `filter` must be the same function for that.
   */
  view(query?: ViewQuery<T>): RowsView<T> {
    return this.#views.view(query as never) as RowsView<T>;
  }

  /**
   * Returns a live view of the number of rows for each value of a field, in the order of `orderBy`.
   * A set or an array counts for each of its members, and a missing value for `null`. Like `total`,
   * it follows this tab's writes when they resolve, and may include rows that do not fit the
   * schema.
   */
  groups<K extends keyof Queryable<T> & string>(
    field: K,
    query?: GroupsQuery<T>,
  ): View<ReadonlyMap<GroupOf<Queryable<T>[K]>, number>> {
    return this.#views.groups(field, query as never) as never;
  }

  /**
   * A live view of the share, from 0 to 1, of the documents whose texts a search has read for the
   * first time on this device. It is `undefined` while no search waits for many of those.
   */
  get searchProgress(): View<number | undefined> {
    return this.#views.texts.progress;
  }

  /**
   * Returns a live view of the changes to the fields that the collection declares as `history`, the
   * newest first: those of one row, or else of all. Each write adds its entries in its own
   * transaction, and writes that are stored together share one. Deleting a row deletes its entries
   * for good.
   *
   * It is not tamper-proof: any writer can change a row without an entry, and one with modified
   * software can forge and delete entries. A wrong clock puts them at the wrong time.
   */
  history(query?: HistoryQuery): ListView<readonly HistoryEntry<T>[], HistoryEntry<T>> {
    this.#history ??= new RowHistory(this.name, this.#format.definition, this.#store);
    return this.#history.view(query) as never;
  }

  /** Returns a live view of one row. Without an id, it is loaded and empty. */
  row(id: string | undefined): View<Row<T> | undefined> {
    if (id === undefined) return NO_ROW;
    return this.#views.row(this.#writes.checkId('row', id)) as View<Row<T> | undefined>;
  }

  /**
   * Returns a live view of the ids of the rows with a value or a file that this device has written
   * or imported, and that has no copy yet: those that `status.pending` and `status.files.pending`
   * count. It follows a write a moment later; its `ready` includes all earlier calls.
   *
   * A removal leaves no value, so it counts only in `status.pending`.
   */
  unsent(): View<ReadonlySet<string>> {
    this.#unsent ??= new UnsentRows(this.name, this.#store);
    return this.#unsent;
  }

  /**
   * Opens a form for a row that was read from this collection. Its `save` takes the values of the
   * inputs, and writes only those that the person has changed. Keep it for as long as the inputs
   * keep their values. Throws `InvalidOptions` for another object, such as a deep copy of a row.
   */
  form(row: Row<T>): Form<New> {
    const opened = this.#openedCell('form', row);
    return new Form(opened, this.#format.looseRowOf(opened), {
      history: this.#store.writer.history,
      write: (changes, origin) => this.#updateFrom(origin, 'save', changes),
      writeInTurn: (changes, origin) => this.#updateInTurn(origin, changes),
    });
  }

  /**
   * Begins to edit a field by typing, as `useField` does for an input. Changes replace only the
   * values that `row` shows and this device's own, also those of its other tabs. Concurrent edits
   * by others become conflicts: they are neither overwritten nor put under the cursor. Throws like
   * `form`.
   */
  edit<K extends keyof T & string>(row: Row<T>, name: K): FieldEditor<T[K]> {
    const opened = this.#openedCell('edit', row);
    const edited = { opened, field: this.#format.definition.storedName('edit', name), isSuperseded: false };
    const write = async (value: T[K]) => this.#updateFrom(edited, 'update', { [name]: value });
    const editor = new FieldEditor<T[K]>(
      (value) => void write(value).catch(this.#store.reportError),
      () => edited.isSuperseded,
    );
    this.#store.editors.add(rowKey(this.name, opened.id), edited, editor);
    return editor;
  }

  /** @internal Returns a live view of a value that follows from one row. */
  projectedRow<V>(id: string, project: (row: Row<T> | undefined) => V): View<V> {
    return this.#views.row(id, project as never) as View<V>;
  }

  /** @internal Returns the result of `tx.collection`. */
  inTransaction(tx: Transaction): TransactionCollection<T, New> {
    return tx.participant(this, () => new TransactionCollection(tx, this.name, this.#format, this.#writes));
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Collection';
  }

  /** Checks that a write may begin, and returns its id. */
  #begin(method: string, id: unknown): string {
    this.#store.transactions.checkOutside(method);
    return this.#writes.checkId(method, id);
  }

  /** Returns the state that a row of this collection shows, or throws. */
  #openedCell(method: string, row: Row<T>): RowCell {
    const cell = sourceCells.get(row?.conflicts);
    if (cell && this.#format.owns(cell)) return cell;
    throw invalidOptions(
      method,
      'pass the row as this collection has returned it, before it is copied or made reactive',
    );
  }

  #updateFrom(origin: Origin, method: string, changes: Fields): Promise<void> {
    const id = this.#begin(method, origin.opened.id);
    return this.#update('update', id, this.#editsFrom(origin, method, changes));
  }

  #updateInTurn(origin: Origin, changes: () => Promise<Fields>): Promise<void> {
    const id = this.#begin('save', origin.opened.id);
    const { scheduler, pending } = this.#store;
    const edits = scheduler.exclusive(async () => this.#editsFrom(origin, 'save', await changes()));
    // The update awaits it only when it has its turn.
    edits.catch(() => {});
    return pending.add(this.#readAndUpdate('update', id, edits, true));
  }

  #editsFrom(origin: Origin, method: string, changes: Fields): Edit[] {
    return this.#writes.edits(method, origin.opened.id, changes).map((edit) => ({ ...edit, origin }));
  }

  #update(method: UpdateMethod, id: string, change: Change, documents: NewDocuments = []): Promise<void> {
    const readFirst = () =>
      this.#store.pending.add(this.#readAndUpdate(method, id, change, true, undefined, documents));
    if (typeof change === 'function' || documents.length > 0) return readFirst();
    const { writer, scheduler } = this.#store;
    const plan = this.#writes.plan(method, id, change, scheduler.isBusy);
    if (plan.route === 'readFirst') return readFirst();
    return plan.route === 'send' ? writer.write(plan.write) : writer.preview(plan.write, readFirst);
  }

  #readAndUpdate(
    method: UpdateMethod,
    id: string,
    change: Change | Promise<Change>,
    undoable: Undoable,
    signal?: AbortSignal,
    documents: NewDocuments = [],
  ): Promise<void> {
    // Editors learn of it at the call, as they would if a view had the row.
    const hasSuperseded = Array.isArray(change);
    if (hasSuperseded) this.#writes.supersedeEditors(id, change);
    return this.#store.updates.add(async (tx) => {
      signal?.throwIfAborted();
      await this.inTransaction(tx).readAndUpdate(method, id, change, hasSuperseded, documents);
    }, undoable);
  }

  async #readAndUpdateMany(
    updates: readonly { id: string; change: Change }[],
    { signal, onProgress, step }: ReturnType<typeof checkRowBatch>,
  ): Promise<void> {
    this.#store.transactions.checkOutside('updateMany');
    let done = 0;
    const all = updates.map(async ({ id, change }, index) => {
      await this.#readAndUpdate('update', id, change, step, signal).catch((error) => {
        throw namingItem(error, index, id);
      });
      onProgress?.(++done, updates.length);
    });
    for (const result of await this.#store.pending.add(Promise.allSettled(all))) {
      if (result.status === 'rejected') throw result.reason;
    }
  }

  async #writeMany<Item>(
    method: string,
    items: Iterable<Item>,
    options: RowBatchOptions | undefined,
    encode: (item: Item) => RowWrite,
    idOf: (item: Item) => unknown,
  ): Promise<void> {
    this.#store.transactions.checkOutside(method);
    const { writer, pending } = this.#store;
    const failures: unknown[] = [];
    const splitter = new ListSplitter(encode, idOf);
    const batch = checkRowBatch(method, options);
    const target = writer.batchTarget(batch.step, (error, write) => {
      if (failures.length === 0) failures.push(splitter.namingWrite(error, write));
    });
    await pending.add(writeBatch(items, splitter, target, batch));
    if (failures.length > 0) throw failures[0];
  }
}
