/**
 * An LRU cache, limited by the number of entries and by bytes.
 *
 * It is independent of the rest of the package: no wasm, no network, no API of Node or browsers,
 * and usable as soon as it is constructed. A `Map` leads from each key to a slot, which is an
 * index into arrays. A ring has the slots in the order of use.
 *
 * The Rust implementation in `core/src/cache` behaves the same; `core/tests/vectors/lru.json` tests
 * both.
 */

import { checkLimits, checkOptionNames, quote } from './basics/lru/limits.js';
import { payloadSize } from './basics/lru/payload-size.js';
import { NONE, Ring } from './basics/lru/ring.js';

export { heapSize } from './basics/lru/heap-size.js';

/**
 * The limit on bytes if the options contain no limit: 64 MiB, in browsers and on servers. The limit
 * is in bytes because too much memory makes the browser kill a tab.
 */
export const DEFAULT_MAX_MEMORY_BYTES = 64 * 1024 * 1024;

/**
 * Why the cache evicted a value. `max-items`: there were more than `maxItems` entries.
 * `max-memory`: the entries took more than `maxMemoryBytes`. `too-large`: the value alone takes
 * more than that and was not stored.
 */
export type EvictionReason = 'max-items' | 'max-memory' | 'too-large';

/** The limits and callbacks of an `LRUCache`. */
export interface LRUCacheOptions<V, K = unknown> {
  /** The highest number of entries: an integer from 1, or `Infinity` for no limit. */
  maxItems?: number;
  /**
   * The highest total size of the values in bytes: from 1, or `Infinity` for no limit. If neither
   * limit is given, it is `DEFAULT_MAX_MEMORY_BYTES`, 64 MiB.
   */
  maxMemoryBytes?: number;
  /**
   * Returns the size of a value in bytes, an integer from 0. By default the size of its payload: 2
   * for each UTF-16 unit of a string, 8 for a number, 4 for a boolean, 0 for `null`, the UTF-8
   * bytes of the JSON text for a plain object or array, the bytes of a buffer or `Blob`. Keys do
   * not count.
   *
   * `heapSize` estimates the memory that a value takes instead. Neither sees into functions,
   * `#private` fields, promises, streams, bodies of responses, weak collections, and DOM nodes
   * other than canvases and images.
   */
  sizeCalculator?: (value: V) => number;
  /**
   * Which entries are evicted first. `'lru'`: the least recently used, the default. `'sieve'`: the
   * oldest that were not read since the cache last looked for one to evict. It keeps the entries
   * that are used often while many others are used only once, for example when all files of a
   * folder are read. Entries are then ordered by their age.
   *
   * Source: Zhang et al., *SIEVE is Simpler than LRU*, NSDI 2024.
   */
  policy?: 'lru' | 'sieve';
  /**
   * Called for each value that the cache evicts, but not for values that you replace, delete or
   * clear. The calls are made when the cache is within its limits again, oldest entry first, and
   * may use the cache. If one throws, the others are still made, and then `set` throws the first
   * error.
   */
  onEvict?: (value: V, key: K, reason: EvictionReason) => void;
}

/**
 * Up to this `maxItems`, all slots are allocated at once, which makes filling a third faster. That
 * takes at most 3 MB. Larger caches grow as they are filled.
 */
const PREALLOCATED_SLOTS_MAX = 128 * 1024;

const OPTION_NAMES: readonly (keyof LRUCacheOptions<unknown>)[] = [
  'maxItems',
  'maxMemoryBytes',
  'sizeCalculator',
  'policy',
  'onEvict',
];

/**
 * A map that evicts the least recently used entries when it exceeds its limits on entries or bytes.
 *
 * `set` and `get` count as a use; `has`, `peek` and iteration do not. Iteration goes from the
 * newest entry to the oldest.
 *
 * With a limit on bytes, the size of an entry is measured once, when it is set. So changing an
 * object that is in the cache never corrupts `memoryUsage`.
 */
