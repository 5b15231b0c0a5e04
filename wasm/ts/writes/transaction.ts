/**
 * The reads and writes of one run of a transaction's callback.
 *
 * Transactions are optimistic. Writes are buffered, and each read records the version that it saw.
 * The commit checks these versions, and `transactions.ts` runs the callback again if one differs.
 *
 * A *step* is one call on a key or a row, such as an update. It may have to wait for a read, and
 * the callback need not await it. So the steps of each key or row are queued in the order of their
 * calls, and the commit waits for all of them.
 */

import { checkKey } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import { fromBytes, toBytes, UnreadableValue } from '../data/codec/payload.js';
import type {
  CollectionsOf,
  FieldsOf,
  IfUntyped,
  InputOf,
  Key,
  KeysOf,
  Schema,
  ValueOf,
} from '../data/values/schema-types.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { Read, Written } from '../data/values/value-types.js';
import type { EncodedRow, EncodedSiblings, Limits } from '../gossipstore.js';
import type { Context } from '../hosts/requests/host.js';
import { type Put, put } from '../hosts/requests/operation.js';
import {
  checkContext,
  checkSet,
  decodeSiblings,
  type SetOptions,
  type Siblings,
  type WriteOptions,
} from '../keys/siblings.js';
import type { Copy } from '../rows/copies.js';
import type { TransactionRows } from '../rows/transaction-rows.js';
import { RowReader } from './row-reader.js';
import type { Access, Commit, Write } from './writer.js';

/** The store that a transaction belongs to. */
export interface TransactionStore {
  readonly limits: Limits;
  readonly files: FileSource;
  readonly collection: (name: string) => { inTransaction(tx: Transaction): unknown };
}

/**
 * The argument of a `transaction` callback. Its reads see its own earlier writes. Other readers see
 * none of the writes until the callback has succeeded.
 */
export class Transaction<S extends Schema = Schema> {
  /** @internal */
  readonly files: FileSource;
  readonly #limits: Limits;
  /** @internal */
  readonly read: Access['read'];
  /**
   * @internal The writes that were copying rows when the transaction was called. A delete of a row
   * waits for its copies, so that moving a row cannot lose it. See `rows/copies.ts`.
   */
  readonly copies: readonly Copy[];
  /**
   * @internal The arguments of its inserts and upserts. If one is a copy of a stored row, a later
   * delete of that row has to wait for this transaction.
   */
  readonly givenRows: unknown[] = [];
  readonly #collection: TransactionStore['collection'];
  /** For each key, its writes that still have an effect. */
  readonly #writes = new Map<string, Put[]>();
  readonly #rowReader = new RowReader((request) => this.read({ call: 'query', ...request, isExpected: true }));
  readonly #readSet = new Map<string, Context>();
  readonly #rowWrites: Write[] = [];
  readonly #expectedRows: [collection: string, id: string, version: string][] = [];
  readonly #participants = new Map<object, unknown>();
  /** For each key or row, the last step that waits for a read. */
  readonly #steps = new Map<string, Promise<unknown>>();
  #failure: { readonly error: unknown } | undefined;
  #hasEnded = false;

  /** @internal */
  constructor({ limits, files, collection }: TransactionStore, read: Access['read'], copies: readonly Copy[]) {
    this.#collection = collection;
    this.copies = copies;
    this.files = files;
    this.#limits = limits;
    this.read = read;
  }

  /**
   * Sets the value of a key when the transaction is committed. Throws if the key or value cannot be
   * stored.
   */
  set<K extends Key<S>>(key: K, value: NoInfer<Written<ValueOf<S, K>>>, options?: SetOptions): void {
    // A file depth of 0: the value may be a file, but must not contain one.
    this.#write(key, put(key, toBytes(value, 0), checkSet(options)));
  }

  /** Deletes a key when the transaction is committed. */
  delete(key: Key<S>, options?: WriteOptions): void {
    this.#write(key, put(key, undefined, { context: checkContext('delete', options) }));
  }

  /**
   * Returns the value of a key, or `undefined`. If the key changes before the commit, the callback
   * is run again. Rejects with `ValueLost` or `ValueCorrupt` if the value cannot be read.
   */
  get<T = unknown>(key: IfUntyped<KeysOf<S>>): Promise<T | undefined>;
  get<K extends Key<S>>(key: K): Promise<Read<ValueOf<S, K>> | undefined>;
  async get<T>(key: never): Promise<T | undefined> {
    const written = this.#bufferedWrite(key);
    const value = written ? fromBytes<T>(written.put[1]) : (await this.getSiblings<T>(key)).values[0]?.value;
    // `UnreadableValue` is a placeholder for a lost or corrupt value. If the callback computed a
    // write from it, that write would replace the real value for all members.
    if (value instanceof UnreadableValue) throw value.error;
    return value;
  }

