/** The calls that wait until a store is loaded. */
import { kindOf, mayWrite, type Request, ruleOf, scopeOf } from '../requests/host.js';
import { ScopeQueue } from '../requests/scope-queue.js';
import type { Preview } from './preview.js';

/** With more waiting writes, comparing each read with them would take longer than the load. */
const OVERTAKEN_WRITES_MAX = 100;

export class LoadQueue {
  /** Steps that run after a successful load, before the calls. */
  readonly hooks: (() => void)[] = [];
  readonly #calls: (() => void)[] = [];
  /** Those that may write. A read must not overtake one that concerns it. */
  readonly #writes = new ScopeQueue();

  /** Executes a request now if that is possible, answers it from the preview, or queues it. */
  call(request: Request, preview: Preview | undefined, execute: () => Promise<unknown>): Promise<unknown> {
    if (this.#mayOvertake(request)) {
      const page = (request.call === 'scan' || request.call === 'query') && preview?.find(request);
      if (page) return Promise.resolve(page);
      if (ruleOf(request).needsNoLoad?.(request)) return execute();
    }
    if (mayWrite(request)) this.#writes.add(scopeOf(request));
    return new Promise((resolve) => this.#calls.push(() => resolve(execute())));
  }

  drained(): Promise<void> {
    return new Promise((resolve) => this.#calls.push(resolve));
  }

  /** Executes the calls, because the store is loaded or loading has failed. */
  drain(): void {
    for (const execute of this.#calls) execute();
  }

  #mayOvertake(request: Request): boolean {
    if (kindOf(request) !== 'read') return true;
    return this.#writes.size <= OVERTAKEN_WRITES_MAX && !this.#writes.before(scopeOf(request));
  }
}
