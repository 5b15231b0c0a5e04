/** The calls that wait until a store is loaded. */
import { kindOf, mayWrite, type Request, scopeOf } from '../requests/host.js';
import { overlap, type Scope } from '../requests/scope.js';
import type { Preview } from './preview.js';

/**
 * The highest number of keys that are read one by one while the store is still loading. For more
 * keys, waiting until everything is loaded is as fast.
 */
const KEYS_WHILE_LOADING_MAX = 16;

/** With more waiting writes, comparing each read with them would take longer than the load. */
const OVERTAKEN_WRITES_MAX = 100;

export class LoadQueue {
  /** Steps that run after a successful load, before the calls. */
  readonly hooks: (() => void)[] = [];
  readonly #calls: (() => void)[] = [];
  /** The scopes of those that may write. A read must not overtake one that concerns it. */
  readonly #writes: Scope[] = [];

  /** Executes a request now if that is possible, answers it from the preview, or queues it. */
  call(request: Request, preview: Preview | undefined, execute: () => Promise<unknown>): Promise<unknown> {
    if (request.call === 'watch') return execute();
    if (kindOf(request) === 'read' && this.#mayOvertake(request)) {
      if (request.call === 'has' || (request.call === 'get' && request.keys.length <= KEYS_WHILE_LOADING_MAX))
        return execute();
      const page = (request.call === 'scan' || request.call === 'query') && preview?.find(request);
      if (page) return Promise.resolve(page);
    }
    if (mayWrite(request)) this.#writes.push(scopeOf(request));
    return new Promise((resolve) => this.#calls.push(() => resolve(execute())));
  }

  drained(): Promise<void> {
    return new Promise((resolve) => this.#calls.push(resolve));
  }

  /** Executes the calls, because the store is loaded or loading has failed. */
  drain(): void {
    for (const execute of this.#calls) execute();
  }

  #mayOvertake(read: Request): boolean {
    const scope = scopeOf(read);
    return this.#writes.length <= OVERTAKEN_WRITES_MAX && !this.#writes.some((write) => overlap(write, scope));
  }
}
