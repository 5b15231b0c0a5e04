// The four tiers, and the kinds of tests in each. CONTRIBUTING.md describes them.
//
// A kind's `tools` are set up and its `parts` are built before `run`, which resolves to results.
// With `isPublished` it uses the published engine. Those kinds come last, so that the package and
// its pages are replaced only once.
import { checkDownload } from '../wasm/scripts/download.mjs';
import { catchMutants, findBugs } from './mutation.mjs';
import { PACKAGE_DIST } from './paths.mjs';
import { passed } from './results.mjs';
import {
  asRootPlaywright,
  cargo,
  inRounds,
  inTurn,
  nodeTests,
  onCluster,
  playwright,
  script,
  sideBySide,
  vitest,
  wasmPack,
  wasmTests,
} from './runners.mjs';

const PAGES = ['package', 'programs', 'demo', 'notes', 'testPage', 'playground', 'examples'];
const IN_NODE = { parts: ['package', 'programs'] };
const IN_CHROMIUM = { ...IN_NODE, tools: ['chromium'] };
const E2E = { tools: ['chromium', 'faketime'], parts: [...PAGES, 'docs'], isPublished: true };
const FIREFOX = { tools: ['chromium', 'firefox', 'faketime'], parts: PAGES, isPublished: true };
const CONSUMERS = { ...IN_CHROMIUM, parts: [...IN_NODE.parts, 'inspector'], isPublished: true };

/** These Rust tests mostly wait for sockets and processes, so they run beside the others. */
const WAITING = ['network::', 'command::'];
/** These compute for 10 seconds or more, and `npm test` leaves them to `.ci/run`. */
const HEAVY = [
  'model::',
  'simulation::',
  'large_group',
  'flood',
  'attacks::',
  'same_seed',
  'exchange_everything',
  'uploads_the_store_once',
];
/** The ignored tests that belong to the soak. The other ones belong to the gate. */
const LARGE_SCOPE = 'large_scope';
const LARGE_NETWORKS = ['_1_000_relays', '_200_members'];
const skip = (...names) => names.flatMap((name) => ['--skip', name]);
const rust = (...args) =>
  sideBySide(
    cargo(['--tests'], [...WAITING, '--test-threads=4', ...args]),
    cargo(['--tests'], [...skip(...WAITING), ...args]),
  );
const simulations = (...args) => cargo(['--test=simulation', '--test=product', ...args], skip('model::'));

const BELOW_GATE = '^(?!.*@(gate|soak))';
const api = (pattern, ...projects) => vitest('wasm', '-t', pattern, ...projects.map((name) => `--project=${name}`));
const models = api('GOSSIPSTORE_SEED', 'models');
const hosts = (...names) =>
  vitest('wasm', '--config=vitest.hosts.config.ts', '-t', BELOW_GATE, ...names.map((name) => `--project=${name}`));
const consumers = (selection) => nodeTests(['tests/e2e/consumers'], selection);

const e2e = (...args) => playwright('tests/e2e', ...args);
const chromium = (...args) => inTurn(e2e('--project=chromium', ...args), e2e('--project=chromium-alone', ...args));
const APPS = String.raw`board/|\b(example-board|examples|hot-reload|inspector|notebooks|notes|phrase|playground|site)\.spec`;
const FIREFOX_IN_GATE = String.raw`(?<!-)\b(tabs|indexeddb|storage|mailbox|direct|offline)\.spec|@firefox`;
const firefox = (...args) => e2e('--project=firefox', '--workers=1', ...args);
// Members in Node mostly wait, so three runs fit beside each other.
const chaos = (...args) => e2e('--project=chaos', '--workers=3', ...args);

/** The soak runs one of so many parts of the tests in Firefox at a time. */
const FIREFOX_SHARDS = 8;

const quick = {
  scripts: { run: nodeTests(['scripts', 'wasm/scripts', 'tests/bench/harness', 'tests/bugs']) },
  rust: { run: rust(...skip(...HEAVY)) },
  api: { ...IN_NODE, run: api(BELOW_GATE, 'quick') },
  demo: { parts: ['package'], run: vitest('web-demo') },
  e2e: { ...IN_CHROMIUM, parts: ['package', 'relay', 'demo', 'testPage'], run: e2e('--project=chromium', '-g@quick') },
};

