/** Measures `LRUCache` and other caches in turns. Runs in Node and in a page. */

import { LRUCache } from '@gossipstore/core/lru';
import { createLRU } from 'lru.min';
import { LRUCache as NpmLRUCache } from 'lru-cache';
import { LRUMap } from 'mnemonist';
import { lru } from 'tiny-lru';
import { seededRandom } from '../../../../scripts/random.mjs';
import { runRounds } from '../../harness/statistics.mjs';
// One copy of the loops for each cache; see there.
import * as loops0 from './workloads.mjs?0';
import * as loops1 from './workloads.mjs?1';
import * as loops2 from './workloads.mjs?2';
import * as loops3 from './workloads.mjs?3';
import * as loops4 from './workloads.mjs?4';

const LOOPS = [loops0, loops1, loops2, loops3, loops4];
const WARMUP_ROUNDS = 3;
const ENTRY_BYTES = 100;
/** The keys of the mixed workload, relative to the capacity. About one in five reads misses. */
const MIX_KEYS = 1.25;

const sizeOf = () => ENTRY_BYTES;

/** By kind of limit and contender: a function that returns a new cache for `max` entries. */
const FACTORIES = {
  entries: {
    GossipStore: (max) => new LRUCache({ maxItems: max }),
    'lru-cache': (max) => new NpmLRUCache({ max }),
    mnemonist: (max) => new LRUMap(max),
    'lru.min': (max) => createLRU({ max }),
    'tiny-lru': (max) => lru(max),
  },
  'entries, bytes': {
    GossipStore: (max) => new LRUCache({ maxItems: max, maxMemoryBytes: max * ENTRY_BYTES, sizeCalculator: sizeOf }),
    'lru-cache': (max) => new NpmLRUCache({ max, maxSize: max * ENTRY_BYTES, sizeCalculation: sizeOf }),
  },
};

/** Returns the nanoseconds per operation in each round, by case and contender. */
export async function compareCaches({ rounds, operations, capacities }, now = () => performance.now(), gc = window.gc) {
  const cases = {};
  for (const [limit, factories] of Object.entries(FACTORIES)) {
    for (const capacity of capacities) {
      for (const [workload, runs] of Object.entries(prepareWorkloads(factories, capacity, operations))) {
        const { time } = await runRounds(WARMUP_ROUNDS + rounds, Object.keys(runs), (name, round) => {
          gc();
          const start = now();
          const count = runs[name]();
          return round < WARMUP_ROUNDS ? undefined : { time: ((now() - start) * 1e6) / count };
        });
        cases[`${workload}, ${capacity.toLocaleString('en')} ${limit}`] = time;
      }
    }
  }
  return cases;
}

/** Returns by workload and contender a function that runs it and returns its operations. */
function prepareWorkloads(factories, capacity, operations) {
  const random = seededRandom(capacity);
  const { keys, values } = newEntries('key', capacity);
  const wide = newEntries('key', Math.floor(capacity * MIX_KEYS));
  // Twice the capacity: when a key comes up again, it was evicted long ago.
  const fresh = newEntries('fresh', capacity * 2);
  const pickFrom = ({ length }) => Uint32Array.from({ length: operations }, () => Math.floor(random() * length));
  const hits = pickFrom(keys);
  const mixed = pickFrom(wide.keys);
  const workloads = { fill: {}, hit: {}, '90/10 mix': {}, eviction: {} };
  for (const [index, [name, factory]] of Object.entries(factories).entries()) {
    const loops = LOOPS[index];
    const newCache = () => factory(capacity);
    const full = newCache();
    for (let k = 0; k < capacity; k++) full.set(keys[k], values[k]);
    workloads.fill[name] = () => loops.fill(newCache, keys, values, Math.ceil(operations / capacity));
    workloads.hit[name] = () => loops.hit(full, keys, hits);
    workloads['90/10 mix'][name] = () => loops.mix(full, wide.keys, wide.values, mixed);
    workloads.eviction[name] = () => loops.evict(full, fresh.keys, fresh.values, operations);
  }
  return workloads;
}

function newEntries(prefix, count) {
  const keys = Array.from({ length: count }, (_, k) => `${prefix}:${k}`);
  return { keys, values: keys.map((_, id) => ({ id })) };
}
