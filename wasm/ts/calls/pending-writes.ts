/** The calls of one opening that write after they have returned. */
import { unlessAborted } from '../basics/abort.js';
import type { StatusTracker } from '../hosts/requests/status-tracker.js';

export class PendingWrites {
  readonly #status: StatusTracker;
  readonly #ended: AbortSignal;
  /** Operations that end by themselves. `close` waits for them. */
  readonly #operations = new Set<Promise<unknown>>();
  /** The application's transactions. Their callbacks may take for ever. */
  readonly #transactions = new Set<Promise<unknown>>();
  readonly #deferred: (() => void)[] = [];

  /** @param ended aborts when the store ends */
  constructor(status: StatusTracker, ended: AbortSignal) {
    this.#status = status;
    this.#ended = ended;
  }

  /** Counts an operation until it settles: for the status, and for calls that wait for it. */
  add<T>(operation: Promise<T>): Promise<T> {
    this.#status.track(operation);
    return keepUntilSettled(this.#operations, operation);
  }

  addTransaction<T>(transaction: Promise<T>): Promise<T> {
    // After the end it cannot commit any more, so nothing waits for it.
    keepUntilSettled(this.#transactions, unlessAborted(transaction, this.#ended)).catch(() => {});
    return transaction;
  }

  /** Calls `write` at the end of this turn, or in `flush`. It must not reject. */
  defer(write: () => Promise<unknown> | undefined): void {
    void this.add(new Promise((resolve) => this.#deferred.push(() => resolve(write()))));
    queueMicrotask(() => this.flush());
  }

  flush(): void {
    for (const write of this.#deferred.splice(0)) write();
  }

  /** Waits for the operations, but not for transactions. `undefined` if there are none. */
  operationsSettled(): Promise<unknown> | undefined {
    return this.#operations.size > 0 ? Promise.allSettled(this.#operations) : undefined;
  }

  /** Waits until all earlier calls have written, or `signal` aborts. `undefined` if they have. */
  allSettled(signal?: AbortSignal): Promise<unknown> | undefined {
    const all = [...this.#operations, ...this.#transactions];
    if (all.length === 0 || signal?.aborted) return undefined;
    return new Promise((resolve) => {
      signal?.addEventListener('abort', resolve, { once: true });
      void Promise.allSettled(all)
        .then(resolve)
        .then(() => signal?.removeEventListener('abort', resolve));
    });
  }
}

async function keepUntilSettled<T>(set: Set<Promise<unknown>>, promise: Promise<T>): Promise<T> {
  set.add(promise);
  try {
    return await promise;
  } finally {
    set.delete(promise);
  }
}
