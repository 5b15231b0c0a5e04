/** The command `npm run bench`: runs suites, checks their guards and records their results. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { build } from '../../scripts/build.mjs';
import { Failure, heading, main, red } from '../../scripts/console.mjs';
import { ROOT } from '../../scripts/paths.mjs';
import { setup } from '../../scripts/setup.mjs';
import { Harness } from './harness/harness.mjs';
import { formatJson, formatPage, formatResult, formatSummary, withHeadlines } from './harness/report.mjs';
import { findRegressions, toRecord } from './harness/rows.mjs';

const RESULTS = join(ROOT, 'tests', 'bench', 'results.json');
const BENCHMARKS = join(ROOT, 'docs', 'internals', 'benchmarks.md');
const SUMMARY = join(ROOT, 'docs', 'performance.md');
const README = join(ROOT, 'README.md');

/**
 * The modules in `suites/`, in the order of the page. Each exports a `title`, a `description`, the
 * `parts` of the build that it needs, and `measure(harness)`, which returns rows; see `rows.mjs`.
 */
const NAMES = [
  'visit',
  'return',
  'sync',
  'api',
  'rows',
  'queries',
  'search',
  'peers',
  'text',
  'durable',
  'files',
  'direct',
  'stores',
  'idle',
  'members',
  'accounts',
  'networks',
  'transfers',
  'engine',
  'frames',
  'joining',
  'relay',
  'devices',
  'cluster',
  'lru',
];
const SUITES = new Map();
for (const name of NAMES) {
  const typed = new URL(`suites/${name}.ts`, import.meta.url);
  SUITES.set(name, await import(existsSync(typed) ? typed : `./suites/${name}.mjs`));
}

const FLAGS = ['write', 'force', 'quick', 'no-build', 'help'];
const OPTIONS = Object.fromEntries(FLAGS.map((name) => [name, { type: 'boolean' }]));
const USAGE = `npm run bench -- <suite>... [--write [--force]] [--quick] [--no-build]

${[...SUITES].map(([name, { title }]) => `  ${name.padEnd(12)}${title}`).join('\n')}
  all         Every suite

  --write     Records the results in tests/bench/results.json, and generates the figures of the docs from it
  --force     Lets --write record a result that breaks or loosens a guard. Give the reason in the commit
  --quick     Only checks that a suite runs: tiny sizes, a development build, no guards
  --no-build  Uses the package and the relay as they are. GOSSIPSTORE_RELAY may name another relay`;

await main(async (args) => {
  const { values: options, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  if (options.help || args.length === 0) return console.log(USAGE);
  if (options.write && options.quick) throw new Failure('quick results cannot be recorded', 'leave out one option');
  const names = positionals.includes('all') ? NAMES : positionals;
  const unknown = names.find((name) => !SUITES.has(name));
  if (unknown) throw new Failure(`there is no suite '${unknown}'`, USAGE);

  const profile = options.quick ? 'dev' : 'release';
  const parts = [...new Set(names.flatMap((name) => SUITES.get(name).parts))];
  if (parts.length > 0 && !options['no-build']) {
    await setup(options.quick ? [] : ['release']);
    await build({ profile, parts });
  }

  const results = JSON.parse(readFileSync(RESULTS, 'utf8'));
  const regressions = [];
  for (const name of names) {
    heading(SUITES.get(name).title);
    const result = await Harness.run(SUITES.get(name), profile);
    console.log(`\n${formatResult(result)}`);
    if (options.write) {
      const { rows, refusals } = toRecord(result.rows, results[name]?.rows, options.force);
      regressions.push(...refusals);
      if (refusals.length > 0) regressions.push(`${name} was not recorded; mend the cause, or pass --force`);
      else results[name] = { ...result, rows };
      // After each suite, so that a later failure loses nothing.
      writeFileSync(RESULTS, formatJson(results));
    } else if (!options.quick) regressions.push(...findRegressions(result.rows, results[name]?.rows));
  }
  if (options.write) {
    writeFileSync(BENCHMARKS, formatPage(SUITES, results));
    writeFileSync(SUMMARY, formatSummary(SUITES, results));
    writeFileSync(README, withHeadlines(readFileSync(README, 'utf8'), results));
  }
  for (const regression of regressions) console.error(red(`✗ ${regression}`));
  return regressions.length > 0 ? 1 : 0;
});
