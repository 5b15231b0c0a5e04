import { overlapsWith, type Scope } from './scope.js';

interface Entry {
  readonly scope: Scope;
  readonly waiters: (() => void)[];
}

/** The unfinished requests that later ones must not overtake, if their scopes overlap. */
export class ScopeQueue {
  readonly #entries = new Set<Entry>();

  get size(): number {
    return this.#entries.size;
  }

  /** Adds a request, until the returned function is called. */
  add(scope: Scope): () => void {
    const entry: Entry = { scope, waiters: [] };
    this.#entries.add(entry);
    return () => {
      this.#entries.delete(entry);
      for (const proceed of entry.waiters) proceed();
    };
  }

  /** Waits for the present requests that overlap with a scope. `undefined` if there are none. */
  before(scope: Scope): Promise<unknown> | undefined {
    const overlaps = overlapsWith(scope);
    const earlier = [...this.#entries].filter((entry) => overlaps(entry.scope));
    if (earlier.length === 0) return undefined;
    return Promise.all(earlier.map(({ waiters }) => new Promise<void>((resolve) => waiters.push(resolve))));
  }
}
