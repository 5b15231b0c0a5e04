// Mutation testing: shows that the tests fail when the product is wrong. It changes only a copy of
// the sources, which has a build folder of its own.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { PATCHES } from '../tests/bugs/patches.mjs';
import { Failure, red, run } from './console.mjs';
import { ROOT, TARGET } from './paths.mjs';
import { Dice } from './random.mjs';
import { failed, passed, readLibtest, sum } from './results.mjs';

const COPY = join(TARGET, 'mutation', 'sources');
const env = { CARGO_TARGET_DIR: join(TARGET, 'mutation', 'target') };

/** The code for members, accounts, mailboxes and the disk. */
const MUTATED = [
  'protocol/src/{members,mailbox}/**',
  'core/src/{account,disk,mailbox,membership,roster}/**',
  'net/src/{account,administration,mailbox,storage}/**',
  'relay/src/mailboxes/**',
];
/** Code for tests, and code that only the feature `cluster` compiles. */
const NOT_MUTATED = ['net/src/storage/contract.rs', 'relay/src/mailboxes/{copy,simulated}.rs'];

/** These tests of the product take 10 seconds or more. */
const SLOW = ['schedule', 'no_single_act', 'megabyte_an_hour', 'same_seed', 'an_interruption'];

/** The test suites for mutants. They skip most seeds, so the full tests may catch a survivor. */
const SUITES = {
  replica: { target: '--test=replica' },
  formats: { target: '--test=formats' },
  units: { target: '--lib', args: ['--skip=large_group', '--skip=flood'] },
  product: { target: '--test=product', args: SLOW.map((name) => `--skip=${name}`) },
  schedules: { target: '--test=product', args: ['schedule'], env: { GOSSIPSTORE_SEED: '0..10' } },
  // These mostly wait for sockets and processes.
  network: { target: '--test=integration', args: ['--test-threads=8'] },
};

/** The suites for the mutants of each folder. The first ones notice the most, soonest. */
const SUITES_OF = {
  protocol: ['replica', 'units', 'product', 'schedules'],
  core: ['replica', 'formats', 'units', 'product', 'schedules'],
  net: ['product', 'units', 'schedules', 'network'],
  relay: ['units', 'product', 'network', 'schedules'],
};

/** One slice of the soak. A mutant takes a minute, and one that survives about three. */
const MUTANTS = Number(process.env.GOSSIPSTORE_MUTANTS ?? 8);

/** A mutant has made a suite hang if it takes so many times longer than without it. */
const HANG_FACTOR = 4;
const HANG_MS_MIN = 60_000;

const FAILED_TEST = /^test (\S+) .*FAILED$/m;

/** Applies each deliberate bug, or those whose promise contains a filter. Each must be found. */
export async function findBugs({ filters }) {
  await copySources();
  const results = [];
  const isChosen = ({ promise }) => filters.length === 0 || filters.some((filter) => promise.includes(filter));
  for (const { promise, file, from, to, test } of PATCHES.filter(isChosen)) {
    const source = readFileSync(join(ROOT, file), 'utf8');
    writeFileSync(join(COPY, file), source.replace(from, to));
    const args = ['test', '--locked', '--workspace', `--test=${test.program}`, '--', '--exact', test.name];
    const options = { cwd: COPY, env: { ...env, GOSSIPSTORE_SEED: `0..${test.seeds}` }, mayFail: true };
    const { output } = await run(`against "${promise}"`, 'cargo', args, options);
    writeFileSync(join(COPY, file), source);
    // A patch that does not compile has no failed test either.
    results.push(readLibtest(output).failed > 0 ? passed() : failed(`not found: ${promise}\n${output.slice(-2_000)}`));
  }
  return sum(results);
}

/**
 * Runs the Rust tests against a random sample of the mutants of `cargo mutants`, or against those
 * whose name contains a filter. It prints the survivors, each of which needs a test, or shows code
 * without an effect. Some always survive, so a sample fails only if most of it does.
 *
 * `cargo mutants` could run the tests itself, but it would build all programs for each mutant, and
 * go on after the first failed test.
 */
