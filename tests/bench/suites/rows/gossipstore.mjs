import { GossipStore } from '@gossipstore/core';
import { wasmBytes } from '../../harness/wasm-memory.mjs';
import { LIMIT, start } from './page.mjs';

export * from './page.mjs';

const queryOf = (country) => ({ where: { country }, orderBy: '-population', limit: LIMIT });

start(async () => {
  const store = await GossipStore.open('bench', { relays: [] });
  if (store.status.storage.kind !== 'indexeddb') throw new Error('the store is not durable');
  const cities = store.collection('cities');
  return {
    insertAll: (rows) => cities.insertMany(rows),
    update: (id, fields) => cities.update(id, fields),
    find: (country) => cities.find(queryOf(country)),
    subscribe: (country, listener) => cities.view(queryOf(country)).subscribe(listener),
    wasmBytes,
  };
});
