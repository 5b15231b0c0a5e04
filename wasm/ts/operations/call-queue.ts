/**
 * Keeps the calls of a store in their order around those that take several steps: updates by a
 * function, undo, long batches and reads of rows.
 */
import { Barrier } from '../engine/barrier.js';
import { rethrow } from '../engine/failure.js';
import type { Reply, Request, StoreHost } from '../engine/host.js';

export class CallQueue {
  readonly #host: StoreHost;
  readonly #barrier = new Barrier();
  /** The reads in progress that take several steps. Later writes wait for them. */
  readonly #reads = new Set<Promise<unknown>>();
  /** How many calls were made. It tells whether one came between two others. */
  count = 0;

  constructor(host: StoreHost) {
    this.#host = host;
  }

  /** Whether earlier calls wait, or are deciding what to write. */
  get isBusy(): boolean {
    return !this.#barrier.isOpen;
  }

  /** Passes a request to the host at once, for a step that has its turn or needs none. */
  async callNow<R extends Request>(request: R): Promise<Reply<R>> {
    try {
      return await this.#host.call(request);
    } catch (error) {
      rethrow(error);
    }
  }

  /** Passes a request to the host after all earlier calls. */
  call<R extends Request>(request: R): Promise<Reply<R>> {
    this.count += 1;
    return this.#barrier.pass(() => this.callNow(request));
  }

  /** Runs a read after all earlier calls, and before all later writes. */
  read<T>(read: () => Promise<T>): Promise<T> {
    this.count += 1;
    return this.#barrier.pass(() => {
      const result = read();
      const onSettled = () => this.#reads.delete(result);
      this.#reads.add(result);
      result.then(onSettled, onSettled);
      return result;
    });
  }

  /** Calls `send` after all earlier calls. It passes a write to the host before it returns. */
  write<T>(send: () => Promise<T>): Promise<T> {
    this.count += 1;
    return this.#barrier.pass(() => {
      if (this.#reads.size === 0) return send();
      const read = Promise.allSettled(this.#reads);
      const sent = read.then(send);
      this.#barrier.closeUntil(read);
      return sent;
    });
  }

  /** Runs an operation after all earlier calls and before all later ones. It uses `callNow`. */
  exclusive<T>(operation: () => Promise<T>): Promise<T> {
    return this.write(
      () =>
        new Promise((resolve, reject) => {
          // Closed first, because the operation may call the application, and that the store.
          let open = () => {};
          this.#barrier.closeUntil(new Promise<void>((onDone) => (open = onDone)));
          operation().then(resolve, reject).finally(open);
        }),
    );
  }
}
