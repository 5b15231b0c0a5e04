// The kinds of tests, and how each is run.
import { readdirSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { checkDownload } from '../wasm/scripts/download.mjs';
import { WASM_TESTS } from './build.mjs';
import { duration, run } from './console.mjs';
import { isLong } from './form.mjs';
import { fuzzBriefly } from './fuzz.mjs';
import {
  childEnv,
  findChromedriver,
  findFirefox,
  npmBin,
  PACKAGE_DIST,
  ROOT,
  TOOLS,
  TOOLS_BIN,
  withFolder,
} from './paths.mjs';
import { failed, passed, readJUnit, readLibtest, sum } from './results.mjs';
import { asRoot } from './root.mjs';
import { startS3 } from './s3.mjs';
import { BARE_TARGET } from './versions.mjs';

/** Ends a runner that hangs. Several times the longest duration, with compilation. */
const SHORT_FORM_TIMEOUT_MS = 30 * 60_000;

const PAGES_AND_RELAY = ['package', 'testPrograms', 'demo', 'notes', 'testPage', 'playground', 'examples'];

/**
 * The kinds in the order in which they run: those that fail quickly come first. `tools` are set up
 * and `parts` are built before `run`, which resolves to the results. One that `isLongOnly` runs in
 * the short form only if it is named. The long form also needs the `longTools`.
 */
export const KINDS = {
  scripts: { title: 'scripts', run: () => nodeTests(['scripts', 'wasm/scripts', 'tests/bench/harness']) },
  bare: { title: 'core without an OS', tools: ['bare'], run: bare },
  rust: { title: 'Rust', parts: ['testPrograms'], takesFilters: true, run: rust },
  s3: { title: 'relay with a bucket', tools: ['s3'], isLongOnly: true, run: s3 },
  fuzz: { title: 'fuzzing', tools: ['fuzz'], run: fuzzBriefly },
  facade: { title: 'API', tools: ['chromium'], parts: ['package', 'testPrograms'], ...vitest('wasm') },
  demo: { title: 'demo', parts: ['package'], ...vitest('web-demo') },
  wasm: {
    title: 'wasm in browsers and Node',
    tools: ['chromium', 'wasmTests'],
    longTools: ['firefox'],
    parts: ['package'],
    run: wasm,
  },
  interop: {
    title: 'with js-libp2p',
    tools: ['chromium'],
    parts: ['testPrograms', 'interop'],
    ...playwright('tests/interop'),
  },
  e2e: {
    title: 'e2e in Chromium',
    tools: ['chromium', 'faketime'],
    parts: [...PAGES_AND_RELAY, 'docs'],
    ...playwright('tests/e2e', ['--project=chromium'], ['--project=chromium-alone']),
  },
  chaos: {
    title: 'under crashes and bad lines',
    tools: ['chromium'],
    parts: ['package', 'testPrograms'],
    // Members in Node mostly wait, so three runs fit beside each other.
    ...playwright('tests/e2e', ['--project=chaos', '--workers=3']),
  },
  firefox: {
    title: 'e2e in Firefox',
    tools: ['chromium', 'firefox'],
    parts: PAGES_AND_RELAY,
    ...playwright('tests/e2e', ['--project=firefox', '--project=*-first', '--workers=1']),
  },
  deployment: {
    title: 'deployment and routers',
    tools: ['chromium', 'firefox', 'netlab'],
    parts: PAGES_AND_RELAY,
    takesFilters: true,
    run: deployment,
  },
  consumers: {
    title: 'in other tools',
    tools: ['chromium'],
    parts: ['package', 'testPrograms', 'inspector'],
    run: () => nodeTests(['tests/e2e/consumers']),
  },
  // Safari's engine. Debian packages it for Linux. It needs a screen.
  webkit: {
    title: 'e2e in WebKit',
    tools: ['webkit'],
    parts: PAGES_AND_RELAY,
    run: () => nodeTests(['tests/e2e/webkit'], ['xvfb-run', '-a'], isLong() ? '' : 'two people share a list'),
  },
  release: { title: 'rehearsal of a release', tools: ['chromium', 's3'], isLongOnly: true, run: rehearse },
};

/** The checks of the published engine, which another compiler builds with other options. */
export const PUBLISHED_KINDS = {
  size: { title: 'size of the download', parts: ['package'], run: () => checkDownload(PACKAGE_DIST).then(passed) },
  facade: KINDS.facade,
  e2e: {
    ...KINDS.e2e,
    title: 'two members in Chromium',
    parts: ['package', 'testPrograms', 'testPage'],
    ...playwright('tests/e2e', ['--project=chromium', '--grep=@published']),
  },
};

/** Checks that the core compiles for a target without an operating system. */
function bare() {
  const args = ['check', '--locked', '-p', 'gossipstore-core', '--target', BARE_TARGET];
  return run(`core for ${BARE_TARGET}`, 'cargo', args).then(passed);
}

/** The tests of networks mostly wait for timeouts, so they run beside the others. */
async function rust(filters) {
  const profile = isLong() ? ['--profile', 'long'] : [];
  const test = (...args) =>
    runner(['cargo', 'test', '--locked', '--workspace', '--no-fail-fast', ...profile, '--', ...args], {}, readLibtest);
  if (filters.length > 0) return test(...filters);
  return sum(await Promise.all([test('network::', '--test-threads=4'), test('--skip', 'network::')]));
}

/** Runs the tests of the relay's command with their mailboxes in a real S3 server. */
function s3() {
  return withFolder(async (folder) => {
    const server = await startS3(folder);
    const args = ['-p', 'gossipstore-relay', '--features', 's3', '--test', 'integration', '--', 'command::'];
    return runner(['cargo', 'test', '--locked', ...args], { env: server.env }, readLibtest).finally(server.stop);
  });
}

/** Builds a release for this platform, and uses it through a registry on this machine. */
async function rehearse() {
  const args = [join('scripts', 'release.mjs'), `${process.platform}-${process.arch}`];
  await run('release', process.execPath, args, { show: true });
  return nodeTests(['tests/e2e/release']);
}

/**
 * Tests the wasm bindings and the WebRTC transport. The short form calls wasm-bindgen's runner
 * directly. The long form calls it through wasm-pack, which takes minutes to install, and adds
 * Firefox.
 */
function wasm() {
  return withFolder(async (folder) => {
    const env = {
      // By default the runner ends a whole program after 20 seconds.
      WASM_BINDGEN_TEST_TIMEOUT: '300',
      CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUNNER: 'wasm-bindgen-test-runner',
      PATH: [folder, childEnv().PATH].join(delimiter),
    };
    if (!isLong()) {
      const command = ['cargo', 'test', '--locked', '--no-fail-fast', ...WASM_TESTS];
      return runner(command, { env: { ...env, CHROMEDRIVER: findChromedriver() } }, readLibtest);
    }
    // geckodriver finds Firefox through `PATH`.
    symlinkSync(findFirefox(), join(folder, 'firefox'));
    const browsers = [
      ['--headless', '--chrome', '--chromedriver', findChromedriver()],
      ['--headless', '--firefox', '--geckodriver', join(TOOLS_BIN, 'geckodriver')],
    ];
    const runs = ['wasm', 'webrtc'].flatMap((crate) => browsers.map((browser) => [...browser, crate]));
    const results = [];
    for (const args of [...runs, ['--node', 'wasm', '--test', 'directory']])
      results.push(await runner(['wasm-pack', 'test', ...args], { env }, readLibtest));
    return sum(results);
  });
}

/** Runs the tests in network namespaces. Only their runner is root, and not the build. */
function deployment(filters) {
  const inherited = Object.entries(childEnv()).filter(([name]) =>
    /^(PATH|CI|CARGO_TARGET_DIR|GOSSIPSTORE_.+)$/.test(name),
  );
  // Root must leave no files in the checkout, where the user could not remove them.
  const withOutputFolder = ['sh', '-c', 'folder=$(mktemp -d) && "$@" --output="$folder" && rm -r "$folder"', 'sh'];
  const command = [npmBin('playwright'), 'test', ...filters, '--reporter=list,junit', '--project=netlab'];
  if (!isLong()) command.push(`--global-timeout=${SHORT_FORM_TIMEOUT_MS}`);
  return withJUnit((report) => {
    const env = { ...Object.fromEntries(inherited), GOSSIPSTORE_TOOLS: TOOLS, PLAYWRIGHT_JUNIT_OUTPUT_FILE: report };
    return {
      command: asRoot([...withOutputFolder, ...command], env).flat(),
      cwd: join(ROOT, 'tests', 'e2e'),
      // A limit would detach sudo from the terminal, for which it has cached the password.
      limitMs: undefined,
    };
  });
}

/**
 * Runs the tests of folders with Node's runner, which `launcher` starts if there is one. `pattern`
 * selects tests by their name.
 */
function nodeTests(folders, launcher = [], pattern = '') {
  const files = folders.flatMap((folder) => readdirSync(join(ROOT, folder)).map((name) => join(folder, name)));
  return withJUnit((report) => ({
    command: [
      ...[...launcher, process.execPath, '--test', ...(pattern ? [`--test-name-pattern=${pattern}`] : [])],
      ...['--test-reporter=spec', '--test-reporter-destination=stdout'],
      ...['--test-reporter=junit', `--test-reporter-destination=${report}`],
      ...files.filter((file) => file.endsWith('.test.mjs')),
    ],
  }));
}

function vitest(folder) {
  const cwd = join(ROOT, folder);
  const runAll = (filters) => {
    // The default reporter is silent until a file ends, which takes an hour in the long form.
    const command = [npmBin('vitest'), 'run', `--reporter=${isLong() ? 'verbose' : 'default'}`, '--reporter=junit'];
    return withJUnit((report) => ({ command: [...command, `--outputFile=${report}`, ...filters], cwd }));
  };
  return { takesFilters: true, run: runAll };
}

/** Runs Playwright once for each list of options, so that no two of these runs overlap. */
function playwright(folder, ...runs) {
  const cwd = join(ROOT, folder);
  const runAll = async (filters) => {
    const results = [];
    for (const options of runs.length > 0 ? runs : [[]]) {
      const command = [npmBin('playwright'), 'test', ...filters, '--reporter=list,junit', ...options];
      if (filters.length > 0) command.push('--pass-with-no-tests');
      results.push(await withJUnit((report) => ({ command, cwd, env: { PLAYWRIGHT_JUNIT_OUTPUT_FILE: report } })));
    }
    return sum(results);
  };
  return { takesFilters: true, run: runAll };
}

/** Runs the runner that `describe` returns for the path of a JUnit report, and reads the report. */
function withJUnit(describe) {
  return withFolder((folder) => {
    const report = join(folder, 'report.xml');
    const { command, ...options } = describe(report);
    return runner(command, options, () => readJUnit(report));
  });
}

/**
 * Runs a test runner and shows its output. A runner that fails without reporting a failed test
 * counts as one failure.
 */
async function runner([program, ...args], options, readResults) {
  const limitMs = isLong() ? undefined : SHORT_FORM_TIMEOUT_MS;
  const { code, output, timedOut } = await run(program, program, args, {
    show: true,
    mayFail: true,
    limitMs,
    ...options,
  });
  const results = await readResults(output);
  if (timedOut) return sum([results, failed(`timed out after ${duration(limitMs)}`)]);
  if (code !== 0 && results.failed === 0) return sum([results, failed(`ended with code ${code}; see above`)]);
  return results;
}
