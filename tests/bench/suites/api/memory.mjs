/** Writes and reads keys in memory, with GossipStore and with Yjs. */

import { GossipStore } from '@gossipstore/core';
import * as Y from 'yjs';

const BATCH = 1_000;
/** Reading takes so little time that one pass would measure the compiler. */
const READ_PASSES = 10;

const keyFor = (n) => `item/${String(n).padStart(6, '0')}`;
const valueFor = (n) => ({ text: `Entry number ${n}`, done: n % 2 === 0, n });

/** Each opens an empty store. `view` returns something like a `Map`. */
const CONTENDERS = {
  async GossipStore() {
    const store = await GossipStore.open(crypto.randomUUID(), { relays: [], storage: 'memory' });
    return {
      async setEach(keys) {
        for (let n = 0; n < keys.length; n++) await store.set(keys[n], valueFor(n));
      },
      setAll: (keys) => Promise.all(keys.map((key, n) => store.set(key, valueFor(n)))),
      setBatch: (keys, from) => store.setMany(keys.map((key, n) => [key, valueFor(from + n)])),
      async view() {
        const view = store.view({ prefix: 'item/' });
        await view.ready;
        return { get: (key) => view.current.get(key), entries: () => view.current.entries() };
      },
      close: () => store.close(),
    };
  },
  Yjs() {
    const map = new Y.Doc().getMap('items');
    const setAll = (keys, from = 0) => {
      for (let n = 0; n < keys.length; n++) map.set(keys[n], valueFor(from + n));
    };
    const setBatch = (keys, from) => map.doc.transact(() => setAll(keys, from));
    return { setEach: setAll, setAll, setBatch, view: () => map, close: () => map.doc.destroy() };
  },
};

const WRITES = {
  '`set`, each awaited': (store, keys) => store.setEach(keys),
  '`set`, all awaited at the end': (store, keys) => store.setAll(keys),
  '`setMany`, batches of 1,000': async (store, keys) => {
    for (let from = 0; from < keys.length; from += BATCH) await store.setBatch(keys.slice(from, from + BATCH), from);
  },
};

/** Each returns how many correct values it has found. */
const READS = {
  'read from a view': (view, keys) => keys.reduce((found, key, n) => found + (view.get(key).n === n), 0),
  'iterate over a view': (view) => {
    let found = 0;
    for (const [, value] of view.entries()) found += value.text.length > 0;
    return found;
  },
};

/** Returns the keys per second of each kind of write and read. */
export async function measureRates(contender, count) {
  const newKeys = () => Array.from({ length: count }, (_, n) => keyFor(n));
  const rateSince = (start) => (count * 1_000) / (performance.now() - start);
  const rates = {};
  const writtenKeys = newKeys();
  let store;
  for (const [what, write] of Object.entries(WRITES)) {
    await store?.close();
    store = await CONTENDERS[contender]();
    const start = performance.now();
    await write(store, writtenKeys);
    rates[what] = rateSince(start);
  }
  const view = await store.view();
  // Other strings than the written ones, as when a page reads later.
  const readKeys = newKeys();
  for (const [what, read] of Object.entries(READS)) {
    const start = performance.now();
    for (let pass = 0; pass < READ_PASSES; pass++) {
      if (read(view, readKeys) !== count) throw new Error(`${what}: entries are missing`);
    }
    rates[what] = READ_PASSES * rateSince(start);
  }
  return rates;
}