export class LRUCache<K, V> {
  readonly #slots = new Map<K, number>();
  /** The order of use, or of age with the policy `'sieve'`. */
  #ring: Ring;
  readonly #keys: (K | undefined)[];
  readonly #values: (V | undefined)[];
  /** The bytes of each entry, if entries are measured. */
  readonly #sizes: number[] = [];
  /** Whether each entry was used since `'sieve'` last considered it for eviction. */
  readonly #visited: boolean[] = [];
  /** The slot that `'sieve'` considers next, or none for the oldest. */
  #hand = NONE;
  #bytes = 0;
  readonly #maxItems: number;
  readonly #maxBytes: number;
  readonly #sizeCalculator: ((value: V) => number) | undefined;
  readonly #onEvict: ((value: V, key: K, reason: EvictionReason) => void) | undefined;
  /** Whether entries are measured when they are set. Most of the time of `set` would go into it. */
  readonly #isMeasured: boolean;
  readonly #isSieve: boolean;

  /**
   * @throws RangeError if a limit is not a number, is below 1 or must be an integer and is not; if
   * both limits are `Infinity`; if `sizeCalculator` or `onEvict` is not a function; or if `policy`
   * or another option is unknown.
   */
  constructor(options: LRUCacheOptions<V, K> = {}) {
    checkOptionNames(options, OPTION_NAMES);
    const { maxItems, maxMemoryBytes, sizeCalculator, policy, onEvict } = options;
    checkLimits(maxItems, maxMemoryBytes);
    checkFunction('sizeCalculator', sizeCalculator);
    checkFunction('onEvict', onEvict);
    if (policy !== undefined && policy !== 'lru' && policy !== 'sieve') {
      throw new RangeError(`policy must be 'lru' or 'sieve', not ${quote(policy)}.`);
    }
    this.#isSieve = policy === 'sieve';
    this.#maxItems = maxItems ?? Number.POSITIVE_INFINITY;
    this.#maxBytes =
      maxMemoryBytes === undefined
        ? maxItems === undefined
          ? DEFAULT_MAX_MEMORY_BYTES
          : Number.POSITIVE_INFINITY
        : Math.floor(maxMemoryBytes);
    this.#sizeCalculator = sizeCalculator;
    this.#onEvict = onEvict;
    this.#isMeasured = this.#maxBytes !== Number.POSITIVE_INFINITY || sizeCalculator !== undefined;
    const capacity = this.#maxItems <= PREALLOCATED_SLOTS_MAX ? this.#maxItems : 1;
    this.#ring = new Ring(capacity);
    this.#keys = new Array(capacity);
    this.#values = new Array(capacity);
  }

  /** The number of entries. */
  get size(): number {
    return this.#slots.size;
  }

  /** The limit on entries; `Infinity` if there is none. */
  get maxItems(): number {
    return this.#maxItems;
  }

  /** The limit on bytes; `Infinity` if there is none. */
  get maxMemoryBytes(): number {
    return this.#maxBytes;
  }

