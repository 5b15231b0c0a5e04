/** The storage of items, with the package that it is for. */
import { itemStorage } from '@gossipstore/core/unstorage';
import { createStorage } from 'unstorage';
import { expect, it, vi } from 'vitest';
import { errorsOf, open } from './store.js';

it('is a driver of unstorage', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  await store.set('other', 1);
  const storage = createStorage({ driver: itemStorage(store) });
  const changed = vi.fn();
  const unwatch = await storage.watch(changed);
  await storage.setItem('list:milk', { n: 2 });
  await storage.setItemRaw('picture', Uint8Array.of(1, 2));
  expect(await storage.getItem('list:milk')).toEqual({ n: 2 });
  expect(await storage.getItemRaw('picture')).toEqual(Uint8Array.of(1, 2));
  expect([await storage.hasItem('list:milk'), await storage.getItem('none')]).toEqual([true, null]);
  expect(await storage.getKeys()).toEqual(['list:milk', 'picture']);
  await storage.removeItem('picture');
  await vi.waitFor(() => expect(changed.mock.calls).toContainEqual(['remove', 'picture']));
  await unwatch();
  await storage.clear();
  expect(await store.toArray()).toEqual([['other', 1]]);
});

it('reports that a closed store cannot be watched', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  const errors = errorsOf(store);
  await store.close();
  itemStorage(store).watch(() => {});
  await expect.poll(() => errors).toMatchObject([{ code: 'Closed' }]);
});
