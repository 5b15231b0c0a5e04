import { covers, shortestPrefixes } from '../hosts/requests/prefixes.js';

/** With more prefixes, all plain keys are watched. Each new one would send the whole list again. */
const PREFIXES_MAX = 64;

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
    const isBackToFew = this.#counts.size === PREFIXES_MAX / 2 && this.#watched.includes('') && !this.#counts.has('');
    const isUnchanged =
      count === 0
        ? !this.#watched.includes(prefix) && !isBackToFew
        : this.#watched.some((other) => covers(other, prefix));
    if (isUnchanged) return;
    const needed = shortestPrefixes(this.#counts.keys());
    const isTooMany = needed.filter((other) => covers('', other)).length > PREFIXES_MAX;
    this.#watched = isTooMany ? shortestPrefixes(['', ...needed]) : needed;
    this.#watch(this.#watched);
  }
}
