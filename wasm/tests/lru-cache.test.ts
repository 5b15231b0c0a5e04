/**
 * The LRU cache: golden vectors, random operations compared with a simple model, and edge cases
 * such as invalid options, callbacks that throw or use the cache, and changes during iteration.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, vi } from 'vitest';
import { DEFAULT_MAX_MEMORY_BYTES, type EvictionReason, LRUCache, type LRUCacheOptions } from '../ts/lru-cache.js';
import { type Limits, LruModel, type Operation, type Outcome, type Sized } from './lru-model.js';
import { type Case, printVectors, randomOperation, VECTORS_URL, vectors } from './lru-vectors.js';
import { seeds, withSeed } from './random.js';

// These tests compute a lot, and the machine may be busy.
vi.setConfig({ testTimeout: 60_000 });

/** The cache under test, with the same interface as the model. */
class Subject {
  readonly cache: LRUCache<string, Sized>;
  #evicted: Outcome['evicted'] = [];

  constructor(limits: Limits) {
    this.cache = new LRUCache<string, Sized>({
      ...limits,
      sizeCalculator: (value) => value.size,
      onEvict: (value, key, reason) => this.#evicted.push([value.id, key, reason]),
    });
  }

  apply(operation: Operation): Outcome {
    this.#evicted = [];
    const returns = this.#perform(operation);
    const content = [...this.cache].map(([key, value]): [string, string] => [key, value.id]);
    expect(this.cache.size).toBe(content.length);
    expect(this.cache.isEmpty()).toBe(content.length === 0);
    const bytes = this.cache.memoryUsage;
    return { ...(returns === undefined ? {} : { returns }), evicted: this.#evicted, content, bytes };
  }

  #perform(operation: Operation): Outcome['returns'] {
    switch (operation.op) {
      case 'set':
        expect(this.cache.set(operation.key, { id: operation.value, size: operation.size })).toBe(this.cache);
        return undefined;
      case 'get':
        return this.cache.get(operation.key)?.id ?? null;
      case 'peek':
        return this.cache.peek(operation.key)?.id ?? null;
      case 'has':
        return this.cache.has(operation.key);
      case 'delete':
        return this.cache.delete(operation.key);
      case 'clear':
        this.cache.clear();
        return undefined;
      case 'mutate': {
        const value = this.cache.peek(operation.key);
        if (value !== undefined) value.size = operation.size;
        return undefined;
      }
    }
  }
}

describe('golden vectors', () => {
  if (process.env.GOSSIPSTORE_WRITE_VECTORS) writeFileSync(VECTORS_URL, printVectors(vectors()));
  const file = readFileSync(VECTORS_URL, 'utf8');

  it('match the model', () => {
    expect(file).toBe(printVectors(vectors()));
  });

  for (const { name, steps, ...limits } of JSON.parse(file) as Case[]) {
    it(name, () => {
      const subject = new Subject(limits);
      for (const [index, { returns, evicted, content, bytes, ...operation }] of steps.entries()) {
        const expected = { ...(returns === undefined ? {} : { returns }), evicted, content, bytes };
        expect(subject.apply(operation), `step ${index}: ${JSON.stringify(operation)}`).toEqual(expected);
      }
    });
  }
});

