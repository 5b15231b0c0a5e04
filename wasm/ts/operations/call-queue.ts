/**
 * Keeps the calls of a store in order around those that take several steps. An update reads before
 * it writes and may be repeated, so later calls wait until it is committed.
 */
import type { Reply, Request, StoreHost } from '../engine/host.js';
import type { Transaction, Transactions } from './transaction.js';

/**
 * How many updates in a row share one transaction. Each transaction waits for the disk, and a
 * longer one is more likely to be repeated.
 */
const UPDATES_MAX = 256;

interface Update {
  readonly key: string;
  readonly change: (value: unknown) => unknown;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** A call, or a group of updates. If a call returns a promise, the later ones wait for it. */
type Step = (() => unknown) | Update[];

export class CallQueue {
  readonly #host: StoreHost;
  readonly #transactions: Transactions<unknown>;
  /** The steps that wait. `undefined` while none is in progress. */
  #queue: Step[] | undefined;

  /** @param transactions calls the host directly, past this queue */
  constructor(host: StoreHost, transactions: Transactions<unknown>) {
    this.#host = host;
    this.#transactions = transactions;
  }

  /** Passes a request to the host, after all earlier updates. */
  call<R extends Request>(request: R): Promise<Reply<R>> {
    const queue = this.#queue;
    if (!queue) return this.#host.call(request);
    return new Promise((resolve) => queue.push(() => resolve(this.#host.call(request))));
  }

  /** Replaces the value of a key by the result of `change`. Resolves when that is durable. */
  update(key: string, change: Update['change']): Promise<void> {
    return new Promise((resolve, reject) => {
      const update = { key, change, resolve, reject };
      const last = this.#queue?.at(-1);
      if (Array.isArray(last) && last.length < UPDATES_MAX) last.push(update);
      else this.#add([update]);
    });
  }

  /**
   * Runs an operation after all earlier calls and before all later ones. It calls the host itself,
   * and reports errors by rejecting.
   */
  exclusive<T>(operation: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => this.#add(() => operation().then(resolve, reject)));
  }

  #add(step: Step): void {
    if (this.#queue) this.#queue.push(step);
    else void this.#drain(step);
  }

  async #drain(first: Step): Promise<void> {
    const queue: Step[] = [first];
    this.#queue = queue;
    while (queue.length > 0) {
      for (const next of queue.splice(0)) {
        const running = Array.isArray(next) ? this.#commit(next) : next();
        if (running instanceof Promise) await running;
      }
    }
    this.#queue = undefined;
  }

  async #commit(updates: readonly Update[]): Promise<void> {
    try {
      const errors = await this.#transactions.run((tx) => applyAll(tx, updates));
      for (const [update, error] of errors) update.reject(error);
      for (const update of updates) update.resolve();
    } catch (error) {
      for (const update of updates) update.reject(error);
    }
  }
}

/** Applies updates in order. Returns the errors of those that have thrown, which write nothing. */
async function applyAll(tx: Transaction, updates: readonly Update[]): Promise<Map<Update, unknown>> {
  const keys = [...new Set(updates.map(({ key }) => key))];
  const stored = new Map(await Promise.all(keys.map(async (key) => [key, await tx.get(key)] as const)));
  const errors = new Map<Update, unknown>();
  for (const update of updates) {
    const { key, change } = update;
    // Each function gets a copy of its own, which it may modify.
    const before = stored.has(key) ? stored.get(key) : await tx.get(key);
    stored.delete(key);
    try {
      const value = change(before);
      if (value === undefined) tx.delete(key);
      else tx.set(key, value);
    } catch (error) {
      errors.set(update, error);
    }
  }
  return errors;
}
