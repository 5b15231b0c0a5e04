import { covers, shortestPrefixes } from '../requests/prefixes.js';

/**
 * The prefixes under which a store needs the values of changes. The engine reports other changes
 * without values, because a first sync may change 100,000 keys that nobody is watching.
 */
export class WatchedPrefixes {
  readonly #watch: (prefixes: readonly string[]) => void;
  /** How often each prefix is needed. */
  readonly #counts = new Map<string, number>();
  /** The prefixes that were last passed to `watch`. */
  #watched: readonly string[] = [];

  /** @param watch requests the values of changes under these prefixes, and of no others */
  constructor(watch: (prefixes: readonly string[]) => void) {
    this.#watch = watch;
  }

  /** Adds a prefix, until the returned function is called. */
  add(prefix: string): () => void {
    this.#addCount(prefix, 1);
    let isRemoved = false;
    return () => {
      if (isRemoved) return;
      isRemoved = true;
      this.#addCount(prefix, -1);
    };
  }

  #addCount(prefix: string, delta: 1 | -1): void {
    const count = (this.#counts.get(prefix) ?? 0) + delta;
    if (count === 0) this.#counts.delete(prefix);
    else this.#counts.set(prefix, count);
    const isUnchanged =
      count === 0 ? !this.#watched.includes(prefix) : this.#watched.some((other) => covers(other, prefix));
    if (isUnchanged) return;
    this.#watched = shortestPrefixes(this.#counts.keys());
    this.#watch(this.#watched);
  }
}
