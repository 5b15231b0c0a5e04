// Installs tools, builds, runs a tier of tests and prints how many passed and failed.
//
//   npm test                    the tier `quick`
//   npm test -- --merge         the tier `merge`, as `.ci/run` does
//   npm run gate                that, and then the tier `gate`
//   npm run soak                until Ctrl-C, or for `-- --minutes=60`
//   npm run gate -- cluster api   only these kinds of a tier
//   npm test -- api range       the tests of a kind whose name or file has `range`, up to `merge`
//   npm run gate -- apps --dev  on the debug engine, which is built faster
//
// The last line is always `N passed, N failed`. A kind in which no test ran counts as failed,
// because it proves nothing. Plain `npm test` outside CI skips a kind whose tools cannot be
// installed, and lists it with its remedy.
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { build } from './build.mjs';
import { dim, duration, Failure, green, handleInterruption, heading, main, outputOf, red } from './console.mjs';
import { failed, sum } from './results.mjs';
import { setup } from './setup.mjs';
import { TIERS } from './tiers.mjs';

/** How many lines about a failed test are repeated at the end. */
const DETAIL_LINES_MAX = 24;

/** The command of each tier, and the tests that it adds. */
const COMMANDS = {
  merge: '`.ci/run`: lint, all tests of Rust and the API, Chromium on the published engine',
  gate: '`npm run gate`: Firefox, WebKit, wasm-pack, routers, a cluster, other tools, a rehearsed release',
  soak: '`npm run soak`: simulations and fuzzing until it is stopped',
};

export function parse(args) {
  const flags = Object.fromEntries(['merge', 'gate', 'soak', 'dev'].map((name) => [name, { type: 'boolean' }]));
  let parsed;
  try {
    parsed = parseArgs({ args, options: { ...flags, minutes: { type: 'string' } }, allowPositionals: true });
  } catch (error) {
    throw new Failure(error.message.split('. ')[0], 'choose from: --merge, --gate, --soak, --minutes=N, --dev');
  }
  const { values, positionals } = parsed;
  const minutes = Number(values.minutes ?? Number.POSITIVE_INFINITY);
  if (!(minutes > 0)) throw new Failure('--minutes needs a number', 'for example `npm run soak -- --minutes=60`');
  const flagged = Object.keys(TIERS).findLast((tier) => values[tier]);
  const candidates = flagged ? [flagged] : Object.keys(TIERS);
  const known = [...new Set(candidates.flatMap((tier) => Object.keys(TIERS[tier])))];
  const names = known.filter((name) => positionals.includes(name));
  const filters = positionals.filter((word) => !names.includes(word));
  if (filters.length > 0 && names.length !== 1) {
    throw new Failure(`unknown kind of test: '${filters[0]}'`, `choose from: ${known.join(', ')}`);
  }
  const usesDebugEngine = values.dev || (!flagged && names.length > 0 && !names.includes('size'));
  const kindOf = (tier, name) => {
    const kind = TIERS[tier][name];
    return { ...kind, name, tier, profile: kind.isPublished && !usesDebugEngine ? 'release' : 'dev' };
  };
  const tierOf = (name) => candidates.find((tier) => TIERS[tier][name] && (tier !== 'quick' || filters.length === 0));
  const wholeTiers = flagged === 'gate' ? ['merge', 'gate'] : [flagged ?? 'quick'];
  const kinds =
    names.length > 0
      ? names.map((name) => kindOf(tierOf(name), name))
      : wholeTiers.flatMap((tier) => Object.keys(TIERS[tier]).map((name) => kindOf(tier, name)));
  return { kinds, filters, minutes, isSoak: flagged === 'soak', maySkip: args.length === 0 && !process.env.CI };
}

/**
 * Runs the kinds that have all their tools, and prints the results. Returns the exit code.
 * @param {Map<string, string>} missing the remedy for each tool that is not available
 */
