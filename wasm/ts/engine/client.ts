/**
 * Calls the engine for a store. The engine's failures become errors whose stacks lead to the
 * caller.
 */
import { toError, toFailure } from './failure.js';
import type { Calls, Reply, Request, StoreHost } from './host.js';

export class Client {
  readonly #host: Pick<StoreHost, 'call'>;
  /** The last reply to a write, and the promise that the writers of that turn have got for it. */
  #lastReply: Promise<number> | undefined;
  #written: Promise<void> = Promise.resolve();

  constructor(host: Pick<StoreHost, 'call'>) {
    this.#host = host;
  }

  /** Returns the reply to a request. */
  async call<R extends Request>(request: R): Promise<Reply<R>> {
    try {
      return await this.#host.call(request);
    } catch (error) {
      throw toError(toFailure(error));
    }
  }

  /**
   * Commits one transaction. `reply` resolves with a revision that includes it, and `written`
   * resolves at the same time, for the application. Writes that are made in one turn share both,
   * because thousands of promises take longer than the writes.
   */
  write(request: Calls['transact']['request']): { reply: Promise<number>; written: Promise<void> } {
    const reply = this.#host.call({ call: 'transact', ...request });
    if (reply !== this.#lastReply) {
      this.#lastReply = reply;
      this.#written = reply.then(ignore, rethrow);
    }
    return { reply, written: this.#written };
  }
}

function ignore(): void {}

function rethrow(error: unknown): never {
  throw toError(toFailure(error));
}