describe('random operations against the model', () => {
  for (const limits of [
    { maxItems: 1 },
    { maxItems: 40 },
    { maxMemoryBytes: 200 },
    { maxItems: 30, maxMemoryBytes: 400 },
  ]) {
    it(JSON.stringify(limits), () => {
      for (const seed of seeds(5)) {
        withSeed(seed, (random) => {
          const subject = new Subject(limits);
          const model = new LruModel(limits);
          for (let serial = 0; serial < 1_000; serial++) {
            const operation = randomOperation(random, 60, 40, serial);
            expect(subject.apply(operation), `operation ${serial}`).toEqual(model.apply(operation));
          }
        });
      }
    });
  }

  it('callbacks that use the cache leave it consistent and within its limits', () => {
    for (const seed of seeds(5)) {
      withSeed(seed, (random) => {
        let depth = 0;
        const limits = { maxItems: 12, maxMemoryBytes: 200 };
        const stored = new Map<string, Sized>();
        const cache: LRUCache<string, Sized> = new LRUCache<string, Sized>({
          ...limits,
          sizeCalculator: (value) => value.size,
          onEvict: (value, key) => {
            checkInvariants(cache, limits);
            if (stored.get(key) === value) stored.delete(key);
            if (depth === 3) return;
            depth++;
            for (let calls = Math.floor(random() * 4); calls > 0; calls--) step();
            depth--;
          },
        });
        const step = () => {
          const operation = randomOperation(random, 30, 60, 0);
          if (operation.op === 'set') {
            const value = { id: operation.value, size: operation.size };
            stored.set(operation.key, value);
            cache.set(operation.key, value);
          } else if (operation.op === 'delete') {
            stored.delete(operation.key);
            cache.delete(operation.key);
          } else if (operation.op === 'clear') {
            stored.clear();
            cache.clear();
          } else if (operation.op === 'get') {
            cache.get(operation.key);
          }
        };
        for (let i = 0; i < 1_000; i++) {
          step();
          checkInvariants(cache, limits);
        }
        // Every cached value is the one set last under its key, and no evicted value is still in
        // the cache.
        for (const [key, value] of cache) expect(stored.get(key)).toBe(value);
      });
    }
  });
});

/**
 * Checks that the parts of the cache agree with each other. Works only if the sizes of values have
 * not changed since they were set.
 */
function checkInvariants(cache: LRUCache<string, Sized>, { maxItems, maxMemoryBytes }: Required<Limits>): void {
  const entries = [...cache];
  expect(entries.length).toBe(cache.size);
  expect(new Set(entries.map(([key]) => key)).size).toBe(entries.length);
  for (const [key, value] of entries) expect(cache.peek(key)).toBe(value);
  expect(entries.reduce((sum, [, value]) => sum + value.size, 0)).toBe(cache.memoryUsage);
  expect(cache.size).toBeLessThanOrEqual(maxItems);
  expect(cache.memoryUsage).toBeLessThanOrEqual(maxMemoryBytes);
}

describe('options', () => {
  it('the example of the README works', () => {
    const cache = new LRUCache<string, unknown>({ maxItems: 100, maxMemoryBytes: 10 * 1024 * 1024 });
    cache.set('key1', { name: 'John', age: 30 });
    expect(cache.get('key1')).toEqual({ name: 'John', age: 30 });
    expect(cache.has('key1')).toBe(true);
    expect(cache.memoryUsage).toBeGreaterThan(0);
    cache.delete('key1');
    cache.clear();
    expect(cache.isEmpty()).toBe(true);
    expect(cache.memoryUsage).toBe(0);
  });

  it('has a default limit if no limit is given', () => {
    const cache = new LRUCache<number, Uint8Array>();
    expect(cache.maxMemoryBytes).toBe(DEFAULT_MAX_MEMORY_BYTES);
    expect(cache.maxItems).toBe(Number.POSITIVE_INFINITY);
    const mebibytes = DEFAULT_MAX_MEMORY_BYTES / 2 ** 20;
    for (let i = 0; i < mebibytes + 3; i++) cache.set(i, new Uint8Array(2 ** 20));
    expect(cache.size).toBe(mebibytes);
    expect(cache.memoryUsage).toBe(DEFAULT_MAX_MEMORY_BYTES);
  });

  it.each([0, -1, Number.NaN, Number.NEGATIVE_INFINITY, 1.5, 0.5, '100', null, {}, 10n])(
    'rejects maxItems %s',
    (limit) => {
      expect(() => new LRUCache({ maxItems: limit as number })).toThrow(RangeError);
    },
  );

  it.each([0, -1, Number.NaN, Number.NEGATIVE_INFINITY, 0.5, '1MB', null])('rejects maxMemoryBytes %s', (limit) => {
    expect(() => new LRUCache({ maxItems: 1, maxMemoryBytes: limit as number })).toThrow(RangeError);
  });

  it('rounds a fractional byte limit down', () => {
    expect(new LRUCache({ maxMemoryBytes: 0.1 * 1024 * 1024 }).maxMemoryBytes).toBe(104_857);
  });

  it('accepts Infinity for one of the limits, but not for both', () => {
    expect(new LRUCache({ maxItems: Number.POSITIVE_INFINITY, maxMemoryBytes: 10 }).maxMemoryBytes).toBe(10);
    expect(() => new LRUCache({ maxItems: Number.POSITIVE_INFINITY })).toThrow(/finite/);
  });

  it.each([
    [{ max: 2 }, 'maxItems'],
    [{ maxItems: 2, ttl: 1_000 }, 'do not expire'],
    [{ maxAge: 1_000 }, 'do not expire'],
    [{ maxSize: 2 }, 'maxMemoryBytes'],
    [{ maxMemory: 2 }, 'maxMemoryBytes'],
    [{ sizeCalculation: () => 1 }, 'sizeCalculator'],
    [{ dispose: () => {} }, 'onEvict'],
    [{ maxitems: 2 }, 'maxItems, maxMemoryBytes, sizeCalculator, policy, onEvict'],
    [{ constructor: 2 }, 'maxItems, maxMemoryBytes, sizeCalculator, policy, onEvict'],
    [100, '{ maxItems: 100 }'],
    [null, '{ maxItems: 100 }'],
  ])('rejects %j and names the right option', (options, named) => {
    const createCache = () => new LRUCache(options as LRUCacheOptions<unknown>);
    expect(createCache).toThrow(RangeError);
    expect(createCache).toThrow(named);
  });

  it('the type of the options needs the type of keys only for onEvict', () => {
    const limits: LRUCacheOptions<number> = { maxItems: 1 };
    const evicted: string[] = [];
    const reporting: LRUCacheOptions<number, string> = { ...limits, onEvict: (_value, key) => evicted.push(key) };
    new LRUCache<string, number>(reporting).set('a', 1).set('b', 2);
    expect(evicted).toEqual(['a']);
    expect(new LRUCache<string, number>(limits).set('a', 1).size).toBe(1);
  });

  it('rejects callbacks that are not functions', () => {
    expect(() => new LRUCache({ sizeCalculator: 5 as never })).toThrow(RangeError);
    expect(() => new LRUCache({ onEvict: {} as never })).toThrow(RangeError);
  });
});

