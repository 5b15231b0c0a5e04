/**
 * Batches: many writes in one call are split into transactions. They are validated as a whole,
 * report progress and can be aborted.
 */
import type { GossipStore } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { targetsOf } from '../ts/hosts/requests/operation.js';
import { KeySplitter } from '../ts/writes/batch.js';
import { collect, failure, open } from './store.js';

const LIMITS = { keyBytes: 1_024, transactionWrites: 65_536, presenceBytes: 4_096 };

interface Write {
  readonly key: string;
  readonly value: Uint8Array | null;
}

function writes(count: number, valueBytes: number): Write[] {
  return Array.from({ length: count }, (_, n) => ({ key: String(n), value: new Uint8Array(valueBytes).fill(n) }));
}

function split(items: readonly Write[], limits: typeof LIMITS): Write[][] {
  const splitter = new KeySplitter<Write>(limits, undefined, ({ key, value }, _, values) => {
    if (value) values.append(value, value.length);
    else values.delete();
    return key;
  });
  for (const item of items) splitter.add(item);
  return splitter.finish().map(([[operation]]) => {
    if (!operation || !('puts' in operation)) throw new Error('the values are not packed');
    const keys = targetsOf(operation);
    const values = operation.puts;
    let end = 0;
    expect(values.lengths.length).toBe(keys.length);
    const writes = keys.map((key, i) => {
      const length = values.lengths[i] as number;
      const start = end;
      end += Math.max(0, length);
      return { key, value: length < 0 ? null : values.bytes.slice(start, end) };
    });
    expect(values.bytes.length).toBe(end);
    return writes;
  });
}

describe('splitting into transactions', () => {
  it.each([
    ['nothing', writes(0, 0), []],
    ['one write', writes(1, 10), [1]],
    ['writes that fit one transaction', writes(100, 100), [100]],
    ['writes of 1 KiB', writes(100, 1_024), [38, 38, 24]],
    ['writes longer than a transaction, each alone', writes(3, 100_000), [1, 1, 1]],
    ['deletions among values', [...writes(3, 20), { key: 'gone', value: null }, ...writes(1, 20)], [5]],
    ['a long one between short ones', [...writes(2, 10), ...writes(1, 100_000), ...writes(2, 10)], [2, 1, 2]],
  ])('%s', (_, items, expected) => {
    const transactions = split(items, LIMITS);
    expect(transactions.map((writes) => writes.length)).toEqual(expected);
    expect(transactions.flat()).toEqual(items);
  });

  it('respects the limit of writes per transaction', () => {
    const transactions = split(writes(10, 0), { ...LIMITS, transactionWrites: 4 });
    expect(transactions.map((writes) => writes.length)).toEqual([4, 4, 2]);
  });
});

it('writes and deletes thousands of entries from any iterable, where the last of equal keys wins', async () => {
  const store = await open();
  function* entries(): Generator<[string, number]> {
    for (let n = 0; n < 5_000; n++) yield [`k${n}`, n];
    yield ['k0', -1];
  }
  await store.setMany(entries());
  expect(store.size).toBe(5_000);
  expect(await store.getMany(['k0', 'k4999', 'k5000'])).toEqual([-1, 4_999, undefined]);
  await store.setMany(new Map([['k1', -2]]));
  expect(await store.get('k1')).toBe(-2);

  await store.deleteMany(keysUpTo(4_999));
  expect(await collect(store.entries())).toEqual([['k4999', 4_999]]);
  await store.setMany([]);
  await store.deleteMany(new Set());
});

function keysUpTo(count: number): Set<string> {
  return new Set(Array.from({ length: count }, (_, n) => `k${n}`));
}

it('stores nothing if any entry is invalid', async () => {
  const store = await open();
  const entries: [string, unknown][] = Array.from({ length: 3_000 }, (_, n) => [`k${n}`, n]);
  await failure('InvalidKey', () => store.setMany([...entries, ['', 1]]));
  await failure('ValueNotStorable', () => store.setMany([...entries, ['k', () => {}]]));
  expect(store.size).toBe(0);
});

it('reports progress until all writes are done', async () => {
  const store = await open();
  const progress: [number, number][] = [];
  const entries = Array.from({ length: 200 }, (_, n): [string, string] => [`k${n}`, 'x'.repeat(1_000)]);
  await store.setMany(entries, { onProgress: (done, total) => progress.push([done, total]) });
  expect(progress.length).toBeGreaterThan(3);
  expect(progress.at(-1)).toEqual([200, 200]);
  expect(progress.every(([done, total], i) => total === 200 && done > (progress[i - 1]?.[0] ?? 0))).toBe(true);
});

it('stops after the current transaction when the signal aborts, and keeps finished ones', async () => {
  const store = await open();
  const controller = new AbortController();
  const reason = new Error('enough');
  const entries = Array.from({ length: 2_000 }, (_, n): [string, string] => [`k${n}`, 'x'.repeat(1_000)]);
  const onProgress = () => controller.abort(reason);
  await expect(store.setMany(entries, { signal: controller.signal, onProgress })).rejects.toBe(reason);
  expect(store.size).toBeGreaterThan(0);
  expect(store.size).toBeLessThan(2_000);

  const before = store.size;
  await expect(store.deleteMany(['k0'], { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  expect(store.size).toBe(before);
});

it('does not block the page', async () => {
  const store = await open();
  let ticks = 0;
  let running = true;
  const count = () => {
    ticks++;
    if (running) setTimeout(count);
  };
  setTimeout(count);
  await store.setMany(Array.from({ length: 30_000 }, (_, n) => [`k${n}`, n]));
  running = false;
  expect(ticks).toBeGreaterThan(2);
});

it.each<[string, (store: GossipStore) => unknown, RegExp]>([
  ['setMany(null)', (store) => store.setMany(null as never), /setMany: expected entries.*not null/],
  ['setMany of a string', (store) => store.setMany('ab' as never), /expected entries.*not of type string/],
  [
    'setMany of an object',
    (store) => store.setMany({ milk: 1 } as never),
    /expected entries.*not an object of the class Object/,
  ],
  ['setMany([null])', (store) => store.setMany([null] as never), /entry 0 is null.*key and a value/],
  ['setMany with a string for an entry', (store) => store.setMany(['ab'] as never), /entry 0 is of type string/],
  ['setMany with an entry of one', (store) => store.setMany([['a']] as never), /entry 0 is an array of 1/],
  ['getMany(5)', (store) => store.getMany(5 as never), /getMany: expected keys.*not of type number/],
  ['getMany of a string', (store) => store.getMany('ab'), /getMany: expected keys.*not of type string/],
  ['getMany()', (store) => store.getMany(undefined as never), /not undefined/],
  ['deleteMany of a string', (store) => store.deleteMany('milk'), /deleteMany: expected keys.*not of type string/],
  ['deleteMany(null)', (store) => store.deleteMany(null as never), /not null/],
])('rejects %s with a clear message and changes nothing', async (_, call, message) => {
  const store = await open();
  await store.setMany(Array.from('milk', (key) => [key, key]));
  const error = await failure('InvalidOptions', () => call(store as unknown as GossipStore));
  expect(error.message).toMatch(message);
  expect(store.size).toBe(4);
});

it('validates its options', async () => {
  const store = await open();
  await failure('InvalidOptions', () => store.setMany([], { onProgress: 'yes' as unknown as () => void }));
  await failure('InvalidOptions', () => store.deleteMany([], { sginal: 1 } as object));
});
