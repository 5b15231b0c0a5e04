// Runs all static checks. A failed check does not stop the others, so that one run reports all
// problems.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from './build.mjs';
import { dim, Failure, green, heading, isMain, kilobytes, main, red, run } from './console.mjs';
import { FUZZ_TARGET } from './fuzz.mjs';
import { npmBin, PACKAGE_DIST, ROOT, TOOLS_BIN } from './paths.mjs';
import { setup } from './setup.mjs';
import { crateSizes } from './wasm-file.mjs';

const DENY = ['--', '-D', 'warnings'];
const FUZZ = ['--manifest-path', 'fuzz/Cargo.toml'];
/** Links in doc comments must lead somewhere. */
const RUSTDOC = [
  '--config',
  'build.rustdocflags=["-Drustdoc::broken_intra_doc_links", "-Arustdoc::private_intra_doc_links"]',
];
const WASM32 = ['--target', 'wasm32-unknown-unknown'];

const CHECKS = [
  ['rustfmt', 'cargo', ['fmt', '--all', '--check'], 'npm run format'],
  ['rustfmt of fuzz', 'cargo', ['fmt', ...FUZZ, '--check'], 'npm run format'],
  ['biome', npmBin('biome'), ['check', '--error-on-warnings', '.'], 'npm run format'],
  ['clippy', 'cargo', ['clippy', '--locked', '--workspace', '--all-targets', ...DENY]],
  ['clippy of fuzz', 'cargo', ['clippy', '--locked', ...FUZZ, '--target-dir', FUZZ_TARGET, '--all-targets', ...DENY]],
  // Code that is only compiled for the browser.
  [
    'clippy for wasm32',
    'cargo',
    [
      ...['clippy', '--locked', '-p', 'gossipstore-net', '-p', 'gossipstore-wasm', '-p', 'gossipstore-interop'],
      ...[...WASM32, ...DENY],
    ],
  ],
  [
    'rustdoc',
    'cargo',
    [
      ...RUSTDOC,
      'doc',
      '--locked',
      '--no-deps',
      '--document-private-items',
      '-p',
      'gossipstore-core',
      '-p',
      'gossipstore-net',
      '-p',
      'gossipstore-relay',
    ],
  ],
  [
    'clippy of webrtc for wasm32',
    'cargo',
    ['clippy', '--locked', '-p', 'libp2p-webrtc-browser', '--all-targets', ...WASM32, ...DENY],
  ],
  [
    'licences and origins of crates',
    join(TOOLS_BIN, 'cargo-deny'),
    ['--locked', 'check', 'bans', 'licenses', 'sources'],
  ],
  ['npm package', npmBin('publint'), ['run', PACKAGE_DIST, '--strict', '--pack', 'npm']],
  // `require` is not supported. The wasm file has no types.
  [
    'types of the npm package',
    npmBin('attw'),
    ['--pack', PACKAGE_DIST, '--profile', 'esm-only', '--exclude-entrypoints', 'gossipstore_bg.wasm'],
  ],
  ...['wasm', 'web-demo', 'web-demo/worker', 'examples', 'bench', 'e2e', 'interop']
    .filter((folder) => existsSync(join(ROOT, folder, 'tsconfig.json')))
    .map((folder) => [`tsc ${folder}`, npmBin('tsc'), ['--noEmit', '-p', folder]]),
];

/**
 * Looks for known vulnerabilities in the dependencies. If the advisory databases cannot be reached,
 * the script reports that and does not fail.
 */
const WEAKNESSES = [
  ['advisories on crates', join(TOOLS_BIN, 'cargo-deny'), ['check', 'advisories'], /failed to fetch advisory database/],
  ['advisories on npm packages', 'npm', ['audit', '--audit-level=high'], /audit endpoint returned an error/],
];

/**
 * The longest engine that is allowed, in bytes: a service worker of `vite-plugin-pwa` caches no
 * longer file, unless it is configured.
 */
const WASM_BYTES_MAX = 2 * 1024 * 1024;
/** The budget for the wasm and the JavaScript of a store, in bytes of brotli. */
const DOWNLOAD_BYTES_MAX = 480_000;

/** Checks the size of the download, unless it is a development build, which has names. */
async function checkSize() {
  if (crateSizes(readFileSync(join(PACKAGE_DIST, 'gossipstore_bg.wasm'))).length > 1) return [];
  // It needs an npm package, which is missing before the setup.
  const { measureDownload } = await import('../wasm/scripts/download.mjs');
  const { raw, store } = await measureDownload(PACKAGE_DIST);
  const sizes = `${kilobytes(store)} of ${kilobytes(DOWNLOAD_BYTES_MAX)}; the raw wasm has ${kilobytes(raw)} of ${kilobytes(WASM_BYTES_MAX)}`;
  if (raw <= WASM_BYTES_MAX && store <= DOWNLOAD_BYTES_MAX) {
    console.log(`  ${green('✓')} size of the download: ${sizes}`);
    return [];
  }
  console.error(`  ${red('✗')} the download is too large: ${sizes}; \`npm run build\` lists its parts`);
  return ['size of the download'];
}

async function lookForWeaknesses() {
  const failed = [];
  for (const [label, command, args, unreachable] of WEAKNESSES) {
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

async function lint(args) {
  await setup({ tests: false, fuzz: true, lint: true });
  // The demo and the end-to-end tests are checked against the types of the built package, like any
  // project that uses it.
  await build({ profile: args.includes('--dev') ? 'dev' : 'release', either: true, demo: false, relay: false });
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
  failed.push(...(await checkSize()), ...(await lookForWeaknesses()));
  if (failed.length > 0) throw new Failure(`lint failed: ${failed.join(', ')}`);
}

if (isMain(import.meta.url)) await main(lint);
