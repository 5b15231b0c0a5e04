/**
 * Ranges, compared with a simple model: a sorted and filtered array. The keys are random and share
 * prefixes. The bounds are random too: some are keys, some are between keys, and some contradict
 * each other. Both directions and several pages are tested.
 */
import type { GossipStore, Range } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { seededRandom, seeds } from './random.js';
import { collect, conflict, failure, open } from './store.js';

/** Compares by code points. This is the order of the UTF-8 bytes, but not of the UTF-16 units. */
function byCodePoints(one: string, other: string): number {
  const [a, b] = [Array.from(one), Array.from(other)];
  const differs = a.findIndex((character, i) => character !== b[i]);
  if (differs === -1) return a.length - b.length;
  return (a[differs]?.codePointAt(0) ?? 0) - (b[differs]?.codePointAt(0) ?? -1);
}

function model(keys: readonly string[], range: Range): string[] {
  const { prefix = '', gte, gt, lte, lt, reverse, limit } = range;
  const inside = [...keys].sort(byCodePoints).filter((key) => {
    return (
      key.startsWith(prefix) &&
      (gte === undefined || byCodePoints(key, gte) >= 0) &&
      (gt === undefined || byCodePoints(key, gt) > 0) &&
      (lte === undefined || byCodePoints(key, lte) <= 0) &&
      (lt === undefined || byCodePoints(key, lt) < 0)
    );
  });
  return (reverse ? inside.reverse() : inside).slice(0, limit);
}

async function check(store: GossipStore, keys: readonly string[], range: Range): Promise<void> {
  const expected = model(keys, range);
  const label = JSON.stringify(range);
  expect(await collect(store.keys(range)), label).toEqual(expected);
  expect(await collect(store.entries(range)), label).toEqual(expected.map((key) => [key, `value of ${key}`]));
}

/**
 * Characters of one to four bytes. The last two are in a different order in UTF-16 than by code
 * points.
 */
const ALPHABET = ['a', 'b', '/', 'é', '\uffff', '𝄞'];

it.each(seeds(3))('returns the same as a sorted and filtered array (GOSSIPSTORE_SEED=%i)', async (seed) => {
  const random = seededRandom(seed);
  const draw = (below: number) => Math.floor(random() * below);
  const text = (longest: number) => Array.from({ length: draw(longest + 1) }, () => ALPHABET[draw(6)]).join('');
  const store = await open();
  const keys = [...new Set(Array.from({ length: 700 }, () => text(6)))].filter((key) => key !== '');
  await store.setMany(keys.map((key) => [key, `value of ${key}`]));
  expect(store.size).toBe(keys.length);

  await check(store, keys, {});
  await check(store, keys, { reverse: true });
  for (let round = 0; round < 60; round++) {
    const range: Range = {};
    if (random() < 0.4) range.prefix = text(2);
    for (const bound of ['gte', 'gt', 'lte', 'lt'] as const) {
      if (random() < 0.3) range[bound] = random() < 0.5 ? (keys[draw(keys.length)] as string) : text(4);
    }
    if (random() < 0.5) range.reverse = true;
    if (random() < 0.4) range.limit = draw(400);
    await check(store, keys, range);
  }
});

it('the store itself iterates over all entries, and Infinity means no limit', async () => {
  const store = await open();
  await store.setMany([
    ['b', 2],
    ['a', 1],
  ]);
  expect(await collect(store.entries())).toEqual([
    ['a', 1],
    ['b', 2],
  ]);
  expect(await collect(store.keys({ limit: Number.POSITIVE_INFINITY }))).toEqual(['a', 'b']);
});

const numbered = (count: number) => Array.from({ length: count }, (_, n) => String(n).padStart(4, '0'));

it.each([
  [100, {}],
  [300, {}],
  [1_000, {}],
  [1_000, { reverse: true }],
  [1_000, { limit: 700 }],
  [1_000, { reverse: true, limit: 700 }],
])('visits %i keys once each while a loop over %j adds and deletes keys', async (count, range) => {
  const store = await open();
  const keys = numbered(count);
  await store.setMany(keys.map((key, n) => [key, n]));
  const seen: string[] = [];
  for await (const [key, value] of store.entries(range)) {
    seen.push(key);
    // Add keys before and after the next position, in either direction.
    await store.setMany([
      [`${key}+`, value],
      [`!${key}`, value],
      [`~${key}`, value],
    ]);
    await store.delete(key);
  }
  expect(seen).toEqual(model(keys, range));
});

