/** The storage of Keyv. Keyv's own test suite runs in `tests/e2e/consumers/keyv`. */
import { KeyvGossip } from '@gossipstore/core/keyv';
import Keyv from 'keyv';
import { expect, it, vi } from 'vitest';
import { member } from './store.js';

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
