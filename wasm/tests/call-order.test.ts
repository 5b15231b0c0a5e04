/** Calls that are not awaited take effect as if each had been awaited. */
import type { GossipStore } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { seededRandom, seeds } from './random.js';
import { imported, member, temporaryFolder } from './store.js';

type Model = Map<string, number[]>;

/** Makes a call, applies it to the model, and returns its promise and the result that is right. */
type Call = (store: GossipStore, model: Model, key: string, n: number) => [Promise<unknown>, unknown?];

const append =
  (n: number) =>
  (list: number[] = []) => [...list, n];
const done = (promise: Promise<unknown>, _effect: unknown): [Promise<unknown>] => [promise.then(() => {})];

const CALLS: Call[] = [
  (store, model, key, n) => done(store.update(key, append(n)), model.set(key, append(n)(model.get(key)))),
  (store, model, key, n) => done(store.update(key, append(-n)), model.set(key, append(-n)(model.get(key)))),
  (store, model, key) =>
    done(
      store.update(key, () => undefined),
      model.delete(key),
    ),
  (store, model, key, n) => done(store.set(key, [n]), model.set(key, [n])),
  (store, model, key) => done(store.delete(key), model.delete(key)),
  (store, model, key, n) => done(store.setMany([[key, [n]]]), model.set(key, [n])),
  (store, model, key) => done(store.deleteMany([key]), model.delete(key)),
  (store, model, key) => [store.get(key), model.get(key)],
  (store, model, key) => [store.has(key), model.has(key)],
  (store, model, key) => [store.getMany([key, 'k0']), [model.get(key), model.get('k0')]],
  (store, _, key) => [store.update(key, () => Symbol() as never).catch(() => 'refused'), 'refused'],
];

describe.each(['memory', 'a folder'])('in %s', (place) => {
  it.each(seeds(10))('random calls give the results of a map (seed %i)', async (seed) => {
    const random = seededRandom(seed);
    const below = (end: number) => Math.floor(random() * end);
    const store = await member(place === 'memory' ? {} : { storage: { directory: temporaryFolder() } });
    const view = store.view({ prefix: 'k' });
    const model: Model = new Map();
    const calls: ReturnType<Call>[] = [];
    for (let n = 0; n < 300; n += 1) {
      calls.push((CALLS[below(CALLS.length)] as Call)(store, model, `k${below(3)}`, n));
      if (random() < 0.1) await calls[below(calls.length)]?.[0];
    }
    expect(await Promise.all(calls.map(([result]) => result))).toEqual(calls.map(([, expected]) => expected));
    expect(new Map(await store.toArray())).toEqual(model);
    await expect.poll(() => view.current).toEqual(model);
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