describe('entries', () => {
  it('accepts any key that a Map accepts, and undefined as a value', () => {
    const cache = new LRUCache<unknown, unknown>({ maxItems: 10 });
    const object = {};
    cache.set(Number.NaN, 1).set(undefined, 2).set(object, undefined).set('NaN', 3);
    expect([cache.get(Number.NaN), cache.get(undefined), cache.get('NaN')]).toEqual([1, 2, 3]);
    expect([cache.has(object), cache.get(object), cache.has({})]).toEqual([true, undefined, false]);
  });

  it('releases removed entries, so that they can be garbage collected', async () => {
    const cache = new LRUCache<object, object>({ maxItems: 2 });
    const refs: WeakRef<object>[] = [];
    const fill = () => {
      const entry = { key: {}, value: {} };
      refs.push(new WeakRef(entry.key), new WeakRef(entry.value));
      cache.set(entry.key, entry.value);
      return entry.key;
    };
    fill();
    fill();
    fill();
    cache.delete(fill());
    // An object stays alive until the end of the job in which a weak reference to it was created or
    // read.
    await new Promise((resolve) => setImmediate(resolve));
    setFlagsFromString('--expose_gc');
    runInNewContext('gc')();
    const alive = refs.map((ref) => ref.deref() !== undefined);
    expect(alive).toEqual([false, false, false, false, true, true, false, false]);
    expect(cache.size).toBe(1);
  });

  it('grows from a few slots to exactly its limit', () => {
    const cache = new LRUCache<number, number>({ maxItems: 1_000 });
    for (let i = 0; i < 2_500; i++) cache.set(i, i);
    expect(cache.size).toBe(1_000);
    expect([...cache.keys()]).toEqual(Array.from({ length: 1_000 }, (_, i) => 2_499 - i));
  });
});

