/** The rows of a collection inside a transaction. */

import type { RowFormat } from '../definitions/row-format.js';
import type { Inserted, InsertOptions, NewRow, NoRowCopy, Row, RowChanges, RowFields, Update } from '../rows/row.js';
import { type RowCell, toCell } from '../rows/row-cell.js';
import type { TransactionRows } from '../rows/transaction-rows.js';
import type { Transaction } from '../writes/transaction.js';
import type { Edit } from './edit.js';
import {
  checkInsert,
  type NewDocuments,
  type RowWrite,
  type RowWrites,
  toInserted,
  upsertMethod,
} from './row-writes.js';
import { needsRow, type UpdateMethod } from './update-plan.js';

/** Encoded changes, or a function that returns them for a row. */
export type Change = readonly Edit[] | ((row: never) => unknown);

/** A row that the transaction has touched. */
interface Draft {
  /** Set once the row is read: as it was, and as it is after the transaction's writes. */
  read?: { readonly stored: RowCell | undefined; current: RowCell | undefined };
  /** Whether the callback has got the row, and not only a validator. */
  isSeen?: boolean;
  /** The writes before that. */
  readonly writes: RowWrite[];
}

export class TransactionCollection<T, New> implements TransactionRows<T, New> {
  readonly #tx: Transaction;
  readonly #collection: string;
  readonly #format: RowFormat;
  readonly #writes: RowWrites;
  readonly #drafts = new Map<string, Draft>();

  /** @internal */
  constructor(tx: Transaction, collection: string, format: RowFormat, writes: RowWrites) {
    this.#tx = tx;
    this.#collection = collection;
    this.#format = format;
    this.#writes = writes;
  }

  async get(id: string): Promise<Row<T> | undefined> {
    const cell = await this.#step('get', id, async () => (await this.#read(id)).current);
    this.#draftOf(id).isSeen = true;
    return cell && (this.#format.rowOf(cell) as Row<T> | undefined);
  }

  insert(row: NewRow<New>, options?: InsertOptions): Inserted {
    const id = this.#writes.idOf(row);
    this.#tx.givenRows.push(row);
    const copied = this.#writes.detach('insert', row, options, this.#tx.read);
    const write = this.#writes.insert('insert', id, copied, checkInsert('insert', options));
    return this.#tx.require(toInserted(id, Promise.resolve(this.#step('insert', id, () => this.#write(id, write)))));
  }

  update<Changes extends RowChanges<New>>(id: string, changes: Update<Changes, T, New>): Promise<void> {
    return this.#update('update', id, changes);
  }

  upsert(id: string, fields: RowFields<New> & NoRowCopy<New>): Promise<void> {
    this.#tx.givenRows.push(fields);
    return this.#update(upsertMethod(fields), id, ...this.#writes.takeDocuments(fields));
  }

  delete(id: string): Promise<void> {
    const write = this.#writes.delete(this.#writes.checkId('delete', id), this.#tx.copies);
    return Promise.resolve(this.#step('delete', id, () => this.#write(id, write)));
  }

  /** @internal Reads a row and changes it. If that fails, nothing else does. */
  async readAndUpdate(
    method: UpdateMethod,
    id: string,
    change: Change | Promise<Change>,
    hasSuperseded: boolean,
    documents: NewDocuments,
  ): Promise<void> {
    return this.#tx.sequence(`\0${this.#collection}\0${id}`, async () =>
      this.#readAndUpdate(method, id, await change, documents, hasSuperseded),
    );
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'TransactionCollection';
  }

  #update(method: UpdateMethod, id: string, changes: unknown, documents: NewDocuments = []): Promise<void> {
    const change = toChange(this.#writes, method, id, changes);
    const done = this.#step(method, id, () => {
      const reads = typeof change === 'function' || needsRow(this.#format.definition, method, change);
      if (reads || documents.length > 0 || this.#draftOf(id).read)
        return this.#readAndUpdate(method, id, change, documents);
      return this.#write(id, this.#writes.update(method, id, change));
    });
    return this.#tx.require(Promise.resolve(done).then(() => {}));
  }

  async #readAndUpdate(
    method: UpdateMethod,
    id: string,
    change: Change,
    documents: NewDocuments,
    hasSuperseded = false,
  ): Promise<void> {
    const { stored, current } = await this.#read(id);
    if (!current && method === 'update') throw this.#writes.noSuchRow(id);
    const given = typeof change === 'function' ? this.#writes.editsBy(method, current as RowCell, change) : change;
    const isSeen = typeof change === 'function' || this.#draftOf(id).isSeen === true;
    const edits = this.#writes.resolve(method, id, current, given, isSeen);
    const insert = current ? undefined : this.#writes.fillingInsert(id, edits, documents);
    if (insert) this.#write(id, insert);
    // The commit fails if the row has changed, so the write replaces all that the caller has read.
    const { version, fieldVersions = {} } = (isSeen ? stored : this.#writes.seen(id)) ?? {};
    const seen = current && { ...current, version, fieldVersions };
    this.#write(id, this.#writes.update(method, id, edits, { seen }, hasSuperseded));
  }

  /** Runs a step after the earlier ones of its row. */
  #step<R>(method: string, id: string, step: () => R | Promise<R>): R | Promise<R> {
    this.#tx.checkOpen();
    this.#writes.checkId(method, id);
    return this.#tx.require(this.#tx.sequence(`\0${this.#collection}\0${id}`, step));
  }

  async #read(id: string): Promise<NonNullable<Draft['read']>> {
    const draft = this.#draftOf(id);
    if (draft.read) return draft.read;
    const row = await this.#tx.readRow(this.#collection, id);
    const stored = row && toCell(row, this.#tx.files);
    draft.read = { stored, current: draft.writes.reduce((cell, { apply }) => apply(cell), stored) };
    return draft.read;
  }

  #write(id: string, write: RowWrite): undefined {
    const { read, writes } = this.#draftOf(id);
    if (read) read.current = write.apply(read.current);
    else writes.push(write);
    this.#tx.writeRow(write.write);
  }

  #draftOf(id: string): Draft {
    const draft = this.#drafts.get(id) ?? { writes: [] };
    this.#drafts.set(id, draft);
    return draft;
  }
}

/** Encodes the argument of an update as it is now, unless it is a function. */
export function toChange(writes: RowWrites, method: UpdateMethod, id: string, changes: unknown): Change {
  writes.checkId(method, id);
  return typeof changes === 'function' && method === 'update' ? (changes as Change) : writes.edits(method, id, changes);
}
