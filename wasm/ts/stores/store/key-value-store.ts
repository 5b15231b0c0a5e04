import {
  checkEntry,
  checkFlag,
  checkFunction,
  checkIterable,
  checkKey,
  checkLimit,
  checkOptions,
  checkText,
  checkTtl,
  invalidOptions,
} from '../../basics/check.js';
import { fromBytes, toBytes, toSink } from '../../data/codec/payload.js';
import { asFile } from '../../data/values/attachments.js';
import type { Entry, IfUntyped, Key, KeysOf, Schema, ValueOf, ValueUnder } from '../../data/values/schema-types.js';
import type { Read, Written } from '../../data/values/value-types.js';
import { checkComplete } from '../../files/backup.js';
import type { ValueBytes } from '../../gossipstore.js';
import { put } from '../../hosts/requests/operation.js';
import { checkRange, type Range } from '../../keys/range.js';
import {
  checkContext,
  checkSet,
  decodeSiblings,
  type ExpiryOptions,
  type SetOptions,
  type Siblings,
  type WriteOptions,
} from '../../keys/siblings.js';
import { increment } from '../../rows/operators.js';
import type { KeyQuery } from '../../views/key-views.js';
import type { ListView, View } from '../../views/view.js';
import {
  type BatchOptions,
  checkBatch,
  checkExpiringBatch,
  type EncodeItem,
  type ExpiringBatchOptions,
  KeySplitter,
  writeBatch,
} from '../../writes/batch.js';
import type { Transaction } from '../../writes/transaction.js';
import { StoreEventTarget } from './events.js';
import type { Internals } from './internals.js';

/** A view of plain keys with their values. */
type EntriesView<V> = ListView<ReadonlyMap<string, V>, [key: string, value: V]>;

/** The methods of `GossipStore` for plain keys. */
export abstract class KeyValueStore<S extends Schema> extends StoreEventTarget {
  /** @internal */
  readonly internals: Internals;

  /** @internal */
  constructor(assemble: (target: EventTarget) => Internals) {
    super();
    this.internals = Object.freeze(assemble(this));
    // Hidden from `console.log`, and from tools that copy or observe the store.
    Object.defineProperty(this, 'internals', { enumerable: false });
  }

  /**
   * The number of keys that have a value. Rows do not count. It is current after an awaited write,
   * after `synced()`, and when the status reports the end of a sync. While a large store is
   * loading, keys that expired after its last use still count.
   */
  get size(): number {
    return this.internals.state.size;
  }

