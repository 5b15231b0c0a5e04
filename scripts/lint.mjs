// Runs all static checks. A failed check does not stop the others, so that one run reports all
// problems.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { build, buildAnyPackage } from './build.mjs';
import { dim, Failure, heading, isMain, main, red, run } from './console.mjs';
import { FUZZ_TARGET } from './fuzz.mjs';
import { npmBin, PACKAGE_DIST, ROOT, TOOLS_BIN } from './paths.mjs';
import { setup } from './setup.mjs';
import { WASM32 } from './versions.mjs';

const DENY = ['--', '-D', 'warnings'];
const FUZZ = ['--manifest-path', 'tests/fuzz/Cargo.toml'];
/** Links in doc comments must lead somewhere. */
const RUSTDOC = [
  '--config',
  'build.rustdocflags=["-Drustdoc::broken_intra_doc_links", "-Arustdoc::private_intra_doc_links"]',
  ...['doc', '--locked', '--workspace', '--lib', '--no-deps', '--document-private-items'],
];
/** The comments of these crates link to items that exist only in browsers. */
const BROWSER_ONLY = ['libp2p-webrtc-browser', 'gossipstore-interop'];
const packages = (...names) => names.flatMap((name) => ['-p', name]);

/** Only the long form tests this code, so it is at least compiled here. */
const WITH_S3 = ['--features', 'gossipstore-relay/s3'];

const CHECKS = [
  ['rustfmt', 'cargo', ['fmt', '--all', '--check'], 'npm run format'],
  ['rustfmt of fuzz', 'cargo', ['fmt', ...FUZZ, '--check'], 'npm run format'],
  ['biome', npmBin('biome'), ['check', '--error-on-warnings', '.'], 'npm run format'],
  ['clippy', 'cargo', ['clippy', '--locked', '--workspace', '--all-targets', ...WITH_S3, ...DENY]],
  ['clippy of fuzz', 'cargo', ['clippy', '--locked', ...FUZZ, '--target-dir', FUZZ_TARGET, '--all-targets', ...DENY]],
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
  ['no circular imports in Rust', process.execPath, [join('scripts', 'modules.mjs')]],
  ['npm package', npmBin('publint'), ['run', PACKAGE_DIST, '--strict', '--pack', 'npm']],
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
    'wasm',
    'web-demo',
    'docs/playground',
    'packages/inspector',
    'packages/create',
    'examples',
    'tests/e2e',
    'tests/interop',
  ]
    .filter((folder) => existsSync(join(ROOT, folder, 'tsconfig.json')))
    .map((folder) => [`tsc ${folder}`, npmBin('tsc'), ['--noEmit', '-p', folder]]),
];

/**
 * Looks for known vulnerabilities in the dependencies. If the advisory databases cannot be reached,
 * the script reports that and does not fail.
 */
const AUDITS = [
  ['advisories on crates', join(TOOLS_BIN, 'cargo-deny'), ['check', 'advisories'], /failed to fetch advisory database/],
  ['advisories on npm packages', 'npm', ['audit', '--audit-level=high'], /audit endpoint returned an error/],
];

async function audit() {
  const failed = [];
  for (const [label, command, args, unreachable] of AUDITS) {
    const { code, output, timedOut } = await run(label, command, args, { mayFail: true, limitMs: 120_000 });
    if (code === 0) continue;
    if (timedOut || unreachable.test(output)) {
      console.log(dim(`  – ${label}: skipped, because the database cannot be reached`));
    } else {
      console.error(`${output}\n  ${red('✗')} ${label}`);
      failed.push(label);
    }
  }
  return failed;
}

async function lint() {
  await setup(['fuzz', 'lint']);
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
  failed.push(...(await audit()));
  if (failed.length > 0) throw new Failure(`lint failed: ${failed.join(', ')}`);
}

if (isMain(import.meta.url)) await main(lint);
