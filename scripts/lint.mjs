// Runs all static checks. A failed check does not stop the others, so that one run reports all
// problems.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { build, buildAnyPackage } from './build.mjs';
import { Failure, heading, main, red, run } from './console.mjs';
import { npmBin, PACKAGE_DIST, ROOT, TOOLS_BIN } from './paths.mjs';
import { setup } from './setup.mjs';
import { BARE_TARGET, WASM32 } from './versions.mjs';

const DENY = ['--', '-D', 'warnings'];
/** Links in doc comments must lead somewhere. */
const RUSTDOC = [
  '--config',
  'build.rustdocflags=["-Drustdoc::broken_intra_doc_links", "-Arustdoc::private_intra_doc_links"]',
  ...['doc', '--locked', '--workspace', '--lib', '--no-deps', '--document-private-items'],
];
/** The comments of these crates link to items that exist only in browsers. */
const BROWSER_ONLY = ['libp2p-webrtc-browser', 'gossipstore-interop'];
const packages = (...names) => names.flatMap((name) => ['-p', name]);

/** Only the gate tests this code, so it is at least compiled here. */
const WITH_CLUSTER = ['--features', 'gossipstore-relay/cluster'];

const CHECKS = [
  ['rustfmt', 'cargo', ['fmt', '--all', '--check'], 'npm run format'],
  ['biome', npmBin('biome'), ['check', '--error-on-warnings', '.'], 'npm run format'],
  ['clippy', 'cargo', ['clippy', '--locked', '--workspace', '--all-targets', ...WITH_CLUSTER, ...DENY]],
  ['core without an OS', 'cargo', ['check', '--locked', '-p', 'gossipstore-core', '--target', BARE_TARGET]],
  // Code that is only compiled for the browser.
  [
    'clippy for wasm32',
    'cargo',
    [
      ...['clippy', '--locked', '--target', WASM32, '--lib', '--examples', '--test', 'browser'],
      ...[...packages('gossipstore-net', 'gossipstore-wasm', ...BROWSER_ONLY), ...DENY],
    ],
  ],
  ['rustdoc', 'cargo', [...RUSTDOC, ...BROWSER_ONLY.flatMap((name) => ['--exclude', name])]],
  [
    'licences and origins of crates',
    join(TOOLS_BIN, 'cargo-deny'),
    ['--locked', 'check', 'bans', 'licenses', 'sources'],
  ],
  ['the order of modules', process.execPath, [join('scripts', 'modules.mjs')]],
  ['npm package', npmBin('publint'), ['run', PACKAGE_DIST, '--strict', '--pack', 'npm']],
  ['the oldest browsers', process.execPath, [join('scripts', 'browsers.mjs')]],
  ['the public API is as reported', process.execPath, [join('wasm', 'scripts', 'api-report.mjs')], 'npm run api'],
  ['npm package of the inspector', npmBin('publint'), ['run', 'packages/inspector', '--strict', '--pack', 'npm']],
  ['files that pages name', process.execPath, [join('scripts', 'pages.mjs')]],
  ['docs without dead links', process.execPath, [join('scripts', 'build.mjs'), '--dev', 'docs']],
  // `require` is not supported. The wasm files have no types.
  [
    'types of the npm package',
    npmBin('attw'),
    [
      '--pack',
      PACKAGE_DIST,
      '--profile',
      'esm-only',
      '--exclude-entrypoints',
      'gossipstore_bg.wasm',
      'gossipstore_debug.wasm',
    ],
  ],
  ...[
    'scripts',
    'wasm',
    'web-demo',
    'docs/playground',
    'packages/inspector',
    'packages/create',
    'examples',
    'tests/bench',
    'tests/e2e',
    'tests/interop',
  ]
    .filter((folder) => existsSync(join(ROOT, folder, 'tsconfig.json')))
    .map((folder) => [`tsc ${folder}`, npmBin('tsc'), ['--noEmit', '-p', folder]]),
];

async function lint() {
  await setup(['lint']);
  heading('Building');
  // The demo and the end-to-end tests are checked against the types of the built package, like any
  // project that uses it.
  await buildAnyPackage();
  await build({ profile: 'dev', parts: ['inspector'] });
  heading('Linting');
  const failed = [];
  for (const [label, command, commandArgs, remedy] of CHECKS) {
    const advice = remedy && `\`${remedy}\` fixes most problems`;
    try {
      await run(label, command, commandArgs, { remedy: advice });
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      console.error(`  ${red('✗')} ${error.message}`);
      failed.push(label);
    }
  }
  if (failed.length > 0) throw new Failure(`lint failed: ${failed.join(', ')}`);
}

if (import.meta.main) await main(lint);
