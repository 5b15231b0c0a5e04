import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { lower } from '../harness/rows.mjs';

export const title = '`LRUCache`';
export const description = `The time of one operation on a cache of objects: processor time in Node, elapsed time
in Chromium. *Bytes*: the cache is limited by bytes as well as by entries.`;
export const parts = ['package'];

export async function measure(harness) {
  const sizes = harness.scale(
    { rounds: 21, operations: 200_000, capacities: [1_000, 100_000] },
    { rounds: 1, operations: 2_000, capacities: [1_000] },
  );
  const origin = await harness.serve('lru/comparison.mjs');
  // Imported late, because it imports the package, which has only just been built.
  const { compareCaches } = await import('./lru/comparison.mjs');
  setFlagsFromString('--expose_gc');
  const runtimes = {
    Node: await compareCaches(sizes, processorMs, runInNewContext('gc')),
    Chromium: await harness.callOnce(origin, 'compareCaches', { args: [sizes] }),
  };
  return Object.entries(runtimes).flatMap(([runtime, cases]) =>
    Object.entries(cases).map(([what, samples]) => lower(`${runtime}: ${what}`, 'ns', samples, { rival: 'lru-cache' })),
  );
}

function processorMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