export async function catchMutants({ filters, seed }) {
  await copySources();
  const limits = await measureLimits();
  const isChosen = ({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter));
  const candidates = (await listMutants()).filter(isChosen);
  const wanted = filters.length > 0 ? candidates.length : MUTANTS;
  const dice = new Dice(seed);
  const survivors = [];
  let caught = 0;
  while (caught + survivors.length < wanted && candidates.length > 0) {
    const [mutant] = candidates.splice(dice.below(candidates.length), 1);
    const outcome = await testMutant(mutant, limits);
    if (outcome.is === 'caught') caught += 1;
    if (outcome.is === 'survived') survivors.push(mutant.name);
    console.log(`${outcome.is === 'survived' ? red(outcome.is) : outcome.is}: ${mutant.name} ${outcome.by ?? ''}`);
  }
  const note = `${caught} of ${caught + survivors.length} caught, from seed ${seed}`;
  const results = { passed: caught, failed: 0, details: [] };
  return { ...(survivors.length > caught ? sum([results, ...survivors.map(failed)]) : results), note };
}

async function listMutants() {
  const files = [...MUTATED.map((glob) => `--file=${glob}`), ...NOT_MUTATED.map((glob) => `--exclude=${glob}`)];
  const args = ['mutants', '--list', '--json', '--workspace', ...files];
  return JSON.parse((await run('the list of mutants', 'cargo', args, { cwd: COPY, env })).output);
}

/** Runs each suite without a mutant, which must pass. Returns their time limits. */
async function measureLimits() {
  const limits = {};
  for (const suite of Object.keys(SUITES)) {
    await buildSuite(suite);
    const startedAt = Date.now();
    await runSuite(suite);
    limits[suite] = Math.max(HANG_MS_MIN, HANG_FACTOR * (Date.now() - startedAt));
  }
  return limits;
}

/** @returns {Promise<{ is: 'caught' | 'survived' | 'unviable', by?: string }>} */
async function testMutant({ file, diff }, limits) {
  const source = readFileSync(join(COPY, file), 'utf8');
  writeFileSync(join(COPY, file), applyDiff(source, diff));
  try {
    for (const suite of SUITES_OF[file.split('/')[0]]) {
      const built = await buildSuite(suite, { mayFail: true });
      if (/^error: could not compile/m.test(built.output)) return { is: 'unviable' };
      if (built.code !== 0) throw new Failure(`cargo has failed:\n${built.output.slice(-2_000)}`);
      const options = { mayFail: true, limitMs: limits[suite], stopAt: FAILED_TEST };
      const { code, output } = await runSuite(suite, options);
      if (code !== 0) return { is: 'caught', by: `(${FAILED_TEST.exec(output)?.[1] ?? `${suite} hangs or crashes`})` };
    }
    return { is: 'survived' };
  } finally {
    writeFileSync(join(COPY, file), source);
  }
}

function buildSuite(suite, options) {
  const args = ['test', '--locked', '--workspace', SUITES[suite].target, '--no-run'];
  return run(`build ${suite}`, 'cargo', args, { cwd: COPY, env, ...options });
}

function runSuite(suite, options) {
  const { target, args = [], env: ofSuite } = SUITES[suite];
  const settings = { cwd: COPY, env: { ...env, ...ofSuite }, ...options };
  return run(`run ${suite}`, 'cargo', ['test', '--locked', '--workspace', target, '--', ...args], settings);
}

/** Applies a unified diff. It begins at the last hunk, so that the line numbers stay right. */
function applyDiff(source, diff) {
  const lines = source.split('\n');
  for (const hunk of diff.split(/^@@ -/m).slice(1).reverse()) {
    const [header, ...changes] = hunk.split('\n');
    const [first, count] = header.match(/\d+/g).map(Number);
    const kept = changes.filter((line) => /^[ +]/.test(line));
    lines.splice(first - 1, count, ...kept.map((line) => line.slice(1)));
  }
  return lines.join('\n');
}

/** Brings the copy up to date. Unchanged files keep their times, so cargo does not compile them. */
async function copySources() {
  const { output } = await run('the list of sources', 'git', ['ls-files', '-z']);
  const files = new Set(output.split('\0').filter((file) => file && existsSync(join(ROOT, file))));
  for (const file of files) {
    const [bytes, copy] = [readFileSync(join(ROOT, file)), join(COPY, file)];
    mkdirSync(dirname(copy), { recursive: true });
    if (!existsSync(copy) || !bytes.equals(readFileSync(copy))) writeFileSync(copy, bytes);
  }
  for (const entry of readdirSync(COPY, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && !files.has(relative(COPY, path))) rmSync(path);
  }
}
