// Builds a release: the npm package (`wasm/dist`), the relay and the command line
// (`target/release`) and the site (`dist`). `--dev` builds the parts that `npm start` and `npm
// test` use: the debug engine, and programs without optimisation. `npm run build -- package` builds
// only that part. `docs/deploy.md` describes the settings of the site.
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { bindgen, buildEngine, buildNative, DEBUG_ENGINE_ENV } from '../wasm/scripts/engine.mjs';
import { buildPackage, isPackageBuilt } from '../wasm/scripts/package.mjs';
import { dim, duration, Failure, heading, main, run } from './console.mjs';
import {
  CHAOS_PAGE_DIST,
  DEMO_DIST,
  DOCS_DIST,
  EXAMPLES_DIST,
  INSPECTOR_DIST,
  INTEROP_DIST,
  NOTES_DIST,
  npmBin,
  PACKAGE_DIST,
  PLAYGROUND_DIST,
  programNames,
  programsFolder,
  ROOT,
  SITE_DIST,
  TARGET,
  TEST_PAGE_DIST,
  VITE,
} from './paths.mjs';
import { setup } from './setup.mjs';
import { fingerprint, lastBuilt, unlessBuilt } from './stamp.mjs';
import { WASM32 } from './versions.mjs';

/** Cargo's arguments for all tests of wasm. Built together, they share one set of features. */
export const WASM_TESTS = [
  ...['gossipstore-wasm', 'libp2p-webrtc-browser', 'gossipstore-interop'].flatMap((name) => ['-p', name]),
  ...['--target', WASM32, '--profile', 'npm-debug', '--test', '*'],
];

/** The folders of the site by their paths. */
export const SITE = {
  '/notes': NOTES_DIST,
  '/playground': PLAYGROUND_DIST,
  '/docs': DOCS_DIST,
  '/examples': EXAMPLES_DIST,
  '': DEMO_DIST,
};

const RELAY = '--bin=gossipstore-relay';
const SITE_STYLE = 'web-demo/src/styles/site.css';
const SITE_POLICY = 'scripts/security-policy.mjs';

/** The parts that can be built, each after those that it needs. Cargo skips unchanged crates. */
const PARTS = {
  package: buildPackage,
  relay: (profile) => (profile === 'dev' ? buildNative('relay', RELAY) : buildRelease('relay', 'gossipstore-relay')),
  programs: (profile) =>
    profile === 'dev'
      ? buildNative('relay and command line', RELAY, '--bin=gossipstore', '--example=shopping')
      : buildRelease('relay and command line', 'gossipstore-relay', 'gossipstore-cli'),
  inspector: buildInspector,
  demo: () => buildInspector().then(() => buildPage('board', ['web-demo', 'packages/inspector'], DEMO_DIST)),
  notes: () => buildPage('notes', ['packages/create/site', 'packages/create/templates', SITE_STYLE], NOTES_DIST),
  playground: () => buildPage('playground', ['docs/playground', SITE_STYLE], PLAYGROUND_DIST),
  testPage: () =>
    buildInspector().then(() => buildPage('test page', ['tests/e2e/page', 'packages/inspector'], TEST_PAGE_DIST)),
  chaosPage: () =>
    buildPage('chaos page', ['tests/e2e/chaos/page', 'tests/e2e/chaos', 'scripts/random.mjs'], CHAOS_PAGE_DIST),
  docs: buildDocs,
  examples: () => buildPage('examples', ['examples', SITE_STYLE], EXAMPLES_DIST),
  site: buildSite,
  interop: buildInterop,
};

/**
 * Builds the parts that were not built from the current sources already.
 * @param {{ profile: 'dev' | 'release', parts: (keyof typeof PARTS)[] }} options
 */
export async function build({ profile, parts }) {
  for (const [name, buildPart] of Object.entries(PARTS)) if (parts.includes(name)) await buildPart(profile);
}

/**
 * Builds the package for development, unless `npm run build` has built it from the same sources. An
 * application may have installed that one by its path.
 */
export async function buildAnyPackage() {
  if (!isPackageBuilt('release')) await buildPackage('dev');
}

/** Compiles the Rust code that an app needs. That needs no npm package. */
export function compileForApps() {
  return Promise.all([isPackageBuilt('release') || buildEngine('debug'), PARTS.relay('dev')]);
}

