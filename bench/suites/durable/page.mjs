/**
 * Runs a contender in its page: opens it, reads one key, and offers the other measurements as
 * `window.bench`.
 *
 * A contender is a module with `open()`, `get(key)`, `set(key, value)` and `setAll(entries)`. The
 * last two resolve when the data is stored. Some also have `readAll()`.
 */

import { isValueFor, keyFor, valueFor } from './entries.mjs';
import { recordBytes } from './records.mjs';

/** The key that the page reads first, in the middle of all keys. */
const FIRST_READ = 50_000;

/**
 * Resolves when the first key was read. Returns the time in milliseconds since the navigation,
 * whether the key was found, and where the data is stored.
 */
export async function run(contender) {
  let next = 0;
  window.bench = {
    /** Returns which of these entries do not have the value of the last overwrite. */
    async missing(numbers, overwritten) {
      const missing = [];
      for (const n of numbers) if (!isValueFor(await contender.get(keyFor(n)), n, overwritten)) missing.push(n);
      return missing;
    },

    /** Writes entries in batches, by default in one. Returns the milliseconds to store them. */
    async fill(count, overwritten, batch = count) {
      const entries = Array.from({ length: count }, (_, n) => [keyFor(n), valueFor(n, overwritten)]);
      const start = performance.now();
      for (let at = 0; at < count; at += batch) await contender.setAll(entries.slice(at, at + batch));
      return performance.now() - start;
    },

    /** Reads all values. Returns their number and the milliseconds since the navigation. */
    readAll: async () => ({ found: (await contender.readAll()).length, ms: performance.now() }),

    /**
     * Writes new keys for a number of milliseconds, with this many writes in flight. Returns how
     * many were stored per second.
     */
    async rate(inFlight, forMs) {
      const first = next;
      const start = performance.now();
      const lane = async () => {
        while (performance.now() - start < forMs) {
          const n = next;
          next += 1;
          await contender.set(keyFor(n), valueFor(n));
        }
      };
      await Promise.all(Array.from({ length: inFlight }, lane));
      return ((next - first) * 1_000) / (performance.now() - start);
    },

    recordBytes,

    /** The browser's estimate of the storage used by the origin, in bytes. */
    estimatedBytes: async () => (await navigator.storage.estimate()).usage,

    /** The bytes of the contender's WebAssembly memory, if it has one. */
    wasmBytes: () => contender.wasmBytes?.() ?? 0,
  };
  await contender.open();
  const value = await contender.get(keyFor(FIRST_READ));
  const ms = performance.now();
  return { ms, found: isValueFor(value, FIRST_READ), kind: contender.kind?.() ?? 'indexeddb' };
}
