// Installs tools, builds, runs all kinds of tests and prints how many passed and failed.
//
//   npm test -- rust facade    only these kinds
//   npm test -- facade range   only the tests of a kind that its runner selects by `range`
//   npm test -- --published    the checks of the engine that is published
//   npm run test:long          all cases in all browsers, on the published engine unless `--dev`
//
// The last line is always `N passed, N failed`. A kind in which no test ran counts as failed,
// because it proves nothing. A kind whose tools cannot be installed is skipped and listed with its
// remedy, unless it was named or the variable `CI` is set.
import { build } from './build.mjs';
import { duration, Failure, green, heading, isMain, main, red } from './console.mjs';
import { isLong } from './form.mjs';
import { failed, sum } from './results.mjs';
import { setup } from './setup.mjs';
import { KINDS, PUBLISHED_KINDS } from './test-kinds.mjs';

/** How many lines about a failed test are repeated at the end. */
const DETAIL_LINES_MAX = 24;

async function test(args) {
  const plan = parse(args);
  const tools = [...plan.kinds.flatMap(toolsOf), ...(plan.profile === 'release' ? ['release'] : [])];
  return runKinds(plan, await setup(tools, { areOptional: plan.maySkip }));
}

/**
 * Runs the kinds that have all their tools, and prints the results. Returns the exit code.
 * @param {Map<string, string>} missing the remedy for each tool that is not available
 */
export async function runKinds({ kinds, filters, profile }, missing) {
  const builds = new Map();
  const outcomes = [];
  const skipped = [];
  for (const kind of kinds) {
    const { title, parts = [], run } = kind;
    const remedies = toolsOf(kind).flatMap((tool) => missing.get(tool) ?? []);
    if (remedies.length > 0) {
      skipped.push({ title, remedies });
      continue;
    }
    heading(title);
    const startedAt = Date.now();
    let results;
    try {
      for (const part of parts) {
        // A build that has failed is not tried again for the next kind.
        if (!builds.has(part)) builds.set(part, build({ profile, parts: [part] }));
        await builds.get(part);
      }
      results = await run(filters);
      if (results.passed + results.failed === 0) results = failed('no test ran');
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      results = failed(error.message);
    }
    outcomes.push({ title, took: duration(Date.now() - startedAt), ...results });
  }
  return report(outcomes, skipped);
}

function toolsOf({ tools = [], longTools = [] }) {
  return isLong() ? [...tools, ...longTools] : tools;
}

export function parse(args) {
  const flags = args.filter((arg) => arg.startsWith('--'));
  const unknown = flags.find((flag) => !['--long', '--dev', '--published'].includes(flag));
  if (unknown) throw new Failure(`there is no option ${unknown}`, 'choose from: --long, --dev, --published');
  if (flags.includes('--long')) process.env.GOSSIPSTORE_TESTS = 'long';
  const isRelease = flags.includes('--published') || (flags.includes('--long') && !flags.includes('--dev'));

  const available = flags.includes('--published') ? PUBLISHED_KINDS : KINDS;
  const words = args.filter((arg) => !flags.includes(arg));
  const names = words.filter((word) => Object.hasOwn(available, word));
  const filters = words.filter((word) => !names.includes(word));
  if (filters.length > 0 && !(names.length === 1 && available[names[0]].takesFilters)) {
    throw new Failure(`unknown kind of test: '${filters[0]}'`, `choose from: ${Object.keys(available).join(', ')}`);
  }
  const isDefault = (name) => names.length === 0 && (flags.includes('--long') || !available[name].isLongOnly);
  const chosen = Object.keys(available).filter((name) => isDefault(name) || names.includes(name));
  return {
    kinds: chosen.map((name) => available[name]),
    filters,
    profile: isRelease ? 'release' : 'dev',
    maySkip: names.length === 0 && !process.env.CI,
  };
}

/** Repeats the failures, because the log is long, and prints the table. Returns the exit code. */
function report(outcomes, skipped) {
  const total = sum(outcomes);
  if (total.failed > 0) heading('Failures');
  for (const { title, details } of outcomes) {
    for (const detail of details) {
      const lines = detail.split('\n').filter((line) => line.trim());
      console.log(`  ${red('✗')} ${title}: ${lines.slice(0, DETAIL_LINES_MAX).join('\n      ')}\n`);
    }
  }
  heading('Tests');
  for (const { title, passed, failed, took } of outcomes) {
    const counts = `${String(passed).padStart(5)} passed ${String(failed).padStart(4)} failed`;
    console.log(`  ${failed === 0 ? green('✓') : red('✗')} ${title.padEnd(28)} ${counts} ${took.padStart(10)}`);
  }
  if (skipped.length > 0) heading('Skipped, because a tool is not available');
  for (const { title, remedies } of skipped) console.log([`  – ${title}`, ...remedies].join('\n      → '));
  console.log(`\n${total.passed} passed, ${total.failed} failed`);
  return total.failed === 0 ? 0 : 1;
}

if (isMain(import.meta.url)) {
  await main(async (args) => {
    try {
      return await test(args);
    } catch (error) {
      console.error(error instanceof Failure ? `\n${red('✗')} ${error.message}` : error);
      console.log('0 passed, 1 failed');
      return 1;
    }
  });
}
