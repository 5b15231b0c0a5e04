import { mayWrite, type Request, scopeOf } from '../requests/host.js';
import { overlapsWith, type Scope } from '../requests/scope.js';

/**
 * The reads that wait for values from the storage or a peer. The engine repeats such a read when
 * the values arrive, so a later write of the same data must wait, or the read would see it.
 */
export class SlowReads {
  readonly #scopes = new Map<Promise<unknown>, Scope>();

  /** Tracks a read until its result settles, if later writes must wait for it. */
  add(request: Request, result: unknown): void {
    if (!(result instanceof Promise) || !blocksWrites(request)) return;
    this.#scopes.set(result, scopeOf(request));
    const onSettled = () => this.#scopes.delete(result);
    result.then(onSettled, onSettled);
  }

  /** Waits for the reads whose data a request may change. `undefined` if there are none. */
  before(request: Request): Promise<unknown> | undefined {
    if (this.#scopes.size === 0 || !mayWrite(request)) return undefined;
    const overlaps = overlapsWith(scopeOf(request));
    const results = [...this.#scopes].filter(([, scope]) => overlaps(scope)).map(([result]) => result);
    return results.length > 0 ? Promise.allSettled(results) : undefined;
  }
}

/**
 * Views and open documents show later writes anyway, so typing does not wait for them. An index can
 * take seconds to build, so only the scheduler holds writes back for it: those of its own opening.
 */
function blocksWrites(request: Request): boolean {
  if (request.call === 'query' && (request.columns.length > 0 || request.select === 'count')) return false;
  if (request.call === 'scan' || request.call === 'query') return request.isFirstPage === undefined;
  if (request.call === 'document') return request.known.length === 0;
  return request.call === 'get' || request.call === 'has' || request.call === 'siblings';
}