/** It contains `quick`. */
const merge = {
  scripts: quick.scripts,
  rust: { run: rust() },
  doctests: { run: cargo(['--doc']) },
  api: { ...IN_CHROMIUM, run: api(BELOW_GATE) },
  demo: quick.demo,
  alerts: { tools: ['promtool'], run: nodeTests(['relay/deploy']) },
  wasm: { tools: ['chromium', 'chromedriver', 'wasmTests'], parts: ['package'], run: wasmTests },
  size: { parts: ['package'], isPublished: true, run: () => checkDownload(PACKAGE_DIST).then(passed) },
  lint: { tools: ['lint'], run: script('lint.mjs') },
  e2e: { ...E2E, run: chromium('--grep-invert=@gate') },
  chaos: { ...IN_CHROMIUM, parts: [...IN_NODE.parts, 'chaosPage'], isPublished: true, run: chaos() },
};

/** It follows `merge`. If a kind takes over 15 minutes, its slowest tests move to the soak. */
const gate = {
  rust: { run: cargo(['--tests'], ['--ignored', ...skip(LARGE_SCOPE, ...LARGE_NETWORKS)]) },
  simulations: { run: inRounds(6, simulations()) },
  cluster: {
    tools: ['postgres', 's3', 'haproxy', 'pgbouncer', 'faketime'],
    run: inTurn(onCluster, nodeTests(['tests/e2e/cluster'])),
    parts: ['package'],
  },
  wasm: { tools: ['chromium', 'chromedriver', 'firefox', 'wasmTests', 'wasmPack'], parts: ['package'], run: wasmPack },
  interop: { tools: ['chromium'], parts: ['relay', 'interop'], run: playwright('tests/interop') },
  api: { ...IN_CHROMIUM, isPublished: true, run: api(BELOW_GATE, 'quick', 'merge') },
  'hosts-browser': { ...IN_CHROMIUM, isPublished: true, run: hosts('leader', 'follower') },
  'hosts-node': { ...IN_NODE, isPublished: true, run: hosts('folder', 'memory', 'fallback') },
  'api-faults': { ...IN_CHROMIUM, isPublished: true, run: api('@gate', 'models') },
  models: { ...IN_CHROMIUM, isPublished: true, run: inRounds(4, models) },
  chaos: { ...merge.chaos, run: inRounds(3, chaos('-g@seeded')) },
  e2e: { ...E2E, run: chromium('-g@gate', `--grep-invert=${APPS}`) },
  apps: { ...E2E, run: chromium(`-g(${APPS}).*@gate`) },
  firefox: { ...FIREFOX, run: inTurn(firefox(`-g${FIREFOX_IN_GATE}`), e2e('--project=*-first', '--workers=1')) },
  // Safari's engine. Debian packages it for Linux. It needs a screen.
  webkit: { ...FIREFOX, tools: ['webkit'], run: nodeTests(['tests/e2e/webkit'], { launcher: ['xvfb-run', '-a'] }) },
  deployment: { ...FIREFOX, tools: ['chromium', 'firefox', 'netlab'], run: asRootPlaywright('--project=netlab') },
  consumers: { ...CONSUMERS, run: consumers({ except: '@soak' }) },
  release: { tools: ['zig', 'release'], run: script('release.mjs', `${process.platform}-${process.arch}`) },
  rehearsal: {
    ...CONSUMERS,
    tools: ['chromium', 'postgres', 's3'],
    parts: ['package', 'testPage'],
    run: inTurn(nodeTests(['tests/e2e/release']), e2e('--project=release')),
  },
};

/** Each kind is one slice. `cycle` counts how often all have run. */
const soak = {
  models: { ...gate.models, run: inRounds(5, models) },
  simulations: { run: inRounds(5, simulations('--profile=soak')) },
  chaos: { ...gate.chaos, run: inRounds(5, chaos('-g@seeded')) },
  fuzz: { tools: ['fuzz'], run: script('fuzz.mjs', '--seconds', '40') },
  scopes: { run: cargo(['--test=simulation', '--profile=soak'], ['--ignored', LARGE_SCOPE]) },
  networks: { run: cargo(['--lib', '--test=integration', '--profile=soak'], ['--ignored', ...LARGE_NETWORKS]) },
  firefox: {
    ...E2E,
    tools: FIREFOX.tools,
    run: (context) =>
      firefox(
        `--grep-invert=${FIREFOX_IN_GATE}`,
        `--shard=${(context.cycle % FIREFOX_SHARDS) + 1}/${FIREFOX_SHARDS}`,
      )(context),
  },
  consumers: { ...CONSUMERS, run: consumers({ only: '@soak' }) },
  bugs: { run: findBugs },
  mutants: { tools: ['mutants'], run: catchMutants },
  takeover: { ...gate.api, run: api('@soak') },
};

export const TIERS = { quick, merge, gate, soak };
