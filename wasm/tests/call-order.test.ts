/** Calls that are not awaited take effect as if each had been awaited. */
import type { Collection, GossipStore } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { Doc } from 'yjs';
import { type Notebook, noteOf, schema } from './notes.js';
import { seededRandom, seeds } from './random.js';
import { imported, lastingStorage, member, open } from './store.js';

type Model = Map<string, string[]>;

/** Makes a call, applies it to the model, and returns its promise and the result that is right. */
type Call = (store: GossipStore, model: Model, key: string, item: string) => [Promise<unknown>, unknown?];

/** Above this size in bytes, a value has a record of its own, and the cache can evict it. */
const INLINE_BYTES_MAX = 4 * 1024;

const append =
  (item: string) =>
  (list: string[] = []) => [...list, item];
const done = (promise: Promise<unknown>, _effect: unknown): [Promise<unknown>] => [promise.then(() => {})];

const appendByUpdate: Call = (store, model, key, item) =>
  done(store.update(key, append(item)), model.set(key, append(item)(model.get(key))));

const CALLS: Call[] = [
  appendByUpdate,
  appendByUpdate,
  (store, model, key) =>
    done(
      store.update(key, () => undefined),
      model.delete(key),
    ),
  (store, model, key, item) => done(store.set(key, [item]), model.set(key, [item])),
  (store, model, key) => done(store.delete(key), model.delete(key)),
  (store, model, key, item) => done(store.setMany([[key, [item]]]), model.set(key, [item])),
  (store, model, key) => done(store.deleteMany([key]), model.delete(key)),
  (store, model, key) => [store.get(key), model.get(key)],
  (store, model, key) => [store.has(key), model.has(key)],
  (store, model, key) => [store.getMany([key, 'k0']), [model.get(key), model.get('k0')]],
  (store, model, key) => [store.getSiblings(key).then(({ values }) => values[0]?.value), model.get(key)],
  (store, model) => [store.toArray().then((entries) => new Map(entries)), new Map(model)],
  (store, _, key) => [store.update(key, () => Symbol() as never).catch(() => 'refused'), 'refused'],
];

describe.each([
  { place: 'memory', isStored: false, itemLength: 0, cache: undefined },
  { place: 'a folder', isStored: true, itemLength: 0, cache: undefined },
  { place: 'a folder, with evicted values', isStored: true, itemLength: INLINE_BYTES_MAX, cache: { maxItems: 1 } },
])('in $place', ({ isStored, itemLength, cache }) => {
  it.each(seeds(10))('random calls give the results of a map (seed %i)', async (seed) => {
    const random = seededRandom(seed);
    const below = (end: number) => Math.floor(random() * end);
    const store = await member(isStored ? { storage: lastingStorage(), cache } : {});
    const view = store.view({ prefix: 'k' });
    const model: Model = new Map();
    const calls: ReturnType<Call>[] = [];
    for (let n = 0; n < 300; n += 1) {
      calls.push((CALLS[below(CALLS.length)] as Call)(store, model, `k${below(3)}`, `${n}`.padEnd(itemLength)));
      if (random() < 0.1) await calls[below(calls.length)]?.[0];
    }
    expect(await Promise.all(calls.map(([result]) => result))).toEqual(calls.map(([, expected]) => expected));
    expect(new Map(await store.toArray())).toEqual(model);
    await expect.poll(() => view.current).toEqual(model);
  });
});

describe('a read of an evicted value', () => {
  const LARGE = 'x'.repeat(2 * INLINE_BYTES_MAX);

  const smallCache = () => ({ storage: lastingStorage(), cache: { maxItems: 1 } });

  async function evictAll(store: Notebook | GossipStore): Promise<void> {
    for (const key of ['other 1', 'other 2']) await (store as GossipStore).set(key, LARGE);
  }

  const READS: Record<string, (store: GossipStore) => Promise<unknown>> = {
    get: (store) => store.get('key'),
    getMany: async (store) => (await store.getMany(['missing', 'key']))[1],
    getSiblings: async (store) => (await store.getSiblings('key')).values[0]?.value,
    toArray: async (store) => (await store.toArray({ prefix: 'k' }))[0]?.[1],
  };
  const WRITES: Record<string, (store: GossipStore) => Promise<unknown>> = {
    delete: (store) => store.delete('key'),
    set: (store) => store.set('key', 'later'),
    clear: (store) => store.clear({ everywhere: true }),
  };

  describe.each(Object.entries(READS))('by %s', (_, read) => {
    it.each(Object.entries(WRITES))('does not see a later %s', async (_, write) => {
      const store = await member(smallCache());
      await store.set('key', LARGE);
      await evictAll(store);
      const [value] = await Promise.all([read(store), write(store)]);
      expect(value).toBe(LARGE);
    });
  });

  const ROW_READS: Record<string, (rows: Collection) => Promise<unknown>> = {
    get: (rows) => rows.get('r'),
    find: async (rows) => (await rows.find())[0],
  };
  const ROW_WRITES: Record<string, (rows: Collection) => Promise<unknown>> = {
    delete: (rows) => rows.delete('r'),
    update: (rows) => rows.update('r', { title: 'later' }),
  };

  describe.each(Object.entries(ROW_READS))('by %s of rows', (_, read) => {
    it.each(Object.entries(ROW_WRITES))('does not see a later %s of another opening', async (_, write) => {
      const options = smallCache();
      const store = await member(options);
      const other = await open({ ...options, relays: [] }, store.name);
      const row = { id: 'r', title: 'earlier', text: LARGE };
      await store.collection('rows').insert(row);
      await evictAll(store);
      const [value] = await Promise.all([read(store.collection('rows')), write(other.collection('rows'))]);
      expect(value).toMatchObject(row);
    });
  });

  it('gives the text of a document that a later call deletes', async () => {
    const store = await member({ ...smallCache(), schema });
    const notes = store.collection('notes');
    const doc = new Doc();
    doc.getText().insert(0, LARGE);
    await notes.insert({ id: 'r', body: doc });
    const { body } = await noteOf(store);
    await evictAll(store);
    const [text] = await Promise.all([body.text(), notes.deleteMany(['r'])]);
    expect(text).toBe(LARGE);
  });
});

it('stores a value as it was at the call, also behind an update', async () => {
  const store = await member();
  const list = [1];
  const calls = [store.update('a', () => [0]), store.set('b', list), store.setMany([['c', list]])];
  list.push(2);
  await Promise.all(calls);
  expect(await store.getMany(['b', 'c'])).toEqual([[1], [1]]);
});

it('exports the store as it was at the call', async () => {
  const store = await member();
  await store.set('k', 'old');
  const [file] = await Promise.all([store.export(), store.clear({ everywhere: true }), store.close()]);
  await using copy = await imported('copy', file, { storage: 'memory', relays: [] });
  expect(await copy.toArray()).toEqual([['k', 'old']]);
});

it('returns a whole array although a later call deletes its keys', async () => {
  const store = await member();
  await store.setMany(Array.from({ length: 600 }, (_, n) => [`k${n}`, n]));
  const entries = store.toArray();
  await store.has('k1');
  await store.clear({ everywhere: true });
  expect(await entries).toHaveLength(600);
});
