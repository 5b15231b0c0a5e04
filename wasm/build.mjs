// Builds the npm package into `wasm/dist`, a complete folder for `npm pack ./wasm/dist`. `--dev`
// compiles with the dev profile: it takes seconds instead of minutes after a change, and the result
// is three times as large and behaves the same.
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { build as bundle } from 'esbuild';
import { ask, Failure, isMain, kilobytes, main, run } from '../scripts/console.mjs';
import { LICENCES, npmBin, PACKAGE_DIST, ROOT, TARGET, TOOLS_BIN } from '../scripts/paths.mjs';
import { WASM_BINDGEN } from '../scripts/versions.mjs';
import { brotliBytes, crateSizes, functionLengths } from '../scripts/wasm-file.mjs';

const HERE = join(ROOT, 'wasm');
/**
 * The output of the compilers: the modules, bindings and wasm from which the package is assembled.
 */
const MODULES = join(HERE, 'modules');

async function build(args) {
  const profile = args.includes('--dev') ? 'dev' : 'npm';
  const unknown = args.find((arg) => arg !== '--dev');
  if (unknown !== undefined) throw new Failure(`there is no option ${unknown}`, 'the only one is --dev');
  const wasmBindgen = join(TOOLS_BIN, 'wasm-bindgen');
  await needWasmBindgen(wasmBindgen);

  const target = 'wasm32-unknown-unknown';
  const crate = ['--locked', '--lib', '--package', 'gossipstore-wasm', '--target', target, '--profile', profile];
  // The crate is also built as an `rlib` for its tests. With that, rustc skips link-time
  // optimisation, which saves a fifth of the file. So only the `cdylib` is built here.
  const cargo = profile === 'dev' ? ['build', ...crate] : ['rustc', ...crate, '--crate-type', 'cdylib'];
  await run('engine (wasm)', 'cargo', cargo, { env: profile === 'dev' ? {} : releaseEnvironment() });

  rmSync(MODULES, { recursive: true, force: true });
  await run('bindings', wasmBindgen, [
    join(TARGET, target, profile === 'dev' ? 'debug' : profile, 'gossipstore_wasm.wasm'),
    ...['--out-dir', MODULES, '--out-name', 'gossipstore', '--target', 'web'],
    // `ts/gossipstore.d.ts` has stricter declarations, and `ts/engine/load.ts` names the file
    // itself.
    ...['--no-typescript', '--omit-default-module-path'],
    ...(profile === 'dev' ? [] : ['--remove-producers-section']),
  ]);
  // Imports take the place of the global names in the bindings.
  const glue = join(MODULES, 'gossipstore.js');
  const imports = "import { MessageChannel, setTimeout, WebSocket } from './engine/background.js';\n";
  writeFileSync(glue, imports + readFileSync(glue, 'utf8'));
  await run('facade', npmBin('tsc'), ['--project', join(HERE, 'tsconfig.build.json'), '--outDir', MODULES]);
  copyFileSync(join(HERE, 'ts', 'gossipstore.d.ts'), join(MODULES, 'gossipstore.d.ts'));

  // The package is built in another folder and moved at the end, so that a server of `dist` sees
  // either the old package or the new one.
  const fresh = join(HERE, 'pkg');
  rmSync(fresh, { recursive: true, force: true });
  mkdirSync(fresh);
  await bundleInto(fresh);
  const isPublished = (path) => statSync(path).isDirectory() || /\.(d\.ts|wasm)$/.test(path);
  cpSync(MODULES, fresh, { recursive: true, filter: isPublished });
  copyFileSync(join(HERE, 'README.md'), join(fresh, 'README.md'));
  for (const licence of LICENCES) copyFileSync(join(ROOT, licence), join(fresh, licence));
  writeFileSync(join(fresh, 'package.json'), `${JSON.stringify(manifest(), undefined, 2)}\n`);
  // The dev build keeps the names of functions for the stack traces of traps.
  if (profile === 'npm') {
    const engine = join(fresh, 'gossipstore_bg.wasm');
    const crates = crateSizes(readFileSync(engine)).slice(0, CRATES_LISTED);
    await run('smaller wasm', npmBin('wasm-opt'), [...FEATURES, engine, ...PASSES, '-o', engine]);
    console.log(`  ${crates.map(([crate, bytes]) => `${crate} ${kilobytes(bytes)}`).join(', ')}`);
    const wasm = report(engine);
    keepSizes({ store: wasm + (await scriptBytes(fresh, 'GossipStore')), cache: await scriptBytes(fresh, 'LRUCache') });
  }
  rmSync(PACKAGE_DIST, { recursive: true, force: true });
  renameSync(fresh, PACKAGE_DIST);
}

/**
 * Bundles the store and the cache into one file each, because a page without a bundler needs a
 * round trip for every level of imports before it can request the wasm. The entry module only
 * re-exports both files, so that an application's bundler can leave out one that is not used.
 */
async function bundleInto(folder) {
  const entryPoints = ['replicated-store', 'lru-cache'].map((name) => join(MODULES, `${name}.js`));
  const options = {
    ...{ bundle: true, format: 'esm', target: 'es2022', charset: 'utf8', logLevel: 'warning' },
    inject: [join(MODULES, 'engine', 'text-coding.js')],
  };
  await bundle({ ...options, entryPoints, outdir: folder });
  // Adapters only use the objects that they are passed, so they need none of the store's code.
  const adapters = readdirSync(join(MODULES, 'adapters')).filter((name) => name.endsWith('.js'));
  await bundle({
    ...options,
    entryPoints: adapters.map((name) => join(MODULES, 'adapters', name)),
    outdir: join(folder, 'adapters'),
    packages: 'external',
  });
  copyFileSync(join(MODULES, 'index.js'), join(folder, 'index.js'));
}

