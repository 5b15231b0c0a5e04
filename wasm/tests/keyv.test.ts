/** The storage of Keyv. Keyv's own test suite runs in `tests/e2e/consumers/keyv`. */
import { KeyvGossip } from '@gossipstore/core/keyv';
import Keyv from 'keyv';
import { expect, it, vi } from 'vitest';
import { collect, member } from './store.js';

it.each([{}, { namespace: undefined }, { namespace: '' }, { namespace: 'a' }])(
  'clears its own entries and no others, with the options %j',
  async (options) => {
    const store = await member();
    await store.set('rows/1', 'of the application');
    const cache = new Keyv({ store: new KeyvGossip(store), ...(options as object) });
    const others = ['a/b', 'a:b', 'ab'].map((namespace) => new Keyv({ store: new KeyvGossip(store), namespace }));
    for (const keyv of [cache, ...others]) await keyv.set('token', 1);
    await cache.clear();
    expect(await Promise.all([cache, ...others].map((keyv) => keyv.get('token')))).toEqual([undefined, 1, 1, 1]);
    expect(await store.get('rows/1')).toBe('of the application');
  },
);

it('does not have a key that has expired', async () => {
  const storage = new KeyvGossip(await member());
  const cache = new Keyv({ store: storage });
  await cache.set('token', 1, 3_600_000);
  expect(await cache.has('token')).toBe(true);
  using _ = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 7_200_000);
  // Keyv 5 relies on the answer of the storage.
  expect([await storage.has('token'), await storage.hasMany(['token'])]).toEqual([false, [false]]);
  expect([await cache.has('token'), await cache.hasMany(['token'])]).toEqual([false, [false]]);
});

it('reports a store that cannot be opened only to its callers', async () => {
  const storage = new KeyvGossip(Promise.reject(new Error('no store')));
  await new Promise((resolve) => setTimeout(resolve));
  await expect(storage.get('token')).rejects.toThrow('no store');
});

it.each(['users', undefined])('refuses a second namespace beside %s', async (namespace) => {
  const store = new KeyvGossip(await member());
  const first = new Keyv({ store, namespace });
  await first.set('1', 'a user');
  expect(() => new Keyv({ store, namespace: 'orders' })).toThrow('new KeyvGossip');
  expect([await first.get('1'), await new Keyv({ store, namespace }).get('1')]).toEqual(['a user', 'a user']);
});

it.each(['a', undefined])('gives the results of a Map for all methods, in the namespace %s', async (namespace) => {
  const run = async (store: object) => {
    const cache = new Keyv({ store, namespace });
    const entries = async () => (await collect(cache.iterator())).sort();
    return [
      await cache.set('a', { n: 1n, bytes: Buffer.from('x') }),
      await cache.setMany<unknown>([
        { key: 'b', value: null },
        { key: 'c/d', value: 0, ttl: 60_000.5 },
        { key: '', value: false },
        { key: 'e', value: '', ttl: Number.MAX_SAFE_INTEGER },
      ]),
      await cache.set('f', 1, Number.POSITIVE_INFINITY),
      await cache.setRaw('g', { value: 1, expires: 1 }),
      await cache.setManyRaw([{ key: 'h', value: { value: 2 } }]),
      await cache.getMany(['a', 'b', 'none', 'g']),
      await cache.getRaw('h'),
      await cache.getManyRaw(['b', 'none']),
      await cache.hasMany(['b', 'none']),
      await entries(),
      await cache.deleteMany(['a', 'none']),
      await cache.delete('b'),
      await cache.delete('b'),
      Object.assign(cache, { namespace: 'renamed' }).namespace,
      await cache.set('i', 1),
      await entries(),
      await cache.clear(),
      await entries(),
      await cache.disconnect(),
    ];
  };
  expect(await run(new KeyvGossip(await member()))).toEqual(await run(new Map()));
});
