/** This store, through its public API and without a relay, so no data leaves the page. */

import { GossipStore } from '@gossipstore/core';

let store;
/**
 * The engine's WebAssembly memory, which is not part of the JavaScript heap. Captured when the
 * engine is instantiated, because the package does not expose it.
 */
let memory;

export async function open() {
  for (const start of ['instantiate', 'instantiateStreaming']) {
    const original = WebAssembly[start];
    WebAssembly[start] = async (...args) => {
      const started = await original.apply(WebAssembly, args);
      memory = (started.instance ?? started).exports.memory;
      return started;
    };
  }
  store = await GossipStore.open('bench', { relays: [] });
}

/** Returns where the store reports that its data is. */
export const kind = () => store.status.storage.kind;

export const wasmBytes = () => memory?.buffer.byteLength;

export const get = (key) => store.get(key);

export const set = (key, value) => store.set(key, value);

export const setAll = (entries) => store.setMany(entries);

export async function readAll() {
  const values = [];
  for await (const [, value] of store.entries()) values.push(value);
  return values;
}