  /** Returns whether the key has a value. Counts as a read, as `get` does. */
  async has(key: Key<S>): Promise<boolean> {
    const written = this.#bufferedWrite(key);
    return written ? written.put[1] !== undefined : (await this.#readSiblings(key)).values.length > 0;
  }

  /**
   * Returns all concurrent values of a key as they were before this transaction, and their context.
   * Counts as a read, as `get` does.
   */
  getSiblings<T = unknown>(key: IfUntyped<KeysOf<S>>): Promise<Siblings<T>>;
  getSiblings<K extends Key<S>>(key: K): Promise<Siblings<Read<ValueOf<S, K>>>>;
  async getSiblings<T>(key: never): Promise<Siblings<T>> {
    this.#check(key);
    return decodeSiblings(await this.#readSiblings(key), this.files);
  }

  /**
   * Returns a collection whose reads and writes are part of this transaction. It cannot read or
   * copy the document of a row that the transaction has inserted.
   */
  collection<T extends object = Record<string, unknown>>(name: IfUntyped<CollectionsOf<S>>): TransactionRows<T, T>;
  collection<Name extends keyof CollectionsOf<S>>(
    name: Name,
  ): TransactionRows<FieldsOf<CollectionsOf<S>[Name]>, InputOf<CollectionsOf<S>[Name]>>;
  collection(name: never): unknown {
    return this.#collection(name).inTransaction(this as never);
  }

  /**
   * @internal Returns the state that `owner`, such as a collection, keeps for this transaction. The
   * first call creates it.
   */
  participant<State>(owner: object, create: () => State): State {
    this.checkOpen();
    if (!this.#participants.has(owner)) this.#participants.set(owner, create());
    return this.#participants.get(owner) as State;
  }

  /** @internal Runs a step after the earlier ones with the same target, and at once without any. */
  sequence<R>(target: string, step: () => R | Promise<R>): R | Promise<R> {
    const earlier = this.#steps.get(target);
    const result = earlier ? earlier.then(step) : step();
    if (!(result instanceof Promise)) return result;
    const onSettled = () => this.#steps.get(target) === settled && this.#steps.delete(target);
    const settled: Promise<unknown> = result.then(onSettled, onSettled);
    this.#steps.set(target, settled);
    return result;
  }

  /** @internal Makes the transaction fail if a step fails, even if the callback ignores it. */
  require<R>(step: R): R {
    if (step instanceof Promise) step.catch((error) => (this.#failure ??= { error }));
    return step;
  }

  /** @internal Waits for the steps that the callback has not awaited, and throws if one failed. */
  async finishSteps(): Promise<void> {
    while (this.#steps.size > 0) await Promise.all(this.#steps.values());
    if (this.#failure) throw this.#failure.error;
  }

  /** @internal Whether `finishSteps` has anything to do. */
  get hasSteps(): boolean {
    return this.#steps.size > 0 || this.#failure !== undefined;
  }

  /** @internal Reads a row. If it changes before the commit, the callback is run again. */
  async readRow(collection: string, id: string): Promise<EncodedRow | undefined> {
    const row = await this.#rowReader.read(collection, id);
    // The version '' expects that the row is still absent. An unreadable row has no version, so the
    // commit cannot check it.
    if (!row || 'version' in row) this.#expectedRows.push([collection, id, row?.version ?? '']);
    return row;
  }

  /** @internal */
  writeRow(write: Write): void {
    this.#rowWrites.push(write);
  }

  /** @internal */
  checkOpen(): void {
    if (!this.#hasEnded) return;
    const remedy = 'await everything that belongs to it inside the callback';
    throw new GossipStoreError('InvalidOptions', `this transaction has ended; ${remedy}`);
  }

  /**
   * Ends the transaction. @internal
   * @returns the writes and the reads to check, or `undefined` if there are none. Reads alone are
   * checked too, because they may have shown a state that never becomes durable
   */
  end(shouldCommit: boolean): Commit | undefined {
    this.#hasEnded = true;
    const writes = shouldCommit ? [...this.#writes.values(), this.#rowWrites].flat() : [];
    if (this.#readSet.size + this.#expectedRows.length === 0) return writes.length > 0 ? { writes } : undefined;
    return { writes, reads: { expectedKeys: [...this.#readSet], expectedRows: this.#expectedRows } };
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Transaction';
  }

  #write(key: string, write: Put): void {
    this.#check(key);
    const [, value, context] = write.put;
    // A `set` leaves losing values, so an earlier delete or context still has to remove those.
    const removesLosers = ({ put }: Put) => !put[1] || (put[2] && !context);
    const earlier = value || context ? this.#writes.get(key)?.filter(removesLosers) : undefined;
    this.#writes.set(key, earlier ? [...earlier, write] : [write]);
  }

  #bufferedWrite(key: string): Put | undefined {
    this.#check(key);
    return this.#writes.get(key)?.at(-1);
  }

  async #readSiblings(key: string): Promise<EncodedSiblings> {
    // `isExpected`: the commit checks this read, so it need not wait until the value is durable.
    const siblings = await this.read({ call: 'siblings', key, isExpected: true });
    // Keep the context of the first read. If a second read returns another one, the key has changed
    // and the commit must fail.
    if (!this.#readSet.has(key)) this.#readSet.set(key, siblings.context);
    return siblings;
  }

  #check(key: string): void {
    this.checkOpen();
    checkKey(key, this.#limits);
  }
}
