// The test runners. Each function returns a `Run`, or is one.
import { readdirSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { DEBUG_ENGINE_ENV } from '../wasm/scripts/engine.mjs';
import { WASM_TESTS } from './build.mjs';
import { startClusterServices } from './cluster-services.mjs';
import { duration, run } from './console.mjs';
import { childEnv, findChromedriver, findFirefox, npmBin, ROOT, TOOLS, TOOLS_BIN, withFolder } from './paths.mjs';
import { failed, passed, readJUnit, readLibtest, sum } from './results.mjs';
import { asRoot } from './root.mjs';

/**
 * @typedef {{ filters: string[], seed: number, cycle: number }} Context `filters` select tests by
 * name or file. Random tests take their seeds from `seed` on. `cycle` counts the soak's repetitions
 * @typedef {(context: Context) => Promise<import('./results.mjs').Results>} Run
 */

/** Ends a runner that hangs. Several times the longest duration, with compilation. */
const TIMEOUT_MS = 60 * 60_000;

/** More seeds than any test takes in one round. */
const SEEDS_PER_ROUND = 10_000;

const WASM_ENV = {
  ...DEBUG_ENGINE_ENV,
  // By default the runner ends a whole program after 20 seconds.
  WASM_BINDGEN_TEST_TIMEOUT: '300',
  CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUNNER: 'wasm-bindgen-test-runner',
};

export const inTurn = (first, second) => async (context) => sum([await first(context), await second(context)]);

/** Filters replace the selection of both, so then only the second runs. */
export const sideBySide = (first, second) => (context) =>
  context.filters.length > 0 ? second(context) : Promise.all([first(context), second(context)]).then(sum);

/** Repeats random tests with further seeds, until one fails or the minutes have passed. */
export const inRounds = (minutes, runRound) => async (context) => {
  const rounds = [];
  const deadline = Date.now() + minutes * 60_000;
  do rounds.push(await runRound({ ...context, seed: context.seed + rounds.length * SEEDS_PER_ROUND }));
  while (Date.now() < deadline && rounds.at(-1).failed === 0 && rounds.at(-1).passed > 0);
  return { ...sum(rounds), note: `${rounds.length} rounds from seed ${context.seed}` };
};

/** Runs one of these scripts as a single test. */
export const script =
  (name, ...args) =>
  () =>
    run(name, process.execPath, [join('scripts', name), ...args], { show: true }).then(passed);

/** `--workspace` gives every run the same features, so that no crate is compiled twice. */
export const cargo =
  (targets, selection = []) =>
  (context) => {
    const isIgnored = selection.includes('--ignored');
    const names = context.filters.length > 0 ? [...context.filters, ...(isIgnored ? ['--ignored'] : [])] : selection;
    const command = ['cargo', 'test', '--locked', '--workspace', '--no-fail-fast', ...targets, '--', ...names];
    return runner(command, { env: envOf(context) }, readLibtest);
  };

/** Runs the tests of the relay's command on clusters, with real PostgreSQL and SeaweedFS. */
export function onCluster({ filters }) {
  return withFolder(async (folder) => {
    const { env, stop } = await startClusterServices(folder);
    const targets = ['--workspace', '--features=gossipstore-relay/cluster', '--lib', '--test=integration'];
    const names = filters.length > 0 ? filters : ['command::', 'cluster::'];
    return runner(['cargo', 'test', '--locked', ...targets, '--', ...names], { env }, readLibtest).finally(stop);
  });
}

/** Tests the bindings and the WebRTC transport in Chromium, with wasm-bindgen's runner. */
export function wasmTests() {
  const env = { ...WASM_ENV, CHROMEDRIVER: findChromedriver() };
  return runner(['cargo', 'test', '--locked', '--no-fail-fast', ...WASM_TESTS], { env }, readLibtest);
}

/** Runs the same tests through wasm-pack, which takes minutes to install, and adds Firefox. */
export function wasmPack() {
  return withFolder(async (folder) => {
    // geckodriver finds Firefox through `PATH`.
    symlinkSync(findFirefox(), join(folder, 'firefox'));
    const env = { ...WASM_ENV, PATH: [folder, childEnv().PATH].join(delimiter) };
    const browsers = [
      ['--headless', '--chrome', '--chromedriver', findChromedriver()],
      ['--headless', '--firefox', '--geckodriver', join(TOOLS_BIN, 'geckodriver')],
    ];
    const runs = ['wasm', 'webrtc'].flatMap((crate) => browsers.map((browser) => [...browser, crate]));
    const results = [];
    for (const args of [...runs, ['--node', 'wasm', '--test', 'directory']])
      results.push(await runner(['wasm-pack', 'test', ...args, '--profile', 'npm-debug'], { env }, readLibtest));
    return sum(results);
  });
}

/**
 * Runs the tests of folders with Node's runner. `launcher` starts it. The patterns `only` and
 * `except` select tests by their names, unless the command line has filters.
 */
export const nodeTests =
  (folders, { launcher = [], only, except } = {}) =>
  ({ filters }) => {
    const files = folders.flatMap((folder) => readdirSync(join(ROOT, folder)).map((name) => join(folder, name)));
    const named = (patterns) => patterns.map((pattern) => `--test-name-pattern=${pattern}`);
    const ofKind = [...named(only ? [only] : []), ...(except ? [`--test-skip-pattern=${except}`] : [])];
    return withJUnit((report) => ({
      command: [
        ...[...launcher, process.execPath, '--test', ...(filters.length > 0 ? named(filters) : ofKind)],
        ...['--test-reporter=spec', '--test-reporter-destination=stdout'],
        ...['--test-reporter=junit', `--test-reporter-destination=${report}`],
        ...files.filter((file) => file.endsWith('.test.mjs')),
      ],
    }));
  };

export const vitest =
  (folder, ...args) =>
  (context) => {
    const command = [npmBin('vitest'), 'run', ...context.filters, ...args, '--reporter=default', '--reporter=junit'];
    const options = { cwd: join(ROOT, folder), env: envOf(context) };
    return withJUnit((report) => ({ command: [...command, `--outputFile=${report}`], ...options }));
  };

export const playwright =
  (folder, ...args) =>
  (context) =>
    withJUnit((report) => ({
      command: playwrightCommand(context, args),
      cwd: join(ROOT, folder),
      env: { ...envOf(context), PLAYWRIGHT_JUNIT_OUTPUT_FILE: report },
    }));

/** Runs tests that make network namespaces. Only their runner is root, and not the build. */
export const asRootPlaywright =
  (...args) =>
  (context) => {
    const isInherited = ([name]) => /^(PATH|CI|CARGO_TARGET_DIR|GOSSIPSTORE_.+)$/.test(name);
    const env = { ...Object.fromEntries(Object.entries(childEnv()).filter(isInherited)), GOSSIPSTORE_TOOLS: TOOLS };
    // Root must leave no files in the checkout, where the user could not remove them.
    const withOutputFolder = ['sh', '-c', 'folder=$(mktemp -d) && "$@" --output="$folder" && rm -r "$folder"', 'sh'];
    const command = [...withOutputFolder, ...playwrightCommand(context, args), `--global-timeout=${TIMEOUT_MS}`];
    return withJUnit((report) => ({
      command: asRoot(command, { ...env, PLAYWRIGHT_JUNIT_OUTPUT_FILE: report }).flat(),
      cwd: join(ROOT, 'tests', 'e2e'),
      // A limit would detach sudo from the terminal, for which it has cached the password.
      limitMs: undefined,
    }));
  };

/** A kind may consist of several runs, and fails only if all of them are empty. */
function playwrightCommand({ filters }, args) {
  return [npmBin('playwright'), 'test', ...filters, '--reporter=list,junit', '--pass-with-no-tests', ...args];
}

function envOf({ seed, cycle }) {
  const env = { GOSSIPSTORE_FIRST_SEED: `${seed}`, PROPTEST_RNG_SEED: `${seed}` };
  return { ...env, GOSSIPSTORE_EXPLORATION: process.env.GOSSIPSTORE_EXPLORATION ?? `${cycle}` };
}

/** Runs the runner that `describe` returns for the path of a JUnit report, and reads the report. */
function withJUnit(describe) {
  return withFolder((folder) => {
    const report = join(folder, 'report.xml');
    const { command, ...options } = describe(report);
    return runner(command, options, () => readJUnit(report));
  });
}

/** Runs a runner and shows its output. If it fails without a failed test, that counts as one. */
async function runner([program, ...args], given, readResults) {
  const options = { show: true, mayFail: true, limitMs: TIMEOUT_MS, ...given };
  const { code, output, timedOut } = await run(program, program, args, options);
  const results = await readResults(output);
  if (timedOut) return sum([results, failed(`timed out after ${duration(TIMEOUT_MS)}`)]);
  if (code !== 0 && results.failed === 0) return sum([results, failed(`ended with code ${code}; see above`)]);
  return results;
}