/**
 * Checks the version of wasm-bindgen. It must be the version of the crate, because it cannot read
 * the wasm of another one.
 */
async function needWasmBindgen(program) {
  const found = (await ask(program, ['--version']))?.split(/\s+/)[1];
  if (found === WASM_BINDGEN) return;
  const what = found === undefined ? `${program} was not found` : `${program} is version ${found}`;
  throw new Failure(`${what}; exactly ${WASM_BINDGEN} is needed`, 'run `npm run setup`, which installs it');
}

/** Returns the `package.json` for `dist`, without the fields that only the workspace needs. */
function manifest() {
  const { scripts, devDependencies, files, ...published } = JSON.parse(
    readFileSync(join(HERE, 'package.json'), 'utf8'),
  );
  const inside = (path) => path.replace(/^\.\/dist\//, './');
  const exports = Object.fromEntries(
    Object.entries(published.exports).map(([entry, target]) => [
      entry,
      typeof target === 'string'
        ? inside(target)
        : Object.fromEntries(Object.entries(target).map(([condition, path]) => [condition, inside(path)])),
    ]),
  );
  return { ...published, exports, files: ['*.js', 'adapters/*.js', '**/*.d.ts', '*.wasm', ...LICENCES] };
}

/** How many crates are listed with their sizes. */
const CRATES_LISTED = 12;

/** The features of wasm that Rust and wasm-bindgen use. All browsers have had them since 2023. */
const FEATURES = [
  'bulk-memory',
  'extended-const',
  'multivalue',
  'mutable-globals',
  'nontrapping-float-to-int',
  'reference-types',
  'sign-ext',
  'simd',
].map((feature) => `--enable-${feature}`);

/**
 * What `wasm-opt` does: `-Oz`, without the passes that make similar code differ, because the file
 * would compress worse. Functions with similar names have similar code, so it compresses better if
 * they are neighbours. The names are a tenth of the download and are removed at the end.
 */
const PASSES = [
  ...['local-cse', 'code-pushing', 'merge-similar-functions'].map((pass) => `--skip-pass=${pass}`),
  ...['--one-caller-inline-max-function-size=0', '-Oz'],
  ...['--reorder-functions-by-name', '--strip-debug'],
];

/**
 * Features that libp2p turns on and a page does not need. The tables of curve25519-dalek are 35 KB
 * of the download and save less than a millisecond for each connection. libp2p's Noise uses neither
 * AES nor BLAKE2.
 */
const UNUSED_FEATURES = ['precomputed-tables', 'use-aes-gcm', 'use-blake2'];

/** Returns the environment in which Cargo compiles the published wasm. */
function releaseEnvironment() {
  const sources = join(process.env.CARGO_HOME ?? join(homedir(), '.cargo'), 'registry', 'src');
  const registries = existsSync(sources) ? readdirSync(sources) : [];
  const flags = [
    // Messages of panics contain paths. The package must not depend on where it was built.
    ...registries.map((registry) => `--remap-path-prefix=${join(sources, registry)}=`),
    ...UNUSED_FEATURES.map((feature) => `--cfg=without="${feature}"`),
    // SHA-2 only hashes keys and handshakes, so its loops are not unrolled.
    '--cfg=sha2_backend_soft="compact"',
  ];
  return {
    CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS: flags.join(' '),
    // Windows cannot run the script. The package works the same without it.
    ...(process.platform !== 'win32' && { RUSTC_WRAPPER: join(HERE, 'without-features.sh') }),
  };
}

/** Prints the size of the wasm file and returns that of the download, in bytes. */
function report(path) {
  const wasm = readFileSync(path);
  const bytes = brotliBytes(wasm);
  console.log(`  gossipstore_bg.wasm: ${kilobytes(wasm.length)} raw, ${kilobytes(bytes)} brotli`);
  checkFunctions(wasm);
  return bytes;
}

/** Returns the size of the JavaScript that a page downloads to use one export, in bytes. */
async function scriptBytes(folder, name) {
  const stdin = { contents: `export { ${name} } from './index.js';`, resolveDir: folder };
  const { outputFiles } = await bundle({ stdin, bundle: true, minify: true, format: 'esm', write: false });
  return brotliBytes(outputFiles[0].contents);
}

/** Writes the sizes of the download into the README, with two digits. */
function keepSizes(sizes) {
  const path = join(ROOT, 'README.md');
  const readme = readFileSync(path, 'utf8');
  const updated = Object.entries(sizes).reduce((text, [name, bytes]) => {
    const rounded = Number((bytes / 1_000).toPrecision(2));
    return text.replace(new RegExp(`(<!-- ${name} -->)[\\d.]+`), `$1${rounded}`);
  }, readme);
  if (updated !== readme) writeFileSync(path, updated);
}

/**
 * The longest function that is allowed, in bytes. WebKit's best compiler takes seconds for a long
 * function, and a page that is loaded meanwhile has to wait. WebKit never optimises functions that
 * run only once, but the wasm does not show which those are.
 */
const FUNCTION_BYTES_MAX = 40_000;

function checkFunctions(wasm) {
  const longest = Math.max(...functionLengths(wasm));
  if (longest <= FUNCTION_BYTES_MAX) return;
  const what = `a function of the engine has ${kilobytes(longest)}; more than ${kilobytes(FUNCTION_BYTES_MAX)} delay a reload in Safari`;
  throw new Failure(
    what,
    'move parts of it to separate functions with #[inline(never)], as net/src/node/out_of_line.rs does',
  );
}

if (isMain(import.meta.url)) await main(build);