  /**
   * Sets the value of a key. Resolves when the write is durable on this device; it is sent to peers
   * at the same time. A `Blob` or `File` is stored as a file, and read as a `StoredFile`.
   */
  set<K extends Key<S>>(key: K, value: NoInfer<Written<ValueOf<S, K>>>, options?: SetOptions): Promise<void> {
    // Not an `async` function, because that would make one more promise for each write.
    try {
      this.internals.transactions.checkOutside('set');
      return this.internals.writer.write(put(this.#checkKey(key), toBytes(value, 0), options && checkSet(options)));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Returns the value of a key, or `undefined`. Of concurrent values it returns the winner: the
   * latest by its writer's clock, the same on every replica.
   */
  get<T = unknown>(key: IfUntyped<KeysOf<S>>): Promise<T | undefined>;
  get<K extends Key<S>>(key: K): Promise<Read<ValueOf<S, K>> | undefined>;
  async get<T>(key: never): Promise<T | undefined> {
    const [bytes] = await this.internals.scheduler.call({ call: 'get', keys: [this.#checkKey(key)] });
    return fromBytes<T>(bytes, this.internals.files);
  }

  /**
   * Returns when the value of a key expires, in milliseconds since 1970. `undefined` if it does
   * not, or if there is none.
   */
  async expiresAt(key: Key<S>): Promise<number | undefined> {
    return this.internals.scheduler.call({ call: 'expiry', key: this.#checkKey(key) });
  }

  /** Returns whether the key has a value. */
  async has(key: Key<S>): Promise<boolean> {
    return this.internals.scheduler.call({ call: 'has', key: this.#checkKey(key) });
  }

  /**
   * Deletes a key. Resolves when that is durable on this device. Does nothing if the key has no
   * value.
   */
  async delete(key: Key<S>, options?: WriteOptions): Promise<void> {
    this.internals.transactions.checkOutside('delete');
    this.#checkKey(key);
    await this.internals.writer.write(put(key, undefined, options && { context: checkContext('delete', options) }));
  }

  /**
   * Adds an integer to the counter under a key, which starts at 0; a negative one subtracts.
   * Concurrent increments add up, and `get` returns the sum. `set` and `delete` replace those that
   * this device has seen. Rejects with `NotACounter` if the key holds a value of `set`, and with
   * `TooLarge` if the sum would exceed ±(2^53 - 1).
   */
  async increment<K extends Key<S>>(
    key: K & NoInfer<number extends ValueOf<S, K> ? unknown : { 'the key holds no number': never }>,
    by = 1,
  ): Promise<void> {
    this.internals.transactions.checkOutside('increment');
    await this.internals.writer.write({ add: [this.#checkKey(key), increment(by).argument] });
  }

  /**
   * Deletes every key and row, on all replicas (`forget` affects this device alone). Concurrent
   * writes of peers survive, and so do the title and the names of former members. Rejects with
   * `StorePartial` until the store has arrived in full, because it would leave the rest. It empties
   * this tab's undo history.
   */
  async clear(options: { everywhere: true }): Promise<void> {
    if (checkOptions('clear', options, ['everywhere']).everywhere !== true) {
      throw invalidOptions(
        'clear',
        'this deletes the data of all members; pass `{ everywhere: true }`, or call `forget`',
      );
    }
    this.internals.transactions.checkOutside('clear');
    checkComplete('clear', this.internals.status.current, 'await `synced()` first');
    this.internals.pending.flush();
    await this.internals.writer.clear();
  }

  /**
   * Writes many entries, in as few transactions as gossip can carry. All keys and values are
   * checked first: if one cannot be stored, nothing is written. The batch as a whole is not atomic
   * (`transaction` is). Later calls wait for it, and views show one above 300 KB as it is stored.
   * A `Blob` is read only in its turn, so one that cannot be read fails alone.
   */
  async setMany(entries: Iterable<Entry<S>>, options?: ExpiringBatchOptions): Promise<void> {
    this.internals.transactions.checkOutside('setMany');
    checkIterable('setMany', 'entries, each an array of a key and a value', entries);
    const batch = checkExpiringBatch('setMany', options);
    await this.#writeMany(entries, batch, (entry, index, values) => {
      const [key, value] = checkEntry('setMany', entry as [string, unknown], index);
      const checked = this.#checkKey(key);
      if (asFile(value)) return put(checked, toBytes(value, 0), batch);
      toSink(value, values);
      return checked;
    });
  }

  /** Deletes many keys, in batches as `setMany` does. */
  async deleteMany(keys: Iterable<Key<S>>, options?: BatchOptions): Promise<void> {
    this.internals.transactions.checkOutside('deleteMany');
    checkIterable('deleteMany', 'keys', keys);
    await this.#writeMany(keys, checkBatch('deleteMany', options), (key, _, values) => {
      values.delete();
      return this.#checkKey(key);
    });
  }

  /** Returns the values of these keys, in the same order, all read at one moment. */
  getMany<T = unknown>(keys: Iterable<IfUntyped<KeysOf<S>>>): Promise<(T | undefined)[]>;
  getMany<K extends Key<S>>(keys: Iterable<K>): Promise<(Read<ValueOf<S, K>> | undefined)[]>;
  async getMany<T>(keys: Iterable<never>): Promise<(T | undefined)[]> {
    const checked = Array.from(checkIterable('getMany', 'keys', keys), (key) => this.#checkKey(key));
    const values = await this.internals.scheduler.call({ call: 'get', keys: checked });
    return values.map((bytes) => fromBytes<T>(bytes, this.internals.files));
  }

  /**
   * Returns all concurrent values of a key and their context. For a key without a value the list is
   * empty, and its context can be used for writing, too.
   */
  getSiblings<T = unknown>(key: IfUntyped<KeysOf<S>>): Promise<Siblings<T>>;
  getSiblings<K extends Key<S>>(key: K): Promise<Siblings<Read<ValueOf<S, K>>>>;
  async getSiblings<T>(key: never): Promise<Siblings<T>> {
    this.#checkKey(key);
    return decodeSiblings<T>(await this.internals.scheduler.call({ call: 'siblings', key }), this.internals.files);
  }

  /**
   * Returns a live view of the entries under a prefix, as a map in key order, or of one key's
   * value. It is read synchronously, for rendering: `view.current` includes the writes of this tab
   * as soon as the call returns. Calls with equal arguments return the same view.
   */
  view<T = unknown>(key: IfUntyped<KeysOf<S>>): View<T | undefined>;
  view<T = unknown>(query: IfUntyped<KeysOf<S>, KeyQuery>): EntriesView<T>;
  view<Prefix extends string = ''>(
    query: KeyQuery & { prefix?: Prefix | undefined },
  ): EntriesView<ValueUnder<S, Prefix>>;
  view<K extends Key<S>>(key: K): View<Read<ValueOf<S, K>> | undefined>;
  view<T>(target: unknown): unknown {
    if (typeof target === 'string') return this.internals.keyViews.value<T>(this.#checkKey(target));
    const { prefix, reverse, limit } = checkOptions('view', target as KeyQuery, ['prefix', 'reverse', 'limit']);
    const text = checkText('view', 'prefix', prefix) ?? '';
    return this.internals.keyViews.entries<T>(text, checkFlag('view', 'reverse', reverse), checkLimit('view', limit));
  }

  /**
   * Replaces the value of a key by one that depends on it: `update('version', (n = 0) => n + 1)`.
   * `undefined` deletes the key. As in a transaction, `change` is run again if the key has changed
   * meanwhile. Later calls wait for it.
   */
  update<T = unknown>(
    key: IfUntyped<KeysOf<S>>,
    change: (value: T | undefined) => T | undefined,
    options?: ExpiryOptions,
  ): Promise<void>;
  update<K extends Key<S>>(
    key: K,
    change: (value: Read<ValueOf<S, K>> | undefined) => Written<ValueOf<S, K>> | undefined,
    options?: ExpiryOptions,
  ): Promise<void>;
  async update<T>(key: never, change: (value: T | undefined) => T | undefined, options?: ExpiryOptions): Promise<void> {
    this.internals.transactions.checkOutside('update');
    const ttl = checkTtl('update', checkOptions('update', options, ['ttl']).ttl);
    checkFunction('update', 'change', change);
    this.#checkKey(key);
    this.internals.ranges.invalidate([key]);
    const apply = async (tx: Transaction) => {
      const value = change(await tx.get<T>(key));
      if (value === undefined) tx.delete(key);
      else tx.set(key, value, { ttl });
    };
    // Not undoable, so it shares no transaction with the updates of rows.
    const updated = this.internals.updates.add(async (tx) => tx.sequence(key, () => apply(tx)), false);
    await this.internals.pending.add(updated);
  }

  /**
   * Iterates over the entries of a range in key order. It visits the keys that exist when the loop
   * begins, except those that are deleted before the loop reaches them. So it ends even if the loop
   * adds entries. It may still visit a key that another member deletes meanwhile. Entries are read
   * in pages of up to 256 keys, so a value may be as old as the first of its page.
   */
  entries<T = unknown>(
    this: IfUntyped<KeysOf<S>, unknown>,
    range?: Range,
  ): AsyncGenerator<[key: string, value: T], undefined, undefined>;
  entries<Prefix extends string = ''>(
    range?: Range & { prefix?: Prefix | undefined },
  ): AsyncGenerator<[key: string, value: ValueUnder<S, Prefix>], undefined, undefined>;
  entries<T>(range?: Range): AsyncGenerator<[key: string, value: T], undefined, undefined> {
    return this.internals.ranges.read(checkRange('entries', range), { values: true }, (key, bytes) => [
      key,
      fromBytes<T>(bytes as ValueBytes, this.internals.files),
    ]);
  }

  /** Returns the entries of a range as an array in key order. Later writes wait for it. */
  toArray<T = unknown>(this: IfUntyped<KeysOf<S>, unknown>, range?: Range): Promise<[key: string, value: T][]>;
  toArray<Prefix extends string = ''>(
    range?: Range & { prefix?: Prefix | undefined },
  ): Promise<[key: string, value: ValueUnder<S, Prefix>][]>;
  async toArray<T>(range?: Range): Promise<[key: string, value: T][]> {
    const checked = checkRange('toArray', range);
    const entries: [key: string, value: T][] = [];
    const { ranges, scheduler, files } = this.internals;
    const add = (key: string, bytes: ValueBytes | undefined) =>
      entries.push([key, fromBytes<T>(bytes as ValueBytes, files)]);
    await scheduler.read(async () => {
      for await (const _ of ranges.read(checked, { values: true, bulk: true }, add, (page) => scheduler.callNow(page)));
    });
    return entries;
  }

  /** Iterates over the keys of a range in order, as `entries` does. */
  keys(range?: Range): AsyncGenerator<string, undefined, undefined> {
    return this.internals.ranges.read(checkRange('keys', range), { values: false }, (key) => key);
  }

  /** Iterates over the keys of a range that have more than one value, as `entries` does. */
  conflicts(range?: Range): AsyncGenerator<string, undefined, undefined> {
    return this.internals.ranges.read(checkRange('conflicts', range), { values: false, conflicts: true }, (key) => key);
  }

  async #writeMany<T>(items: Iterable<T>, options: ExpiringBatchOptions, encodeItem: EncodeItem<T>): Promise<void> {
    const { limits, pending, writer } = this.internals;
    const splitter = new KeySplitter(limits, options.ttl, encodeItem);
    await pending.add(writeBatch(items, splitter, writer.batchTarget(false), options));
  }

  #checkKey(key: string): string {
    return checkKey(key, this.internals.limits);
  }
}
