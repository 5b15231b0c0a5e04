/**
 * Measures durable storage in headless Chromium on this machine, and compares it with Yjs with
 * y-indexeddb, PouchDB, idb-keyval and plain IndexedDB in the same run: `npm run bench -- durable`.
 * `--write` saves the report as `docs/durable.md`. Needs `npm run build` before, and about
 * twenty minutes.
 *
 * Exits with status 1 if a bar is missed. A store that reports to be in memory is not measured,
 * unless `--memory` is given, which is only for testing the benchmark itself.
 */

import { writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { Failure, main } from '../scripts/console.mjs';
import { ROOT } from '../scripts/paths.mjs';
import { barTable, number } from './bars.mjs';
import { batches } from './durable/batches.mjs';
import { KEY_BYTES, VALUE_BYTES } from './durable/entries.mjs';
import { filling, overwriting } from './durable/filling.mjs';
import { opening } from './durable/opening.mjs';
import { rates } from './durable/rates.mjs';
import { World } from './durable/world.mjs';
import { machine, median, ratio } from './measure.mjs';

const ENTRIES = 100_000;
const FILLS = 5;
const BATCH = 1_000;
const OPENINGS = 9;
const RATES = 9;
const IN_FLIGHT = 64;
const OVERWRITES = 10;
/**
 * How many bytes an entry may take besides its key and value, before the bar's factor is applied.
 */
const OVERHEAD_BYTES = 16;

await main(async (args) => {
  const unknown = args.find((arg) => !['--write', '--memory'].includes(arg));
  if (unknown !== undefined) throw new Failure(`unknown option ${unknown}`, 'use --write or --memory');
  const memory = args.includes('--memory');
  if (memory && args.includes('--write')) {
    throw new Failure('results measured in memory cannot be saved', 'leave out --write, or --memory');
  }
  const [load] = loadavg();
  const world = await World.open();
  try {
    const progress = (what) => console.error(`  … ${what}`);
    const { version, kinds } = await look(world, memory);
    progress(`${ENTRIES} entries into an empty profile, ${FILLS} times`);
    const { times, stored } = await filling(world, FILLS, ENTRIES);
    progress(`opening the stored data, ${OPENINGS} times`);
    const opened = await opening(world, stored, OPENINGS, ENTRIES);
    progress(`batches of ${BATCH}, then reading all, ${FILLS} times`);
    const batched = await batches(world, FILLS, ENTRIES, BATCH);
    progress(`single writes, ${RATES} times`);
    const rated = await rates(world, RATES, IN_FLIGHT);
    progress(`all entries overwritten, ${OVERWRITES} times`);
    const overwritten = await overwriting(world, stored, OVERWRITES, ENTRIES);
    const { text, short } = report({
      world,
      times,
      stored,
      opened,
      batched,
      rated,
      overwritten,
      version,
      kinds,
      load,
      args,
    });
    console.log(text);
    if (args.includes('--write')) writeFileSync(join(ROOT, 'docs', 'durable.md'), text);
    return short > 0 ? 1 : 0;
  } finally {
    await world.close();
  }
});

/**
 * Opens every contender once, to find problems before the long measurements start. Returns the
 * browser's version and where each contender stores its data.
 */
async function look(world, memory) {
  let version;
  const kinds = {};
  for (const contender of world.contenders) {
    const visit = await world.profile().visit(contender);
    version = visit.version;
    kinds[contender.name] = visit.opened.kind;
    await visit.leave();
    if (visit.opened.kind !== 'indexeddb' && !memory) {
      throw new Failure(
        `${contender.title} stores its data in ${visit.opened.kind}, so the results would not be about durable storage`,
        'build a package with durable storage; to test the benchmark itself, add -- --memory',
      );
    }
  }
  return { version, kinds };
}

function report({ world, times, stored, opened, batched, rated, overwritten, version, kinds, load, args }) {
  const openedMs = (name) => opened[name].map(({ ms }) => ms);
  const longest = (name) => opened[name].map(({ longestTask }) => longestTask);
  const above = openedMs('gossipstore').map((ms, run) => ms - openedMs('raw-indexeddb')[run]);
  const plainBytes = ENTRIES * (KEY_BYTES + VALUE_BYTES + OVERHEAD_BYTES);
  const bars = [
    ['open to first read, over that of y-indexeddb', 0.25, ratio(openedMs('gossipstore'), openedMs('y-indexeddb'))],
    ["open to first read, above IndexedDB's, ms", 60, median(above)],
    ['open and read all, over that of y-indexeddb', 1, ratio(batched.read.gossipstore, batched.read['y-indexeddb'])],
    ['longest task while opening and 2 s after, ms', 50, median(longest('gossipstore'))],
    [
      "durable writes one at a time, over IndexedDB's, at least",
      1,
      ratio(rated.single.gossipstore, rated.single['raw-indexeddb']),
      'at least',
    ],
    [
      `durable writes with ${IN_FLIGHT} in flight, over IndexedDB's one at a time, at least`,
      10,
      ratio(rated.many.gossipstore, rated.single['raw-indexeddb']),
      'at least',
    ],
    [
      "keys a second of `setMany`, over y-indexeddb's, at least",
      1,
      ratio(times['y-indexeddb'], times.gossipstore),
      'at least',
    ],
    [
      `the same in batches of ${BATCH}`,
      1,
      ratio(batched.written['y-indexeddb'], batched.written.gossipstore),
      'at least',
    ],
    ['bytes of files for each entry', 60, stored.gossipstore.bytes.files / ENTRIES],
    [`bytes of records, over key + value + ${OVERHEAD_BYTES}`, 1.2, stored.gossipstore.bytes.records / plainBytes],
    [`the same after all was overwritten ${OVERWRITES} times`, 1.5, overwritten.gossipstore.records / plainBytes],
  ];
  const { table: reached, short } = barTable(bars);
  const megabytes = (bytes) => (bytes / 1_000_000).toFixed(1);
  const table = (cells, contenders = world.contenders) =>
    contenders.map((contender) => `| ${[contender.title, ...cells(contender)].join(' | ')} |`).join('\n');
  const spread = (numbers) => [median(numbers), Math.min(...numbers), Math.max(...numbers)].map(number);
  const bytes = (measured) =>
    measured ? [measured.records, measured.estimate, measured.files].map(megabytes) : ['–', '–', '–'];
  const text = `# Durable storage, measured

${ENTRIES.toLocaleString('en')} entries with keys of ${KEY_BYTES} bytes and values of ${VALUE_BYTES}
bytes as JSON, in headless Chromium ${version}. Each library has its own origin and its own profile
on the disk. Its script is bundled, and loaded again for each page.
${kinds.gossipstore === 'memory' ? '\n**This store was in memory, so its figures say nothing about durable storage.**\n' : ''}
* machine: ${machine()}; load ${load.toFixed(2)} at the start
* command: \`${['npm run bench -- durable', ...args].join(' ')}\`, after \`npm run build\`

${reached}

Each run of one library is compared with the neighbouring run of the other. A bar's ratio or
difference is the median over all runs.

## From opening the page to the first read

Milliseconds from the navigation to the value of one key, in a browser that was just started, in
${OPENINGS} runs. The operating system may still have the files in memory. *Longest task*: the
longest task of the page until 2 s after the read; 0 means that none took more than 50 ms.
*JavaScript* and *wasm*: memory in MB after a garbage collection.

| | median | least | most | longest task, median | longest task, most | JavaScript | wasm |
|---|---:|---:|---:|---:|---:|---:|---:|
${table(({ name }) => [
  ...spread(openedMs(name)),
  number(median(longest(name))),
  number(Math.max(...longest(name))),
  megabytes(median(opened[name].map(({ memory }) => memory.javascript))),
  megabytes(median(opened[name].map(({ memory }) => memory.wasm))),
])}

## Single writes

New keys stored per second, in ${RATES} runs of one second each. *Strict*: a write is done when it
is on the disk. *Relaxed*: a write is done when the operating system has accepted it, which is the
default in Chromium.

| | durability | one at a time, median | least | most | ${IN_FLIGHT} in flight, median | least | most |
|---|---|---:|---:|---:|---:|---:|---:|
${table(({ name, durability }) => [
  kinds[name] === 'memory' ? 'none' : durability,
  ...spread(rated.single[name]),
  ...spread(rated.many[name]),
])}

## All entries at once

Keys stored per second in an empty profile, with \`setMany\`, one transaction of a Yjs document, one
transaction of IndexedDB, or \`bulkDocs\`.

| | runs | median | least | most |
|---|---:|---:|---:|---:|
${table(({ name }) => [times[name].length, ...spread(times[name].map((ms) => (ENTRIES * 1_000) / ms))])}

## In batches, and reading all

Keys stored per second in awaited batches of ${BATCH}. Then the browser is started again: milliseconds
from the navigation until all values have been read. Medians of ${FILLS} runs.

| | keys per second | all read after |
|---|---:|---:|
${table(
  ({ name }) => [(ENTRIES * 1_000) / median(batched.written[name]), median(batched.read[name])].map(number),
  world.contenders.filter(({ name }) => batched.read[name].length > 0),
)}

## On disk

Sizes in MB. Keys and values plus ${OVERHEAD_BYTES} bytes for each entry would take
${megabytes(plainBytes)} MB. *Records*: the total size of all keys and values in the database, once
it no longer changes. Objects are counted as JSON, and indexes are not counted. *Estimate*: the
storage in use as the browser estimates it. *Files*: the size of the database files, which the
browser compacts at times of its own choice.

| | records | estimate | files | overwritten ${OVERWRITES} times: records | estimate | files |
|---|---:|---:|---:|---:|---:|---:|
${table(({ name }) => [...bytes(stored[name].bytes), ...bytes(overwritten[name])])}
`;
  return { text, short };
}
