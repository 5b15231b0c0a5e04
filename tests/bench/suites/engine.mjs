import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { higher, lower, OURS, processorLimit } from '../harness/rows.mjs';
import { measureMerge, measureSession } from './engine/rivals.mjs';

export const title = 'The engine';
export const description = `The replica as native code on one thread, in processor time. Keys have 12 bytes, values
50 random bytes. A session follows scattered changes at one of two equal replicas: of ten changes, eight overwrite,
one deletes and one inserts. Its bytes count both directions, and the framing only for GossipStore.
\`core/tests/vectors/cost.json\` has the bytes of other kinds of changes. Rates are for 100,000 keys; each put is a
transaction, including gossip and storage. A *step* blocks the thread; steps and memory are for a million keys.`;
export const parts = [];

const RIVALS = ['Yjs', 'Loro'];
const EXACT = { exact: true };
/** A page draws a frame every 16 ms. */
const STEP_GUARD = processorLimit(16);

/** By criterion's name of a bench in `rates.rs`: its title, and the limit of its guard. */
const RATES = {
  'put/new': ['put of a new key', 150_000],
  'put/overwrite': ['put over a key', 100_000],
  'hash/one write each': ['only the hash of a put'],
  'get/present': ['get', 900_000],
  'scan/range': ['scan of a range'],
  'scan/prefix': ['scan of a prefix'],
  'scan/all': ['scan of all keys'],
  'gossip/one write each': ['received gossip, transactions of one write'],
  'gossip/a hundred writes each': ['received gossip, transactions of 100 writes'],
  'session/10 changes': ['session with 10 changes'],
  'session/1000 changes': ['session with 1,000 changes'],
  'session/10000 changes': ['session with 10,000 changes'],
};

const format = (count) => count.toLocaleString('en');

export async function measure(harness) {
  const [figures] = await harness.cargoBench('core', 'figures', ['--out', harness.folder]);
  const [memory] = await harness.cargoBench('core', 'memory');
  await harness.cargoBench('core', 'rates', harness.scale([], ['--quick']));
  return [
    ...(await sessionRows(harness, figures)),
    ...rateRows(harness),
    lower('a fresh replica receives a million keys', 'ms', figures.steps[0].totalMillis, processorLimit(3_000)),
    ...figures.steps.map(({ work, longestMillis }) => lower(`longest step: ${work}`, 'ms', longestMillis, STEP_GUARD)),
    lower('memory of a written key, besides key and value', 'bytes', memory.keys.index, { limit: 120 }),
    lower('memory of a received key, besides key and value', 'bytes', memory.keys.takenInIndex, { limit: 120 }),
    lower('memory of a deleted key', 'bytes', memory.keys.deleted, { limit: 0.5 }),
    lower('… more after it was written and deleted again', 'bytes', memory.keys.deletedAgain, { limit: 0.5 }),
    lower('memory of the full record of removals', 'bytes', memory.ring.bytes, EXACT),
    ...figures.authors.flatMap(({ authors, first, later }, index) => [
      lower(`${format(authors)} authors: first session, 10 changes`, 'bytes', first.bytes, EXACT),
      lower(`${format(authors)} authors: later session, 10 changes`, 'bytes', later.bytes, EXACT),
      lower(`${format(authors)} authors: longest step`, 'ms', Math.max(first.longestMillis, later.longestMillis)),
      lower(`${format(authors)} authors: memory of each`, 'bytes', memory.authors[index].bytes),
    ]),
  ];
}

async function sessionRows(harness, { sessions, together, history }) {
  const rows = [];
  for (const { keys, changes, bytes } of sessions) {
    const values = { [OURS]: bytes };
    for (const name of RIVALS) values[name] = measureSession(name, harness.folder, keys, changes);
    rows.push(lower(`session after ${format(changes)} changes of ${format(keys)} keys`, 'bytes', values, EXACT));
  }
  const merge = await harness.rounds('merges', 3, RIVALS, (name) => measureMerge(name, harness.folder, together.keys));
  return [
    ...rows,
    lower('session after both wrote the same 100,000 keys', 'bytes', { [OURS]: together.bytes, ...merge.bytes }, EXACT),
    lower('… its time', 'ms', { [OURS]: together.millis, ...merge.millis }, { rival: 'Yjs' }),
    lower(
      'first session for 1,000 keys, each overwritten 100 times and deleted before',
      'bytes',
      history.wornBytes,
      EXACT,
    ),
  ];
}

function rateRows(harness) {
  return Object.entries(RATES).map(([name, [what, limit]]) => {
    const read = (file) => JSON.parse(readFileSync(join(harness.folder, 'criterion', name, 'new', file), 'utf8'));
    const rate = (read('benchmark.json').throughput.Elements * 1e9) / read('estimates.json').median.point_estimate;
    return higher(what, 'keys/s', rate, limit && processorLimit(limit));
  });
}
