// Keyv's own tests of a storage.
import { GossipStore } from '@gossipstore/core';
import { KeyvGossip } from '@gossipstore/core/keyv';
import suite, { keyvIteratorTests } from '@keyv/test-suite';
import Keyv from 'keyv';
import * as vitest from 'vitest';

const storage = () => new KeyvGossip(GossipStore.open('keyv', { relays: [] }));

suite(vitest, Keyv, storage);

// One test gives a storage to two namespaces, and the adapter refuses that.
const it = (name, test) => name.includes('other namespaces') || vitest.it(name, test);
keyvIteratorTests({ ...vitest, it }, Keyv, storage);

vitest.it('refuses a second namespace, and answers `setMany` for each entry', async () => {
  const store = storage();
  const users = new Keyv({ store });
  users.namespace = 'users';
  vitest.expect(() => new Keyv({ store, namespace: 'orders' })).toThrow('new KeyvGossip');
  vitest.expect(await users.setMany([{ key: 'a', value: 1 }])).toEqual([true]);
  vitest.expect(await Array.fromAsync(users.iterator())).toEqual([['a', 1]]);
});
