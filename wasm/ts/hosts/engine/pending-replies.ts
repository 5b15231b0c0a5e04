import type { Failure } from '../../basics/errors.js';
import { keepAlive } from '../../basics/platform/keep-alive.js';
import { toFailure } from '../requests/failure.js';

/** The replies that the engine owes. They keep a process running, and fail if the engine stops. */
export class PendingReplies {
  readonly #rejects = new Set<(failure: Failure) => void>();

  /** Returns the reply. It rejects with a `Failure`. */
  add(reply: Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const release = keepAlive();
      const settleBy = (settle: (result: unknown) => void) => (result: unknown) => {
        this.#rejects.delete(fail);
        release();
        settle(result);
      };
      const fail = settleBy(reject);
      this.#rejects.add(fail);
      reply.then(settleBy(resolve), (error) => fail(toFailure(error)));
    });
  }

  rejectAll(failure: Failure): void {
    for (const reject of this.#rejects) reject(failure);
  }
}
