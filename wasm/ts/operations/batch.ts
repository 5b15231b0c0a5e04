/**
 * Batch writes: all items are checked first, then split into transactions, which are sent without
 * blocking the thread for long.
 */

import { checkFunction, checkOptions, checkSignal } from '../check.js';
import { Packer } from '../codec/packed-values.js';
import type { Writes } from '../engine/host.js';
import type { Limits } from '../gossipstore.js';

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

/**
 * How long a batch may block the thread, in milliseconds, before it yields to input and rendering:
 * half a frame at 60 Hz.
 */
const TIME_SLICE_MS = 8;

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

/**
 * Checks the item at `index`, appends its encoded value (or a deletion) to `values`, and returns
 * its key.
 */
export type EncodeItem<T> = (item: T, index: number, values: Packer) => string;

/**
 * Writes all items, in order. Resolves when all are durable. If an item is invalid, its error is
 * thrown before anything is written. If a transaction fails, the following ones are not started.
 * @param transact sends one transaction to the engine and resolves when it is durable
 */
export async function writeBatch<T>(
  items: Iterable<T>,
  encodeItem: EncodeItem<T>,
  limits: Limits,
  transact: (writes: Writes) => Promise<unknown>,
  { signal, onProgress }: BatchOptions,
): Promise<void> {
  const slice = new TimeSlice();
  signal?.throwIfAborted();
  const splitter = new BatchSplitter(limits);
  for (const item of items) {
    splitter.add(item, encodeItem);
    if (splitter.isLong && splitter.count % ITEMS_PER_CLOCK_CHECK === 0 && slice.isExpired()) {
      await slice.yield();
      signal?.throwIfAborted();
    }
  }

  // Every item is valid. Nothing was written before this point.
  const inFlight: { readonly count: number; readonly durable: Promise<unknown> }[] = [];
  let done = 0;
  const awaitOldest = async () => {
    const oldest = inFlight.shift();
    if (!oldest) return;
    await oldest.durable;
    done += oldest.count;
    onProgress?.(done, splitter.count);
  };
  const { isLong } = splitter;
  try {
    for (const transaction of splitter.finish()) {
      if (inFlight.length === TRANSACTIONS_IN_FLIGHT_MAX) await awaitOldest();
      if (isLong && slice.isExpired()) await slice.yield();
      signal?.throwIfAborted();
      const durable = transact(transaction);
      // The promise is awaited later, by `awaitOldest`. Without this handler an earlier rejection
      // would be reported as unhandled.
      durable.catch(() => {});
      inFlight.push({ count: transaction.keys.length, durable });
    }
    while (inFlight.length > 0) await awaitOldest();
  } finally {
    await Promise.allSettled(inFlight.map(({ durable }) => durable));
  }
}

/**
 * Splits writes, in order, into as few transactions as possible that fit into gossip. A write that
 * is too long for that gets a transaction of its own.
 */
export class BatchSplitter {
  readonly #limits: Limits;
  readonly #values = new Packer(TRANSACTION_BYTES_MAX);
  #keys: string[] = [];
  #bytes = 0;
  #transactions: Writes[] = [];
  /** The number of writes so far. */
  count = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /**
   * Whether the writes need more transactions than may be in flight. Other batches never yield, so
   * their writes are sent before the call returns.
   */
  get isLong(): boolean {
    return this.#transactions.length >= TRANSACTIONS_IN_FLIGHT_MAX;
  }

  add<T>(item: T, encodeItem: EncodeItem<T>): void {
    const key = encodeItem(item, this.count, this.#values);
    this.count += 1;
    // Estimates the key's bytes of UTF-8 by its UTF-16 length. That is exact for ASCII, and the
    // reserve of `TRANSACTION_BYTES_MAX` covers most other keys.
    const size = key.length + this.#values.lastLength + WRITE_OVERHEAD_BYTES;
    const isFull = this.#bytes + size > TRANSACTION_BYTES_MAX || this.#keys.length === this.#limits.transactionWrites;
    if (this.#keys.length > 0 && isFull) this.#endTransaction(1);
    this.#keys.push(key);
    this.#bytes += size;
  }

  /** Returns the transactions. */
  finish(): Writes[] {
    if (this.#keys.length > 0) this.#endTransaction(0);
    const transactions = this.#transactions;
    this.#transactions = [];
    return transactions;
  }

  /** Ends a transaction. The last `keepCount` values belong to the next one. */
  #endTransaction(keepCount: number): void {
    this.#transactions.push({ keys: this.#keys, values: this.#values.take(keepCount) });
    this.#keys = [];
    this.#bytes = 0;
  }
}

/** Measures how long a batch has blocked the thread. */
class TimeSlice {
  #startedAt = performance.now();

  isExpired(): boolean {
    return performance.now() - this.#startedAt > TIME_SLICE_MS;
  }

  /** Yields to the page's other tasks. */
  async yield(): Promise<void> {
    const { scheduler } = globalThis as { scheduler?: { yield?: () => Promise<void> } };
    await (scheduler?.yield?.() ?? new Promise((resolve) => setTimeout(resolve, 0)));
    this.#startedAt = performance.now();
  }
}
