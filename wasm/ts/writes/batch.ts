/**
 * Batch writes: all items are checked first, then split into transactions, which are sent without
 * blocking the thread for long.
 */

import { checkFlag, checkFunction, checkOptions, checkSignal, checkTtl } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import { TimeSlice } from '../basics/platform/time-slice.js';
import { Packer } from '../data/codec/packed-values.js';
import { snapshot } from '../data/codec/snapshot.js';
import type { Limits } from '../gossipstore.js';
import { type Put, puts } from '../hosts/requests/operation.js';
import { newStep, type Undoable } from './history.js';
import type { BatchTarget, Write } from './writer.js';

/**
 * The highest size of a batch's transactions. Gossip sends a transaction of up to 48 KiB to every
 * peer at once; a longer one is only announced, and each peer fetches it in a session. The
 * difference leaves room for the transaction's own header.
 */
const TRANSACTION_BYTES_MAX = 40 * 1024;

/**
 * The estimated size of a write beside its key and value: its dot, its time and the dots that it
 * removes. It suits keys with one or two siblings. If a transaction turns out too long for gossip,
 * it still arrives whole, by a session.
 */
const WRITE_OVERHEAD_BYTES = 48;

/**
 * How many transactions of a batch may wait to become durable at the same time: enough for the
 * storage to flush several of them together.
 */
const TRANSACTIONS_IN_FLIGHT_MAX = 8;

/**
 * How many items are encoded between two readings of the clock, because reading it takes as long as
 * encoding an item.
 */
const ITEMS_PER_CLOCK_CHECK = 16;

/** How many characters of an id or a key an error shows. */
const ID_SHOWN_MAX = 100;

export interface BatchOptions {
  /**
   * Aborting it stops the batch between two transactions. Transactions that were already written
   * stay.
   */
  signal?: AbortSignal | undefined;
  /**
   * Called when more writes have become durable, with their number and the number of all writes.
   */
  onProgress?: ((done: number, total: number) => void) | undefined;
}

export function checkBatch(method: string, options: BatchOptions | undefined): BatchOptions {
  const { signal, onProgress } = checkOptions(method, options, ['signal', 'onProgress']);
  if (onProgress !== undefined) checkFunction(method, 'onProgress', onProgress);
  return { signal: checkSignal(method, signal), onProgress };
}

export interface RowBatchOptions extends BatchOptions {
  /**
   * Whether the batch is a step of `undo`. Default: true. Turn it off for writes that the person
   * has not made, such as seeds, and to save the memory for an import's undo records.
   */
  undoable?: boolean | undefined;
}

export function checkRowBatch(method: string, options: RowBatchOptions | undefined): BatchOptions & { step: Undoable } {
  const { undoable = true, ...rest } = checkOptions(method, options, ['signal', 'onProgress', 'undoable']);
  return { ...checkBatch(method, rest), step: checkFlag(method, 'undoable', undoable) && newStep() };
}

export interface ExpiringBatchOptions extends BatchOptions {
  /** After how many milliseconds each of the values or rows expires. */
  ttl?: number | undefined;
}

export function checkExpiringBatch(method: string, options: ExpiringBatchOptions | undefined): ExpiringBatchOptions {
  const { ttl, ...rest } = checkOptions(method, options, ['signal', 'onProgress', 'ttl']);
  return { ...checkBatch(method, rest), ttl: checkTtl(method, ttl) };
}

/**
 * Checks the item at `index`, appends its encoded value (or a deletion) to `values`, and returns
 * its key. For a file it returns a put instead, which gets a transaction of its own.
 */
export type EncodeItem<T> = (item: T, index: number, values: Packer) => string | Put;

type EncodeRow<T> = (item: T) => { readonly write: Write; readonly size: number };

/** Checks and encodes items, and splits them into transactions. */
export interface Splitter<T> {
  /** The number of items so far. */
  readonly count: number;
  /** The number of transactions that are full. */
  readonly fullCount: number;
  add(item: T): void;
  /** Returns the id or the key of an item, for errors. The item may be invalid. */
  idOf(item: T): unknown;
  /** Returns the transactions, each with the number of its items. */
  finish(): [transaction: Write[], count: number][];
}

/**
 * Writes all items, in order and as they are at the call. Resolves when all are durable. If an item
 * is invalid, its error is thrown before anything is written. If a transaction fails, the following
 * ones are not started.
 */
export async function writeBatch<T>(
  items: Iterable<T>,
  splitter: Splitter<T>,
  target: BatchTarget,
  options: BatchOptions,
): Promise<void> {
  const slice = new TimeSlice();
  const mustYield = () => splitter.count % ITEMS_PER_CLOCK_CHECK === 0 && slice.isExpired();
  const isLong = () => splitter.fullCount >= TRANSACTIONS_IN_FLIGHT_MAX;
  options.signal?.throwIfAborted();
  // Items are encoded at once until the batch is long and the time slice is used up. The rest are
  // encoded later, so they are copied now: the caller may change them after the call.
  const rest: T[] = [];
  const take = (item: T, isDeferred = false) => {
    const index = splitter.count + (isDeferred ? rest.length : 0);
    try {
      if (isDeferred) rest.push(snapshot(item));
      else splitter.add(item);
    } catch (error) {
      throw namingItem(error, index, splitter.idOf(item));
    }
  };
  for (const item of items) take(item, rest.length > 0 || (isLong() && mustYield()));
  // A short batch is sent before this function returns, so it keeps its place among the calls. A
  // long one pauses between transactions, so `exclusive` has to hold later calls back.
  if (!isLong()) return sendAll(splitter, (transaction) => target.send(transaction), options);
  return target.exclusive(async (send) => {
    for (rest.reverse(); rest.length > 0; take(rest.pop() as T)) {
      if (!mustYield()) continue;
      await slice.yield();
      options.signal?.throwIfAborted();
    }
    await sendAll(splitter, send, options, slice);
  });
}

