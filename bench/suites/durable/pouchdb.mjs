/**
 * PouchDB with its default adapter for browsers. It does not set the durability of writes, so
 * Chromium uses `relaxed`.
 */

import PouchDB from 'pouchdb-browser';

let database;

/** PouchDB opens its database when it is first used, which is the first read. */
export async function open() {
  database = new PouchDB('bench');
}

export async function get(key) {
  try {
    const { _id, _rev, ...value } = await database.get(key);
    return value;
  } catch (error) {
    if (error.status !== 404) throw error;
    return undefined;
  }
}

/** Writes a new key. To overwrite a key, its revision would have to be read first. */
export const set = (key, value) => database.put({ _id: key, ...value });

export async function setAll(entries) {
  const results = await database.bulkDocs(entries.map(([key, value]) => ({ _id: key, ...value })));
  const refused = results.find(({ ok }) => !ok);
  if (refused) throw new Error(`PouchDB did not write ${refused.id}: ${refused.message}`);
}