it('visits overwritten keys, but not deleted ones', async () => {
  const store = await open();
  const keys = numbered(600);
  await store.setMany(keys.map((key) => [key, 0]));
  const seen: [string, number][] = [];
  for await (const [key, value] of store.entries()) {
    if (key === '0000') {
      await store.deleteMany(['0001', '0500']);
      await store.transaction((tx) => tx.delete('0002'));
      await store.delete('0501');
      await store.set('0501', 1);
      await store.set('0502', 1);
    }
    seen.push([key, value as number]);
  }
  const gone = ['0001', '0002', '0500', '0501'];
  expect(seen).toEqual(keys.filter((key) => !gone.includes(key)).map((key) => [key, key === '0502' ? 1 : 0]));
  for await (const key of store.keys()) {
    expect(key).toBe('0000');
    await store.clear({ everywhere: true });
  }
});

it.each<[string, (store: GossipStore) => Promise<unknown>]>([
  ['`update`', (store) => store.update('b', () => undefined)],
  ['an `update` that is not awaited', async (store) => void store.update('b', () => undefined)],
  ['a batch that is not awaited', async (store) => void store.deleteMany(['b'])],
  ['a transaction that is not awaited', async (store) => void store.transaction((tx) => tx.delete('b'))],
  ['a delete with a context', async (store) => store.delete('b', { context: (await store.getSiblings('b')).context })],
  ['a long batch', async (store) => void store.deleteMany([...numbered(8_000), 'b'])],
  [
    'a transaction that waits for a row',
    async (store) =>
      void store.transaction((tx) => {
        void tx.collection('rows').update('r', () => ({ n: 1 }));
        tx.delete('b');
      }),
  ],
])('visits no key that %s has deleted', async (_, remove) => {
  for (const reverse of [false, true]) {
    const store = await open();
    await store.collection('rows').insert({ id: 'r' });
    await store.setMany(['a', 'b', 'c'].map((key) => [key, 0]));
    const seen: string[] = [];
    for await (const key of store.keys({ reverse })) if (seen.push(key) === 1) await remove(store);
    expect(seen.sort()).toEqual(['a', 'c']);
  }
});

it('visits no key that a restore has deleted, and the value that a delete has left', async () => {
  const store = await open();
  await store.setMany(['a', 'c'].map((key) => [key, 0]));
  const backup = await store.export();
  await store.set('b', 0);
  const seen: unknown[] = [];
  for await (const entry of store.entries()) {
    if (seen.push(entry) > 1) continue;
    await store.restore(backup);
    const { context } = await store.getSiblings('c');
    await store.set('c', 1);
    await store.delete('c', { context });
  }
  expect(seen.flat()).toEqual(['a', 0, 'c', 1]);
});

it('ends an iteration over conflicts although the loop creates more of them', async () => {
  const store = await open();
  for (const key of numbered(300)) await conflict(store, key, 1, 2);
  let seen = 0;
  for await (const key of store.conflicts()) {
    seen += 1;
    await conflict(store, `${key}+`, 1, 2);
  }
  expect(seen).toBe(300);
});

it('throws the reason of an aborted signal, before the first item and between two items', async () => {
  const store = await open();
  await store.setMany([
    ['a', 1],
    ['b', 2],
  ]);
  const reason = new Error('enough');
  await expect(collect(store.keys({ signal: AbortSignal.abort(reason) }))).rejects.toBe(reason);

  const controller = new AbortController();
  const keys = store.keys({ signal: controller.signal });
  expect(await keys.next()).toEqual({ done: false, value: 'a' });
  controller.abort(reason);
  await expect(keys.next()).rejects.toBe(reason);
});

it.each([
  [{ limit: -1 }],
  [{ limit: 1.5 }],
  [{ limit: '3' }],
  [{ prefix: 7 }],
  [{ gte: '\ud800' }],
  [{ start: 'a' }],
  [{ signal: {} }],
  ['a'],
])('rejects %j when called, not when iterated', async (range) => {
  const store = await open();
  for (const read of ['entries', 'keys', 'conflicts'] as const) {
    await failure('InvalidOptions', () => store[read](range as Range));
  }
});

it('reads a long range into an array before later writes', async () => {
  const store = await open({ storage: 'memory' });
  const keys = Array.from({ length: 30_000 }, (_, n) => `k${n}`);
  await store.setMany(keys.map((key) => [key, 'x'.repeat(100)]));
  const [entries] = await Promise.all([store.toArray(), store.delete('k9999')]);
  expect(entries).toHaveLength(keys.length);
});

it('visits a key that a delete with a context has left', async () => {
  const store = await open();
  await store.setMany([
    ['a', 1],
    ['b', 2],
  ]);
  const { context } = await store.getSiblings('b');
  await store.set('b', 3);
  const keys = store.keys();
  await keys.next();
  await store.delete('b', { context });
  expect((await keys.next()).value).toBe('b');
});
