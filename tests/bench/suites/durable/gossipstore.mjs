import { GossipStore } from '@gossipstore/core';
import { wasmBytes } from '../../harness/wasm-memory.mjs';
import { start } from './page.mjs';

export * from './page.mjs';

const store = await GossipStore.open('bench', { relays: [] });
if (store.status.storage.kind !== 'indexeddb') throw new Error('the store is not durable');

await start({
  get: (key) => store.get(key),
  set: (key, value) => store.set(key, value),
  setAll: (entries) => store.setMany(entries),
  async readAll() {
    const values = [];
    for await (const [, value] of store.entries()) values.push(value);
    return values;
  },
  wasmBytes,
});
