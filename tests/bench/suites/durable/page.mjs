/** The measurements in the page of each contender. */

import { keyFor, valueFor } from './entries.mjs';

const COUNT = Number(new URLSearchParams(location.search).get('entries'));

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
let store;
let firstReadAt;
let nextKey = 0;

/**
 * Reads the first key from a contender, which has `get(key)`, `set(key, value)`, `setAll(entries)`,
 * and perhaps `readAll()` and `wasmBytes()`. Its writes resolve when the data is stored.
 */
export async function start(contender) {
  store = contender;
  await store.get(keyFor(COUNT >> 1));
  firstReadAt = performance.now();
}

/** Returns the time of the first read, the longest task until `afterMs` later, and wasm's MB. */
export async function measureOpening(afterMs) {
  // The browser reports a task only when it has ended.
  await sleep(afterMs + 500);
  const tasks = window.longTasks.filter(({ startTime }) => startTime <= firstReadAt + afterMs);
  await verify(0);
  const longestTask = Math.max(0, ...tasks.map(({ duration }) => duration));
  return { firstRead: firstReadAt, longestTask, wasm: (store.wasmBytes?.() ?? 0) / 1e6 };
}

/** Writes a version of all entries, by default in one batch. Returns the keys per second. */
export async function fill({ version = 0, batch = COUNT } = {}) {
  const entries = Array.from({ length: COUNT }, (_, n) => [keyFor(n), valueFor(n, version)]);
  const startedAt = performance.now();
  for (let from = 0; from < COUNT; from += batch) await store.setAll(entries.slice(from, from + batch));
  const rate = (COUNT * 1_000) / (performance.now() - startedAt);
  await verify(version);
  return rate;
}

/** Reads all values. Returns the milliseconds since the navigation. */
export async function timeToReadAll() {
  const { length } = await store.readAll();
  if (length !== COUNT) throw new Error(`found ${length} of ${COUNT} entries`);
  return performance.now();
}

/** Writes new keys for some time, with this many writes in flight. Returns the keys per second. */
export async function writeRate(inFlight, durationMs) {
  const firstKey = nextKey;
  const startedAt = performance.now();
  const keepWriting = async () => {
    while (performance.now() - startedAt < durationMs) {
      const n = nextKey++;
      await store.set(keyFor(n), valueFor(n));
    }
  };
  await Promise.all(Array.from({ length: inFlight }, keepWriting));
  return ((nextKey - firstKey) * 1_000) / (performance.now() - startedAt);
}

/** Returns the size of all records of this origin, once it has been the same for `stableMs`. */
export async function settledRecordBytes(stableMs) {
  let previous;
  let bytes = await recordBytes();
  while (bytes !== previous) {
    await sleep(stableMs);
    previous = bytes;
    bytes = await recordBytes();
  }
  if (bytes === 0) throw new Error('nothing is stored in IndexedDB');
  return bytes;
}

/** Returns the result of a request to IndexedDB. */
export function resultOf(request) {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

/** Resolves when a transaction of IndexedDB has completed. */
export function completionOf(transaction) {
  return new Promise((resolve, reject) => {
    transaction.addEventListener('complete', () => resolve());
    transaction.addEventListener('abort', () => reject(transaction.error));
  });
}

/** Checks a few entries. Reading all would take longer than the measurement. */
async function verify(version) {
  for (const n of [0, 1, COUNT >> 1, COUNT - 1]) {
    if ((await store.get(keyFor(n)))?.text !== valueFor(n, version).text) throw new Error(`entry ${n} is wrong`);
  }
}

async function recordBytes() {
  let bytes = 0;
  for (const { name } of await indexedDB.databases()) {
    const database = await resultOf(indexedDB.open(name));
    for (const storeName of database.objectStoreNames) {
      const records = database.transaction(storeName).objectStore(storeName);
      const keysAndValues = await Promise.all([records.getAllKeys(), records.getAll()].map(resultOf));
      for (const data of keysAndValues.flat()) bytes += byteLength(data);
    }
    database.close();
  }
  return bytes;
}

/** Exact for bytes and text. Numbers count as in IndexedDB's keys, and other values as JSON. */
function byteLength(data) {
  if (data instanceof ArrayBuffer || ArrayBuffer.isView(data)) return data.byteLength;
  if (typeof data === 'number') return 8;
  return new TextEncoder().encode(typeof data === 'string' ? data : JSON.stringify(data)).length;
}