describe('iteration', () => {
  const filled = () => {
    const cache = new LRUCache<string, number>({ maxItems: 5 });
    for (const [key, value] of Object.entries({ a: 1, b: 2, c: 3, d: 4 })) cache.set(key, value);
    return cache;
  };

  it('goes from the newest to the oldest entry in every form', () => {
    const cache = filled();
    const pairs = [
      ['d', 4],
      ['c', 3],
      ['b', 2],
      ['a', 1],
    ];
    expect([...cache]).toEqual(pairs);
    expect([...cache.entries()]).toEqual(pairs);
    expect([...cache.keys()]).toEqual(['d', 'c', 'b', 'a']);
    expect([...cache.values()]).toEqual([4, 3, 2, 1]);
    const visited: unknown[] = [];
    const self = {};
    cache.forEach(function (this: unknown, value, key, passedCache) {
      visited.push([key, value, passedCache === cache, this === self]);
    }, self);
    expect(visited).toEqual(pairs.map(([key, value]) => [key, value, true, true]));
  });

  it('continues correctly when the cache changes during it', () => {
    const cache = filled();
    const seen: [string, number][] = [];
    for (const [key, value] of cache) {
      seen.push([key, value]);
      if (key === 'd') {
        cache.delete('c');
        cache.get('a');
        cache.set('b', 20);
        cache.set('e', 5);
      }
    }
    expect(seen).toEqual([
      ['d', 4],
      ['b', 20],
      ['a', 1],
    ]);
    for (const key of cache.keys()) cache.get(key);
    for (const key of cache.keys()) cache.delete(key);
    expect(cache.isEmpty()).toBe(true);
  });
});

describe('onEvict', () => {
  it('is not called for entries that the caller replaces, deletes or clears', () => {
    const calls: unknown[] = [];
    const cache = new LRUCache<string, number>({ maxItems: 2, onEvict: (...call) => calls.push(call) });
    cache.set('a', 1).set('a', 2).set('b', 3);
    cache.delete('a');
    cache.clear();
    expect(calls).toEqual([]);
  });

  it('may store the evicted value again', () => {
    const cache: LRUCache<string, number> = new LRUCache<string, number>({
      maxItems: 2,
      onEvict: (value, key) => {
        if (key === 'keep') cache.set(key, value);
      },
    });
    cache.set('keep', 0).set('a', 1).set('b', 2).set('c', 3);
    expect([...cache.keys()]).toEqual(['c', 'keep']);
  });

  it('may throw without damaging the cache, and the other evictions are still reported', () => {
    const reported: [string, EvictionReason][] = [];
    const cache = new LRUCache<string, number>({
      maxItems: 4,
      maxMemoryBytes: 100,
      sizeCalculator: (value) => value,
      onEvict: (_value, key, reason) => {
        reported.push([key, reason]);
        throw new Error(`evicting ${key}`);
      },
    });
    cache.set('a', 20).set('b', 20).set('c', 20).set('d', 20);
    expect(() => cache.set('e', 60)).toThrow('evicting a');
    expect(reported).toEqual([
      ['a', 'max-items'],
      ['b', 'max-memory'],
    ]);
    expect([...cache]).toEqual([
      ['e', 60],
      ['d', 20],
      ['c', 20],
    ]);
    expect(cache.memoryUsage).toBe(100);
  });
});

describe('sizeCalculator', () => {
  it.each([-1, 1.5, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 60, '5', undefined])(
    'that returns %s is rejected, and nothing changes',
    (size) => {
      let bad = false;
      const cache = new LRUCache<string, number>({
        maxMemoryBytes: 100,
        sizeCalculator: () => (bad ? (size as number) : 10),
      });
      cache.set('a', 1);
      bad = true;
      expect(() => cache.set('a', 2)).toThrow(RangeError);
      expect(() => cache.set('b', 2)).toThrow(/whole number/);
      expect([...cache]).toEqual([['a', 1]]);
      expect(cache.memoryUsage).toBe(10);
    },
  );

  it('may use the cache', () => {
    const cache: LRUCache<string, number> = new LRUCache<string, number>({
      maxItems: 2,
      sizeCalculator: (value) => {
        if (value === 1) cache.set('a', 2).set('b', 3).set('c', 4);
        return value;
      },
    });
    cache.set('a', 1);
    expect([...cache]).toEqual([
      ['a', 1],
      ['c', 4],
    ]);
    expect(cache.memoryUsage).toBe(5);
  });

  it('is also used if only the number of entries is limited', () => {
    const cache = new LRUCache<string, number>({ maxItems: 2, sizeCalculator: (value) => value });
    cache.set('a', Number.MAX_SAFE_INTEGER - 1).set('b', 1);
    expect(cache.memoryUsage).toBe(Number.MAX_SAFE_INTEGER);
  });
});
