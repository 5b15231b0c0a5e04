import { describe, expect, it } from 'vitest';
import { LRUCache, type LRUCacheOptions } from '../ts/lru-cache.js';

/** SIEVE as in the paper: a list with the oldest entry first, searched from start to end. */
class SieveModel {
  list: { key: number; visited: boolean }[] = [];
  #hand: { key: number; visited: boolean } | undefined;
  readonly #max: number;

  constructor(max: number) {
    this.#max = max;
  }

  use(key: number): boolean {
    const entry = this.list.find((other) => other.key === key);
    if (entry) entry.visited = true;
    return entry !== undefined;
  }

  set(key: number): number | undefined {
    if (this.use(key)) return undefined;
    const evicted = this.list.length === this.#max ? this.#evict() : undefined;
    this.list.push({ key, visited: false });
    return evicted;
  }

  delete(key: number): void {
    const i = this.list.findIndex((other) => other.key === key);
    if (i < 0) return;
    if (this.#hand === this.list[i]) this.#hand = this.list[i + 1];
    this.list.splice(i, 1);
  }

  #evict(): number {
    let i = this.#hand ? this.list.indexOf(this.#hand) : 0;
    for (; this.list[i]?.visited; i = (i + 1) % this.list.length)
      (this.list[i] as { visited: boolean }).visited = false;
    const { key } = this.list[i] as { key: number };
    this.#hand = this.list[i + 1];
    this.list.splice(i, 1);
    return key;
  }
}

/** A linear congruential generator, so that each run is the same. */
function seeded(seed: number): (below: number) => number {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return (state >>> 8) % below;
  };
}

describe("policy: 'sieve'", () => {
  const limits: [string, (max: number) => LRUCacheOptions<string>][] = [
    ['entries', (max) => ({ maxItems: max })],
    ['bytes', (max) => ({ maxMemoryBytes: 10 * max, sizeCalculator: () => 10 })],
  ];
  it.each(limits)('evicts the same entries as the algorithm of the paper, limited by %s', (_, limit) => {
    for (let seed = 1; seed <= 50; seed++) {
      const random = seeded(seed);
      const max = 1 + random(8);
      const evicted: number[] = [];
      const cache = new LRUCache<number, string>({
        ...limit(max),
        policy: 'sieve',
        onEvict: (_, key) => evicted.push(key),
      });
      const model = new SieveModel(max);
      const expected: number[] = [];
      for (let step = 0; step < 300; step++) {
        const key = random(12);
        const choice = random(10);
        if (choice < 4) {
          expect(cache.get(key) !== undefined).toBe(model.use(key));
        } else if (choice < 9) {
          cache.set(key, 'value');
          const other = model.set(key);
          if (other !== undefined) expected.push(other);
        } else {
          cache.delete(key);
          model.delete(key);
        }
        expect(evicted).toEqual(expected);
        expect([...cache.keys()]).toEqual(model.list.map((entry) => entry.key).reverse());
      }
    }
  });

  it('keeps entries that were used again while many others are used once', () => {
    const kept = (policy: 'lru' | 'sieve') => {
      const cache = new LRUCache<string, number>({ maxItems: 100, policy });
      const frequent = Array.from({ length: 50 }, (_, n) => `often ${n}`);
      for (const key of frequent) cache.set(key, 1);
      for (const key of frequent) cache.get(key);
      for (let n = 0; n < 10_000; n++) cache.set(`once ${n}`, n);
      return frequent.filter((key) => cache.has(key)).length;
    };
    expect(kept('lru')).toBe(0);
    expect(kept('sieve')).toBe(50);
  });

  it('holds the limit on bytes when an old entry grows, and keeps that entry', () => {
    const cache = new LRUCache<string, string>({ maxMemoryBytes: 100, policy: 'sieve' });
    for (const key of ['a', 'b', 'c', 'd']) cache.set(key, 'x'.repeat(10));
    cache.set('a', 'x'.repeat(35));
    expect([...cache.keys()]).toEqual(['d', 'a']);
    expect(cache.memoryUsage).toBe(90);
    cache.set('a', 'x'.repeat(50));
    expect([...cache.keys()]).toEqual(['a']);
  });

  it('refuses other policies', () => {
    expect(() => new LRUCache({ maxItems: 1, policy: 'fifo' as 'lru' })).toThrow("policy must be 'lru' or 'sieve'");
  });
});