/** Returns an error whose message also says which item of a batch has caused it. */
export function namingItem(error: unknown, index: number, id: unknown): unknown {
  if (!(error instanceof GossipStoreError)) return error;
  const item = typeof id === 'string' ? `, ${JSON.stringify(id.slice(0, ID_SHOWN_MAX))}` : '';
  const { code, message, cause, isVisible } = error;
  return new GossipStoreError(code, `${message} (at index ${index}${item})`, {
    ...(cause !== undefined && { cause }),
    isVisible,
  });
}

/** Without `slice`, up to `TRANSACTIONS_IN_FLIGHT_MAX` transactions are sent before it returns. */
async function sendAll(
  splitter: Splitter<never>,
  send: BatchTarget['send'],
  { signal, onProgress }: BatchOptions,
  slice?: TimeSlice,
): Promise<void> {
  const inFlight: { readonly count: number; readonly durable: Promise<unknown> }[] = [];
  let done = 0;
  const awaitOldest = async () => {
    const oldest = inFlight.shift();
    if (!oldest) return;
    await oldest.durable;
    done += oldest.count;
    onProgress?.(done, splitter.count);
  };
  try {
    for (const [transaction, count] of splitter.finish()) {
      if (inFlight.length === TRANSACTIONS_IN_FLIGHT_MAX) await awaitOldest();
      if (slice?.isExpired()) await slice.yield();
      signal?.throwIfAborted();
      const durable = send(transaction);
      // The promise is awaited later, by `awaitOldest`. Without this handler an earlier rejection
      // would be reported as unhandled.
      durable.catch(() => {});
      inFlight.push({ count, durable });
    }
    while (inFlight.length > 0) await awaitOldest();
  } finally {
    await Promise.allSettled(inFlight.map(({ durable }) => durable));
  }
}

/**
 * Splits items, which `encode` turns into writes of a known size, into lists that fit into gossip.
 */
export class ListSplitter<T> implements Splitter<T> {
  readonly #encode: EncodeRow<T>;
  readonly idOf: (item: T) => unknown;
  readonly #ids: unknown[] = [];
  readonly #lists: Write[][] = [];
  #bytes = Number.POSITIVE_INFINITY;
  count = 0;

  constructor(encode: EncodeRow<T>, idOf: (item: T) => unknown) {
    this.#encode = encode;
    this.idOf = idOf;
  }

  get fullCount(): number {
    return this.#lists.length - 1;
  }

  add(item: T): void {
    const { write, size } = this.#encode(item);
    this.count = this.#ids.push(this.idOf(item));
    this.#bytes += size + WRITE_OVERHEAD_BYTES;
    if (this.#bytes > TRANSACTION_BYTES_MAX) {
      this.#lists.push([]);
      this.#bytes = size + WRITE_OVERHEAD_BYTES;
    }
    this.#lists.at(-1)?.push(write);
  }

  finish(): [Write[], number][] {
    return this.#lists.map((list) => [list, list.length]);
  }

  /** As `namingItem`, for a write that the engine has refused. */
  namingWrite(error: unknown, write: Write | undefined): unknown {
    const index = this.#lists.flat().indexOf(write as Write);
    return namingItem(error, index, this.#ids[index]);
  }
}

/**
 * Splits writes, in order, into as few transactions as possible that fit into gossip. A write that
 * is too long for that gets a transaction of its own.
 */
export class KeySplitter<T> implements Splitter<T> {
  readonly #limits: Limits;
  readonly #ttl: number | undefined;
  readonly #encodeItem: EncodeItem<T>;
  readonly #values = new Packer(TRANSACTION_BYTES_MAX);
  #keys: string[] = [];
  #bytes = 0;
  readonly #transactions: [Write[], number][] = [];
  count = 0;

  constructor(limits: Limits, ttl: number | undefined, encodeItem: EncodeItem<T>) {
    this.#ttl = ttl;
    this.#limits = limits;
    this.#encodeItem = encodeItem;
  }

  get fullCount(): number {
    return this.#transactions.length;
  }

  idOf(item: T): unknown {
    return Array.isArray(item) ? item[0] : item;
  }

  add(item: T): void {
    const key = this.#encodeItem(item, this.count, this.#values);
    this.count += 1;
    if (typeof key !== 'string') {
      if (this.#keys.length > 0) this.#endTransaction(0);
      this.#transactions.push([[key], 1]);
      return;
    }
    // Estimates the key's bytes of UTF-8 by its UTF-16 length. That is exact for ASCII, and the
    // reserve of `TRANSACTION_BYTES_MAX` covers most other keys.
    const size = key.length + this.#values.lastLength + WRITE_OVERHEAD_BYTES;
    const isFull = this.#bytes + size > TRANSACTION_BYTES_MAX || this.#keys.length === this.#limits.transactionWrites;
    if (this.#keys.length > 0 && isFull) this.#endTransaction(1);
    this.#keys.push(key);
    this.#bytes += size;
  }

  finish(): [Write[], number][] {
    if (this.#keys.length > 0) this.#endTransaction(0);
    return this.#transactions.splice(0);
  }

  /** Ends a transaction. The last `keepCount` values belong to the next one. */
  #endTransaction(keepCount: number): void {
    this.#transactions.push([[puts(this.#keys, this.#values.take(keepCount), this.#ttl)], this.#keys.length]);
    this.#keys = [];
    this.#bytes = 0;
  }
}