export async function runKinds({ kinds, filters, minutes, isSoak }, missing) {
  const remediesOf = ({ tools = [] }) => tools.flatMap((tool) => missing.get(tool) ?? []);
  const available = kinds.filter((kind) => remediesOf(kind).length === 0);
  const outcomes = [];
  const finish = () =>
    report(
      outcomes,
      kinds.filter((kind) => !available.includes(kind)),
      remediesOf,
    );
  if (isSoak) handleInterruption(() => process.exit(finish()));
  for (const kind of isSoak ? slices(available, minutes) : available) outcomes.push(await runKind(kind, filters));
  return finish();
}

/** Yields the first kind in turn with each other one: the models have found the most faults. */
function* slices([first, ...others], minutes) {
  const deadline = Date.now() + minutes * 60_000;
  const kinds = others.length > 0 ? others.flatMap((kind) => [first, kind]) : [first];
  // A random start, so that short soaks do not all run the same slices.
  for (let slice = randomInt(1_000_000); Date.now() < deadline; slice += 1) {
    yield { ...kinds[slice % kinds.length], cycle: Math.floor(slice / kinds.length) };
  }
}

async function runKind({ name, tier, profile, parts = [], cycle = 0, run }, filters) {
  heading(`${tier}: ${name}`);
  process.env.GOSSIPSTORE_TIER = tier;
  const startedAt = Date.now();
  let results;
  try {
    // The profile chooses only the engine. Optimised programs would take ten minutes to compile.
    for (const part of parts) await build({ profile: part === 'package' ? profile : 'dev', parts: [part] });
    results = await run({ filters, cycle, seed: await firstSeedOf(tier) });
    if (results.passed + results.failed === 0) results = failed('no test ran');
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    results = failed(error.message);
  }
  return { name, tier, took: duration(Date.now() - startedAt), ...results };
}

/** Fixed seeds do not fail an unrelated change. Those of the gate are new, and can be repeated. */
async function firstSeedOf(tier) {
  if (process.env.GOSSIPSTORE_FIRST_SEED) return Number(process.env.GOSSIPSTORE_FIRST_SEED);
  if (tier === 'quick' || tier === 'merge') return 0;
  const commit = tier === 'gate' && (await outputOf('git', ['rev-parse', 'HEAD']));
  return commit ? Number.parseInt(commit.slice(0, 7), 16) : randomInt(2 ** 31);
}

/** Repeats the failures, because the log is long, and prints the table. Returns the exit code. */
function report(outcomes, skipped, remediesOf) {
  const total = sum(outcomes);
  if (total.failed > 0) heading('Failures');
  for (const { name, details } of outcomes) {
    for (const detail of details) {
      const lines = detail.split('\n').filter((line) => line.trim());
      console.log(`  ${red('✗')} ${name}: ${lines.slice(0, DETAIL_LINES_MAX).join('\n      ')}\n`);
    }
  }
  heading('Tests');
  for (const { name, tier, passed, failed, took, note = '' } of outcomes) {
    const counts = `${String(passed).padStart(5)} passed ${String(failed).padStart(4)} failed ${took.padStart(10)}`;
    console.log(
      `  ${failed === 0 ? green('✓') : red('✗')} ${tier} ${name.padEnd(12)} ${counts}  ${dim(note)}`.trimEnd(),
    );
  }
  if (skipped.length > 0) heading('Skipped, because a tool is not available');
  for (const kind of skipped) console.log([`  – ${kind.name}`, ...remediesOf(kind)].join('\n      → '));
  const notRun = Object.keys(COMMANDS).filter((tier) => outcomes.every((outcome) => outcome.tier !== tier));
  if (notRun.length > 0) heading('Tiers that have not run');
  for (const tier of notRun) console.log(`  – ${tier.padEnd(6)}${COMMANDS[tier]}`);
  console.log(`\n${total.passed} passed, ${total.failed} failed`);
  return total.failed === 0 ? 0 : 1;
}

if (import.meta.main) {
  await main(async (args) => {
    try {
      const plan = parse(args);
      const tools = plan.kinds.flatMap(({ tools = [], profile }) => [...tools, profile]);
      return await runKinds(plan, await setup(tools, { areOptional: plan.maySkip }));
    } catch (error) {
      console.error(error instanceof Failure ? `\n${red('✗')} ${error.message}` : error);
      console.log('0 passed, 1 failed');
      return 1;
    }
  });
}
