/**
 * Measures the speed of the processor, for guards of time that have no rival. Such a guard states
 * its limit for the reference machine, and the limit is lowered on a faster one.
 */

import { median } from './statistics.mjs';

/** The time of the workload on the reference machine, an AMD EPYC with two cores. */
const REFERENCE_MS = 100;

const ROUNDS = 9;
const KEYS = 100_000;

/** Returns how many times slower than the reference machine this one is now. */
export function measureSlowdown() {
  return median(Array.from({ length: ROUNDS }, timeWorkload)) / REFERENCE_MS;
}

/** Like the engine, the workload allocates, hashes and compares keys beyond the fastest caches. */
function timeWorkload() {
  const startedAt = performance.now();
  const map = new Map();
  for (let n = 0; n < KEYS; n += 1) map.set(`key/${Math.imul(n, 0x9e3779b1) >>> 0}`, n);
  [...map.keys()].sort();
  return performance.now() - startedAt;
}
