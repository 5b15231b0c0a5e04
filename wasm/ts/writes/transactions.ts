import { invalidOptions } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import { pendingCopies, trackCopy } from '../rows/copies.js';
import { Transaction, type TransactionStore } from './transaction.js';
import type { Access } from './writer.js';

/**
 * Waits for all earlier calls. Resolves with an access, and holds later calls back until `done`.
 */
type Exclusive = (done: Promise<void>) => Promise<Access>;

/**
 * How often a callback is run before its transaction fails. Tabs that all increment a number under
 * one key need a few runs each.
 */
const ATTEMPTS_MAX = 100;

/**
 * From this run on a callback waits before it is run again, for a random time of up to 1, 2, 4 … 64
 * ms: retry with exponential backoff. Without it, a callback that is slower than those of other
 * tabs might never succeed.
 */
const ATTEMPTS_BEFORE_BACKOFF = 4;
const BACKOFF_MAX_MS = 64;

/**
 * How long a repeated callback may delay the next repeated one, in milliseconds. The limit prevents
 * a deadlock if one of them waits for the other.
 */
const TURN_TIMEOUT_MS = 100;

/**
 * Runs the transactions of a store with optimistic concurrency control: nothing is locked while a
 * callback runs. At the commit the engine checks in one step that the keys that were read are
 * unchanged, and writes. If one has changed, the callback is run again.
 */
export class Transactions {
  readonly #store: TransactionStore;
  readonly #access: Access;
  readonly #exclusive: Exclusive | undefined;
  /** Whether a callback is running and has not reached its first `await`. */
  #isInCallback = false;
  /** Resolves when the last callback in the queue of repeated ones has had its turn. */
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(store: TransactionStore, access: Access, exclusive?: Exclusive) {
    this.#store = store;
    this.#access = access;
    this.#exclusive = exclusive;
  }

  /**
   * Runs a callback until its transaction is committed. A callback that returns synchronously keeps
   * its place among the calls, so a later read sees its writes.
   */
  async run<T>(callback: (tx: Transaction) => T | PromiseLike<T>): Promise<T> {
    let release = () => {};
    const exclusive = () => this.#exclusive?.(new Promise((resolve) => (release = resolve)));
    try {
      return await trackCopy((notice) => this.#repeat(callback, exclusive, notice));
    } finally {
      release();
    }
  }

  get isInCallback(): boolean {
    return this.#isInCallback;
  }

  /** Throws if a callback is running, because a write beside it is most likely a mistake. */
  checkOutside(method: string): void {
    if (!this.#isInCallback) return;
    throw invalidOptions(method, 'this write would not be part of the running transaction; write through `tx`');
  }

  async #repeat<T>(
    callback: (tx: Transaction) => T | PromiseLike<T>,
    exclusive: () => Promise<Access> | undefined,
    noticeCopy: (fields: unknown) => void,
  ): Promise<T> {
    const copies = pendingCopies();
    let acquired: Promise<Access> | undefined;
    const read: Access['read'] = async (request) => {
      // An `update` may read its row while a synchronous callback is still running. The read waits
      // for one microtask, so that the callback has returned and `acquired` is set.
      if (request.call === 'query') await undefined;
      return (acquired ? await acquired : this.#access).read(request);
    };
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const endTurn = attempt === 1 || acquired ? undefined : await this.#waitForTurn(attempt);
      const tx = new Transaction(this.#store, read, copies);
      let outcome: { result: T } | { error: unknown };
      try {
        const pending = this.#call(callback, tx);
        // `noticeCopy` makes a later delete of a copied row wait for this transaction. With an
        // `async` callback that could deadlock: its read of that row would wait for the delete.
        if (!isPromiseLike(pending)) for (const row of tx.givenRows) noticeCopy(row);
        // A synchronous callback must keep its place among the calls. If its updates still wait for
        // reads, it cannot commit yet, so later calls are held back until `run` ends.
        if (!isPromiseLike(pending) && tx.hasSteps) acquired ??= exclusive();
        outcome = { result: isPromiseLike(pending) ? await pending : pending };
        if (tx.hasSteps) await tx.finishSteps();
      } catch (error) {
        outcome = { error };
      }
      // A failed callback commits no writes. Its reads are still checked: if they were
      // inconsistent, that may be why it failed, and it is run again.
      const request = tx.end('result' in outcome);
      const committed = request && (acquired ? await acquired : this.#access).commit(request);
      // The engine has the commit, so the reads of the next callback see its writes.
      endTurn?.();
      try {
        await committed;
      } catch (error) {
        if (isConflict(error)) continue;
        // If the callback itself has failed, its own error is the better explanation and is thrown
        // below.
        if ('result' in outcome) throw error;
      }
      if ('result' in outcome) return outcome.result;
      throw outcome.error;
    }
    const reason = `the callback was run ${ATTEMPTS_MAX} times, and each time a key that it had read was changed before it ended`;
    const remedy =
      'use `increment` for counting, do slow work before the transaction, and inside the callback write through `tx` and not through the store';
    throw new GossipStoreError('TransactionConflict', `the transaction wrote nothing: ${reason}; ${remedy}`);
  }

  #call<T>(callback: (tx: Transaction) => T, tx: Transaction): T {
    const wasInCallback = this.#isInCallback;
    this.#isInCallback = true;
    try {
      return callback(tx);
    } finally {
      this.#isInCallback = wasInCallback;
    }
  }

  /**
   * Waits for the repeated callbacks that were queued earlier, for at most `TURN_TIMEOUT_MS` each.
   * Returns a function that ends this turn.
   */
  async #waitForTurn(attempt: number): Promise<() => void> {
    if (attempt > ATTEMPTS_BEFORE_BACKOFF) {
      const delayMax = Math.min(2 ** (attempt - ATTEMPTS_BEFORE_BACKOFF - 1), BACKOFF_MAX_MS);
      await new Promise((resolve) => setTimeout(resolve, Math.random() * delayMax));
    }
    const before = this.#lastTurn;
    let end = () => {};
    this.#lastTurn = new Promise((resolve) => {
      end = resolve;
    });
    await before;
    const timer = setTimeout(end, TURN_TIMEOUT_MS);
    return () => {
      clearTimeout(timer);
      end();
    };
  }
}

function isConflict(error: unknown): boolean {
  return error instanceof GossipStoreError && error.code === 'TransactionConflict';
}

function isPromiseLike<T>(value: T | PromiseLike<T>): value is PromiseLike<T> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === 'function';
}
