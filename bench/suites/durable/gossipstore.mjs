import { GossipStore } from '@gossipstore/core';
import { start } from './page.mjs';

export * from './page.mjs';

// The package does not expose the memory of its wasm, so capture it at the instantiation.
let memory;
for (const name of ['instantiate', 'instantiateStreaming']) {
  const instantiate = WebAssembly[name];
  WebAssembly[name] = async (...args) => {
    const result = await instantiate(...args);
    memory = (result.instance ?? result).exports.memory;
    return result;
  };
}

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
  wasmBytes: () => memory.buffer.byteLength,
});
