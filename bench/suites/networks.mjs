/**
 * Measures real browsers behind routers, beside y-webrtc: `npm run bench -- networks`. Needs root
 * on Linux, `npm run setup`, `npm run build` and half an hour. Names of tables select some of them.
 * `--write` puts the tables into `docs/networks.md`. `--before=FOLDER` adds a column for another
 * checkout that has been built, and `--alone` leaves out y-webrtc.
 *
 * Exits with status 1 if a bar is missed.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { hasNamespaces } from '../e2e/netlab/host.mjs';
import { Failure, main, run } from '../scripts/console.mjs';
import { PACKAGE_DIST, ROOT, relayBinary } from '../scripts/paths.mjs';
import { number } from './bars.mjs';
import { machine, median } from './measure.mjs';
import { gossipStore, inLaboratory, Y_WEBRTC } from './networks/contenders.mjs';
import { MEASUREMENTS } from './networks/measurements.mjs';
import { paths } from './networks/paths.mjs';

const PAGE = join(ROOT, 'docs', 'networks.md');
const OPTIONS = { write: { type: 'boolean' }, alone: { type: 'boolean' }, before: { type: 'string' } };
const SHORT = '**falls short**';

await main(async (args) => {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  if (!hasNamespaces())
    throw new Failure('network namespaces cannot be made', 'run `npm run setup` and this as root on Linux');
  const contenders = [gossipStore('GossipStore', PACKAGE_DIST, relayBinary('release'))];
  if (values.before) {
    const built = ['wasm/dist', 'target/release/gossipstore-relay'].map((path) => resolve(values.before, path));
    contenders.push(gossipStore('before', ...built));
  }
  if (!values.alone) contenders.push(Y_WEBRTC);
  const tables = { paths: paths(contenders[0]), groups: groups() };
  for (const [name, measurements] of Object.entries(MEASUREMENTS)) tables[name] = compare(measurements, contenders);
  const unknown = positionals.find((name) => !Object.hasOwn(tables, name));
  if (unknown) throw new Failure(`there is no table '${unknown}'`, `use ${Object.keys(tables).join(', ')}`);
  let isShort = false;
  for (const name of positionals.length > 0 ? positionals : Object.keys(tables)) {
    const rows = [];
    for await (const row of tables[name]) {
      console.log(row);
      rows.push(row);
      isShort ||= row.includes(SHORT);
    }
    if (values.write) write(name, rows.join('\n'));
  }
  if (values.write) write('machine', `Machine: ${machine()}.`);
  return isShort ? 1 : 0;
});

/** Yields the rows of a table with a column for each contender. */
async function* compare(measurements, contenders) {
  yield `| | ${contenders.map(({ title }) => title).join(' | ')} | bar |\n|---|${'---:|'.repeat(contenders.length)}---|`;
  for (const measurement of measurements) {
    const columns = [];
    for (const contender of contenders) {
      columns.push(repeat(measurement, contender, contender === contenders[0]));
      if (!measurement.isQuiet) await columns.at(-1);
    }
    const results = await Promise.all(columns);
    for (const [at, [label, bar]] of measurement.rows.entries()) {
      const medians = results.map((runs) => median(runs.map((numbers) => numbers?.[at] ?? Number.POSITIVE_INFINITY)));
      const cells = medians.map((value) => (Number.isFinite(value) ? number(value) : 'given up'));
      const verdict = bar ? `≤ ${bar} ${medians[0] <= bar ? 'holds' : SHORT}` : '';
      yield `| ${[label, ...cells, verdict].join(' | ')} |`;
    }
  }
}

/** Returns the result of each round. A rival that has failed once is not waited for again. */
async function repeat({ run, rounds = 3 }, contender, isOurs) {
  const results = [];
  while (results.length < rounds && (isOurs || !results.includes(undefined))) {
    results.push(await inLaboratory(contender, run));
    console.error(`  … ${contender.title}: ${results.at(-1) ?? 'given up'}`);
  }
  return results;
}

/** Yields the tables that the long form of the tests of large groups prints. */
async function* groups() {
  const args = ['test', '--locked', '--workspace', '--tests', 'large_group', '--', '--nocapture', '--test-threads=1'];
  const { output } = await run('large groups', 'cargo', args, { env: { GOSSIPSTORE_TESTS: 'long' } });
  yield output
    .match(/(?:^\|.*\n)+/gm)
    .join('\n')
    .trim();
}

/** Replaces the text between two comments of the page. */
function write(name, text) {
  const between = new RegExp(`(?<=<!-- ${name} -->\\n)[^]*?(?=<!-- end -->)`);
  writeFileSync(
    PAGE,
    readFileSync(PAGE, 'utf8').replace(between, () => `\n${text}\n\n`),
  );
}
