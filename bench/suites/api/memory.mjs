/**
 * Writes and reads 100,000 keys in memory, with this store and with Yjs in the same page. Offers
 * one measurement as `window.measure`.
 */

import { GossipStore } from '@gossipstore/core';
import * as Y from 'yjs';

const COUNT = 100_000;
const BATCH = 1_000;
/** Reading takes so little time that one round would measure the compiler. */
const READ_ROUNDS = 10;
const keys = Array.from({ length: COUNT }, (_, n) => `item/${String(n).padStart(6, '0')}`);
const entry = (n) => ({ text: `Entry number ${n}`, done: n % 2 === 0, n });

let store;
let opened = 0;
let doc;

const contenders = {
  gossipstore: {
    open: async () => {
      await store?.close();
      opened += 1;
      store = await GossipStore.open(`bench ${opened}`, { relays: [], storage: 'memory' });
    },
    'set, each awaited': async () => {
      for (let n = 0; n < COUNT; n++) await store.set(keys[n], entry(n));
    },
    'set, all awaited at the end': () => Promise.all(keys.map((key, n) => store.set(key, entry(n)))),
    'batches of 1,000': async () => {
      for (let from = 0; from < COUNT; from += BATCH) {
        await store.setMany(keys.slice(from, from + BATCH).map((key, n) => [key, entry(from + n)]));
      }
    },
    read: async () => {
      const view = store.view({ prefix: 'item/' });
      await view.ready;
      return { get: (key) => view.current.get(key), entries: () => view.current };
    },
  },
  yjs: {
    open: () => {
      doc?.destroy();
      doc = new Y.Doc();
    },
    'set, each awaited': () => {
      const map = doc.getMap('items');
      for (let n = 0; n < COUNT; n++) map.set(keys[n], entry(n));
    },
    'set, all awaited at the end': () => contenders.yjs['set, each awaited'](),
    'batches of 1,000': () => {
      const map = doc.getMap('items');
      for (let from = 0; from < COUNT; from += BATCH) {
        doc.transact(() => {
          for (let n = from; n < from + BATCH; n++) map.set(keys[n], entry(n));
        });
      }
    },
    read: () => {
      const map = doc.getMap('items');
      return { get: (key) => map.get(key), entries: () => map };
    },
  },
};

/** Returns the operations per second of each measurement, with new data for each kind of write. */
window.measure = async (name) => {
  const contender = contenders[name];
  const rates = {};
  const rate = async (what, work, rounds = 1) => {
    const start = performance.now();
    let found = 0;
    for (let round = 0; round < rounds; round++) found += (await work()) ?? COUNT;
    rates[what] = (rounds * COUNT * 1_000) / (performance.now() - start);
    if (found !== rounds * COUNT) throw new Error(`${what} found ${found} entries in ${rounds} rounds`);
  };
  for (const what of Object.keys(contender).filter((key) => /^set|^batch/.test(key))) {
    await contender.open();
    await rate(what, async () => {
      await contender[what]();
    });
  }
  const { get, entries } = await contender.read();
  // Other strings than those that were written, as when a page reads later.
  const read = keys.map((key) => `item/${key.slice(-6)}`);
  await rate('get', () => read.reduce((found, key, n) => found + (get(key).n === n), 0), READ_ROUNDS);
  const visit = () => {
    let found = 0;
    for (const [, value] of entries()) found += value.text.length > 0;
    return found;
  };
  await rate('iterate', visit, READ_ROUNDS);
  return rates;
};