function buildRelease(label, ...packages) {
  return run(label, 'cargo', ['build', '--locked', '--release', ...packages.flatMap((name) => ['-p', name])]);
}

function buildInspector() {
  const sources = fingerprint(['packages/inspector', 'tsconfig.base.json'], lastBuilt('package'));
  return unlessBuilt('inspector', sources, INSPECTOR_DIST, () => {
    rmSync(INSPECTOR_DIST, { recursive: true, force: true });
    return run('inspector', npmBin('tsc'), ['--project', 'packages/inspector']);
  });
}

/** Builds the page in a folder, which also depends on the other paths. */
function buildPage(label, [folder, ...others], output) {
  const sources = fingerprint([folder, ...others, SITE_POLICY, 'tsconfig.base.json'], lastBuilt('package'));
  return unlessBuilt(label, sources, output, () => vite(label, folder));
}

function buildDocs() {
  const sources = fingerprint(
    ['docs', 'core/PROTOCOL.md', 'packages/create/templates/shared/src', SITE_POLICY],
    `${lastBuilt('package')} ${process.env.GOSSIPSTORE_BASE}`,
  );
  // With a limit it has a process group, so that Ctrl-C also reaches the programs that npm starts.
  const options = { limitMs: 60 * 60_000 };
  return unlessBuilt('docs', sources, DOCS_DIST, () =>
    run('docs', 'npm', ['run', 'build', '--workspace', 'docs'], options),
  );
}

async function buildSite(profile) {
  const relays = process.env.GOSSIPSTORE_RELAYS?.split(/[\s,]+/).filter(Boolean) ?? [];
  const invalid = relays.find((relay) => !/^(wss?:\/)?\/./.test(relay));
  if (invalid) throw new Failure(`'${invalid}' in GOSSIPSTORE_RELAYS is no relay`, 'use wss://relay.example.org');
  await build({ profile, parts: ['package', 'demo', 'notes', 'playground', 'docs', 'examples'] });
  rmSync(SITE_DIST, { recursive: true, force: true });
  for (const [path, folder] of Object.entries(SITE)) cpSync(folder, join(SITE_DIST, path), { recursive: true });
  writeFileSync(join(SITE_DIST, 'settings.json'), `${JSON.stringify({ relays })}\n`);
  if (relays.length === 0) console.log(dim('  the site has no relay: set GOSSIPSTORE_RELAYS, or edit settings.json'));
}

/** Builds the peers for the tests with js-libp2p into one page. */
function buildInterop() {
  const sources = fingerprint(['Cargo.toml', 'Cargo.lock', 'package-lock.json', 'webrtc/src', 'tests/interop']);
  return unlessBuilt('interop', sources, INTEROP_DIST, async () => {
    await run('peer in Rust', 'cargo', ['build', '--locked', '--lib', ...WASM_TESTS], { env: DEBUG_ENGINE_ENV });
    // Vite must run first, because it empties the folder.
    await vite('page of the peers', 'tests/interop');
    await bindgen(join(TARGET, WASM32, 'npm-debug', 'gossipstore_interop.wasm'), join(INTEROP_DIST, 'rust'), 'interop');
  });
}

function vite(label, folder) {
  return run(label, VITE, ['build', '--logLevel', 'warn'], { cwd: join(ROOT, folder) });
}

if (import.meta.main) {
  await main(async (args) => {
    const startedAt = Date.now();
    const profile = args.includes('--dev') ? 'dev' : 'release';
    const chosen = args.filter((arg) => arg !== '--dev');
    const unknown = chosen.find((name) => !Object.hasOwn(PARTS, name));
    if (unknown) throw new Failure(`there is no part '${unknown}'`, 'choose from: package, programs, inspector, site');
    await setup(profile === 'release' ? ['release'] : []);
    heading(profile === 'dev' ? 'Building for development' : 'Building a release (the first time about 15 minutes)');
    await build({ profile, parts: chosen.length > 0 ? chosen : ['package', 'programs', 'site'] });
    heading(`Built ${dim(duration(Date.now() - startedAt))}`);
    if (chosen.length > 0) return;
    const programs = programNames(process.platform).map((name) => join(programsFolder(profile), name));
    for (const path of [PACKAGE_DIST, ...programs, SITE_DIST]) console.log(`  ${relative(ROOT, path)}`);
  });
}