  /**
   * The total size of the entries in bytes. Each counts as measured when it was set. With neither a
   * limit on bytes nor a `sizeCalculator`, all entries are measured now, which takes longer.
   */
  get memoryUsage(): number {
    if (this.#isMeasured) return this.#bytes;
    let bytes = 0;
    for (const slot of this.#slots.values()) bytes += payloadSize(this.#values[slot]);
    return bytes;
  }

  /** Returns whether there are no entries. */
  isEmpty(): boolean {
    return this.#slots.size === 0;
  }

  /** Returns the value under the key, or `undefined`. Counts as a use. */
  get(key: K): V | undefined {
    const slot = this.#slots.get(key);
    if (slot === undefined) return undefined;
    this.#touch(slot);
    return this.#values[slot];
  }

  /** Returns the value under the key, or `undefined`. Does not count as a use. */
  peek(key: K): V | undefined {
    const slot = this.#slots.get(key);
    return slot === undefined ? undefined : this.#values[slot];
  }

  /** Returns whether there is an entry under the key. Does not count as a use. */
  has(key: K): boolean {
    return this.#slots.has(key);
  }

  /**
   * Sets the value under the key as the newest entry, then evicts the oldest entries until both
   * limits hold, and no more than necessary. The limits apply to an update of a key, too.
   *
   * A value that alone takes more than `maxMemoryBytes` is not stored: `onEvict` gets it with the
   * reason `'too-large'`, an older value under the key is deleted because it is stale, and all
   * other entries stay.
   *
   * @throws RangeError if `sizeCalculator` does not return an integer from 0. An error that it
   * throws is passed on. In both cases nothing has changed.
   */
  set(key: K, value: V): this {
    // Measured before any change: measuring may run code of the caller, which may throw or use this
    // cache.
    const bytes = this.#isMeasured ? this.#measure(value) : 0;
    if (bytes > this.#maxBytes) {
      this.delete(key);
      this.#onEvict?.(value, key, 'too-large');
      return this;
    }
    let slot = this.#slots.get(key);
    let evicted: Evicted<K, V> | undefined;
    if (slot !== undefined) {
      this.#touch(slot);
    } else if (this.#ring.size < this.#maxItems) {
      slot = this.#add(key);
    } else {
      slot = this.#nextVictim(NONE);
      if (this.#onEvict !== undefined) evicted = [this.#eviction(slot, 'max-items')];
      this.#reuse(slot, key);
    }
    this.#values[slot] = value;
    if (this.#isMeasured) evicted = this.#chargeBytes(slot, bytes, evicted);
    if (evicted !== undefined) this.#notifyEvicted(evicted);
    return this;
  }

  /** Deletes the entry under the key. Returns whether there was one. */
  delete(key: K): boolean {
    const slot = this.#slots.get(key);
    if (slot === undefined) return false;
    this.#remove(slot);
    return true;
  }

  /** Deletes all entries. */
  clear(): void {
    this.#slots.clear();
    this.#ring = new Ring(1);
    for (const column of [this.#keys, this.#values, this.#sizes, this.#visited]) column.length = 0;
    this.#hand = NONE;
    this.#bytes = 0;
  }

  /**
   * Calls `callback` for each entry, newest first. It visits the entries that existed at the start,
   * in the order at the start, skips those that were deleted meanwhile, and passes current values.
   * So the cache may be changed during the iteration. For that, the keys are copied at the start.
   */
  forEach(callback: (value: V, key: K, cache: this) => void, thisArg?: unknown): void {
    for (const key of this.#orderedKeys()) {
      const slot = this.#slots.get(key);
      if (slot !== undefined) callback.call(thisArg, this.#values[slot] as V, key, this);
    }
  }

  /**
   * Iterates over the entries, newest first; see {@link forEach} for changes during the iteration.
   */
  *entries(): Generator<[K, V], undefined, undefined> {
    for (const key of this.#orderedKeys()) {
      const slot = this.#slots.get(key);
      if (slot !== undefined) yield [key, this.#values[slot] as V];
    }
  }

  /** Iterates over the keys, newest first; see {@link forEach} for changes during the iteration. */
  *keys(): Generator<K, undefined, undefined> {
    for (const key of this.#orderedKeys()) {
      if (this.#slots.has(key)) yield key;
    }
  }

  /**
   * Iterates over the values, newest first; see {@link forEach} for changes during the iteration.
   */
  *values(): Generator<V, undefined, undefined> {
    for (const key of this.#orderedKeys()) {
      const slot = this.#slots.get(key);
      if (slot !== undefined) yield this.#values[slot] as V;
    }
  }

  /** As {@link entries}. */
  [Symbol.iterator](): Generator<[K, V], undefined, undefined> {
    return this.entries();
  }

  get [Symbol.toStringTag](): string {
    return 'LRUCache';
  }

  #orderedKeys(): K[] {
    const keys: K[] = [];
    for (let slot = this.#ring.oldest; slot !== NONE; slot = this.#ring.after(slot)) keys.push(this.#keys[slot] as K);
    return keys.reverse();
  }

  #measure(value: V): number {
    if (this.#sizeCalculator === undefined) return payloadSize(value, this.#maxBytes);
    const bytes = this.#sizeCalculator(value);
    if (!Number.isSafeInteger(bytes) || bytes < 0) {
      throw new RangeError(
        `sizeCalculator must return a whole number from 0 up, for example with Math.ceil, not ${quote(bytes)}.`,
      );
    }
    return bytes;
  }

  /** Gives a new key a slot, as the newest entry. */
  #add(key: K): number {
    const slot = this.#ring.nextFree;
    // This step may throw, because a `Map` holds at most about 16.7 million entries. Nothing has
    // changed before it.
    this.#slots.set(key, slot);
    this.#ring.add();
    this.#keys[slot] = key;
    if (this.#isMeasured) this.#sizes[slot] = 0;
    if (this.#isSieve) this.#visited[slot] = false;
    return slot;
  }

  /** Gives the slot of an evicted entry to a new key. */
  #reuse(slot: number, key: K): void {
    this.#slots.delete(this.#keys[slot] as K);
    this.#slots.set(key, slot);
    this.#keys[slot] = key;
    this.#ring.makeNewest(slot);
  }

  /** Returns the slot to evict next, but never `pinned`. There must be another one. */
  #nextVictim(pinned: number): number {
    return this.#isSieve ? this.#advanceHand(pinned) : this.#ring.oldest;
  }

  #advanceHand(pinned: number): number {
    const ring = this.#ring;
    for (let slot = this.#hand; ; slot = ring.after(slot)) {
      if (slot === NONE) slot = ring.oldest;
      if (slot === pinned) continue;
      if (!this.#visited[slot]) {
        const next = ring.after(slot);
        this.#hand = next === pinned && next !== NONE ? ring.after(next) : next;
        return slot;
      }
      this.#visited[slot] = false;
    }
  }

  /**
   * Sets the size of an entry that was just set, and evicts others until the byte limit holds.
   * Returns the evictions to report, after the ones in `before`.
   */
  #chargeBytes(pinned: number, bytes: number, before: Evicted<K, V> | undefined): Evicted<K, V> | undefined {
    let evicted = before;
    this.#bytes -= this.#sizes[pinned] as number;
    // Compared as a difference, which is exact; the sum of two large sizes might not be. The entry
    // counts as 0 during the loop and fits alone, so the loop ends while there are others.
    while (bytes > this.#maxBytes - this.#bytes) {
      const slot = this.#nextVictim(pinned);
      if (this.#onEvict !== undefined) {
        evicted ??= [];
        evicted.push(this.#eviction(slot, 'max-memory'));
      }
      this.#remove(slot);
    }
    this.#sizes[pinned] = bytes;
    this.#bytes += bytes;
    return evicted;
  }

  #eviction(slot: number, reason: EvictionReason): Evicted<K, V>[number] {
    return { key: this.#keys[slot] as K, value: this.#values[slot] as V, reason };
  }

  /**
   * Calls `onEvict` for evicted entries. Must be the last step, because the callback may use the
   * cache or throw.
   */
  #notifyEvicted(evicted: Evicted<K, V>): void {
    let failure: { error: unknown } | undefined;
    for (const { value, key, reason } of evicted) {
      try {
        this.#onEvict?.(value, key, reason);
      } catch (error) {
        failure ??= { error };
      }
    }
    if (failure !== undefined) throw failure.error;
  }

  #remove(slot: number): void {
    this.#slots.delete(this.#keys[slot] as K);
    if (this.#isMeasured) this.#bytes -= this.#sizes[slot] as number;
    if (this.#hand === slot) this.#hand = this.#ring.after(slot);
    this.#ring.remove(slot);
    // So that both can be collected as garbage.
    this.#keys[slot] = undefined;
    this.#values[slot] = undefined;
  }

  #touch(slot: number): void {
    if (this.#isSieve) this.#visited[slot] = true;
    else this.#ring.makeNewest(slot);
  }
}

type Evicted<K, V> = { key: K; value: V; reason: EvictionReason }[];

function checkFunction(name: string, value: unknown): void {
  if (value !== undefined && typeof value !== 'function') {
    throw new RangeError(`${name} must be a function, not ${quote(value)}.`);
  }
}
