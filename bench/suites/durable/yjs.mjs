/**
 * A map in a Yjs document that y-indexeddb stores. It does not set the durability of writes, so
 * Chromium uses `relaxed`.
 */

import { IndexeddbPersistence } from 'y-indexeddb';
import * as Y from 'yjs';

let doc;
let map;
/** Settles when the most recent transaction completes. */
let flushed;

export async function open() {
  doc = new Y.Doc();
  map = doc.getMap('values');
  const persistence = new IndexeddbPersistence('bench', doc);
  await persistence.whenSynced;
  watch(persistence.db);
}

/**
 * Records the transactions of y-indexeddb, which does not report when it has stored a change. It
 * begins its transaction in the document's update event, before `set` returns. So the most recent
 * transaction contains the change. Listening to it costs nothing, while a transaction of the
 * benchmark's own would have to wait for that one and add another round trip.
 */
function watch(database) {
  const begin = database.transaction.bind(database);
  database.transaction = (...args) => {
    const transaction = begin(...args);
    flushed = new Promise((resolve, reject) => {
      transaction.addEventListener('complete', () => resolve());
      transaction.addEventListener('abort', () => reject(transaction.error));
    });
    return transaction;
  };
}

export const get = async (key) => map.get(key);

export function set(key, value) {
  map.set(key, value);
  return flushed;
}

export function setAll(entries) {
  doc.transact(() => {
    for (const [key, value] of entries) map.set(key, value);
  });
  return flushed;
}

export const readAll = async () => [...map.values()];
