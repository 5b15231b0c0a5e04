/** Measures `LRUCache` and other caches in turns. Runs in Node and in a page. */

import { createLRU } from 'lru.min';
import { LRUCache as NpmLRUCache } from 'lru-cache';
import { LRUMap } from 'mnemonist';
import { lru } from 'tiny-lru';
import { LRUCache } from '../../wasm/ts/lru-cache.ts';
import { measureWith, median, ratio, seededRandom } from '../rounds.mjs';
// One copy of the loops for each cache; see there.
import * as loops0 from './workloads.mjs?0';
import * as loops1 from './workloads.mjs?1';
import * as loops2 from './workloads.mjs?2';
import * as loops3 from './workloads.mjs?3';
import * as loops4 from './workloads.mjs?4';

const LOOPS = [loops0, loops1, loops2, loops3, loops4];
const ENTRY_BYTES = 100;
/**
 * Operations in a sample. Enough for a sample to take about 10 ms, and few enough for many rounds
 * in a minute.
 */
const OPERATIONS = 200_000;
/**
 * The number of keys in the mixed workload, relative to the capacity. About one in five reads
 * misses.
 */
const MIX_KEYS = 1.25;

const OURS = 'LRUCache';
/** Returns a new cache for so many entries. */
const byItems = {
  [OURS]: (max) => new LRUCache({ maxItems: max }),
  'lru-cache': (max) => new NpmLRUCache({ max }),
  mnemonist: (max) => new LRUMap(max),
  'lru.min': (max) => createLRU({ max }),
  'tiny-lru': (max) => lru(max),
};
const byBytes = {
  [OURS]: (max) =>
    new LRUCache({ maxItems: max, maxMemoryBytes: max * ENTRY_BYTES, sizeCalculator: () => ENTRY_BYTES }),
  'lru-cache': (max) => new NpmLRUCache({ max, maxSize: max * ENTRY_BYTES, sizeCalculation: () => ENTRY_BYTES }),
};
/**
 * This cache turns keys into strings, which makes reads faster: `1` and `'1'` are one key for it.
 * So it is shown, and not counted.
 */
const NOT_COUNTED = 'tiny-lru';

const SETTINGS = [
  { title: 'Limited by entries, numbers as values', caches: byItems, value: (k) => k },
  { title: 'Limited by entries, objects as values', caches: byItems, value: (k) => ({ id: k }) },
  { title: 'Limited by entries and bytes, objects as values', caches: byBytes, value: (k) => ({ id: k }) },
];

/**
 * Compares the caches in each setting. Returns for each its title, the names of the caches, and the
 * rows: the workload, the median nanoseconds per operation of each cache, and how many times longer
 * the fastest other cache took than `LRUCache`.
 */
export function compareCaches(clock, collectGarbage) {
  return SETTINGS.map(({ title, caches, value }) => {
    const names = Object.keys(caches);
    const rows = [];
    for (const entries of [1_000, 100_000]) {
      for (const [workload, samples] of Object.entries(samplesOf(caches, entries, value))) {
        const times = measureWith(clock, collectGarbage, samples);
        const others = names.filter((name) => name !== OURS && name !== NOT_COUNTED);
        rows.push({
          workload: `${workload}, ${entries.toLocaleString('en')}`,
          times: names.map((name) => median(times[name])),
          ratio: Math.min(...others.map((name) => ratio(times[name], times[OURS]))),
        });
      }
    }
    return { title, names, rows };
  });
}

/** Returns a sample of each cache for each workload. */
function samplesOf(caches, entries, value) {
  const random = seededRandom(entries);
  const { keys, values } = data('key', entries, value);
  const wide = data('key', Math.floor(entries * MIX_KEYS), value);
  // Twice the capacity: when a key comes up again, it was evicted long ago.
  const fresh = data('fresh', entries * 2, value);
  const picks = (from) => Uint32Array.from({ length: OPERATIONS }, () => Math.floor(random() * from.length));
  const hits = picks(keys);
  const mixed = picks(wide.keys);
  const all = { fill: {}, hit: {}, '90/10 mix': {}, eviction: {} };
  Object.entries(caches).forEach(([name, cacheOf], at) => {
    const loops = LOOPS[at];
    const make = () => cacheOf(entries);
    const full = make();
    for (let k = 0; k < entries; k++) full.set(keys[k], values[k]);
    all.fill[name] = () => loops.fill(make, keys, values, Math.ceil(OPERATIONS / entries));
    all.hit[name] = () => loops.hit(full, keys, hits);
    all['90/10 mix'][name] = () => loops.mix(full, wide.keys, wide.values, mixed);
    all.eviction[name] = () => loops.evict(full, fresh.keys, fresh.values, OPERATIONS);
  });
  return all;
}

function data(prefix, count, value) {
  const keys = Array.from({ length: count }, (_, k) => `${prefix}:${k}`);
  return { keys, values: keys.map((_, k) => value(k)) };
}
