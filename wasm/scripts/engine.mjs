// Compiles the engine and generates its bindings. `docs/internals/build-size.md` gives the cost of
// each setting of the published engine.
import { createHash } from 'node:crypto';
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { Failure, run } from '../../scripts/console.mjs';
import { CARGO_HOME, programsFolder, ROOT, TARGET } from '../../scripts/paths.mjs';
import { fingerprint, unlessBuilt } from '../../scripts/stamp.mjs';
import { RUST_FOR_NPM, WASM32 } from '../../scripts/versions.mjs';
import { shrink } from './shrink.mjs';

/** @typedef {keyof typeof ENGINES} Engine */

const CRATES = ['core', 'net', 'protocol', 'wasm', 'wasm/bindgen', 'webrtc'];
const SCRIPTS = [
  'engine.mjs',
  'frame-sizes.ts',
  'instructions.ts',
  'import-names.ts',
  'local-numbers.ts',
  'shrink.mjs',
  'similarity.mjs',
  'wasm-file.mjs',
];
const SOURCES = [
  ...['Cargo.toml', 'Cargo.lock', ...CRATES.flatMap((crate) => [`${crate}/Cargo.toml`, `${crate}/src`])],
  ...SCRIPTS.map((name) => `wasm/scripts/${name}`),
  // The compiler's wrapper, and the versions of the compiler and of wasm-opt.
  ...['wasm/scripts/without-features.sh', 'scripts/versions.mjs', 'wasm/package.json'],
];

const CRATE = ['--locked', '--lib', '--package', 'gossipstore-wasm', '--target', WASM32];

/** The options of rustc for all crates of the published engine. */
const PUBLISHED_FLAGS = [
  // A panic is a trap without a message. `ts/hosts/requests/defects.ts` reports its stack trace.
  ...['-Zunstable-options', '-Cpanic=immediate-abort', '-Zlocation-detail=none'],
  // `{:?}` prints nothing. `scripts/messages.test.mjs` checks that no message needs it.
  '-Zfmt-debug=none',
  // Instances of a generic function look alike and compress well, unless they are inlined into
  // callers with different stack frames.
  '-Cllvm-args=--inline-max-stacksize=16',
  // A struct is moved in pieces of 16 bytes instead of 8, up to the same 32 bytes. Vectorised loops
  // would be longer.
  ...['-Ctarget-feature=+simd128', '-Cllvm-args=--max-store-memcpy=2', '-Cno-vectorize-slp', '-Cno-vectorize-loops'],
  // Features that libp2p turns on and a page does not need. The tables of curve25519-dalek save
  // less than a millisecond for each connection. libp2p's Noise uses neither AES nor BLAKE2.
  ...['precomputed-tables', 'use-aes-gcm', 'use-blake2'].map((feature) => `--cfg=without="${feature}"`),
  // SHA-2 only hashes keys and handshakes, so its loops are not unrolled.
  '--cfg=sha2_backend_soft="compact"',
];

/** Panics name their file, which must not reveal the folders of the machine that built it. */
export const DEBUG_ENGINE_ENV = {
  CARGO_ENCODED_RUSTFLAGS: `--remap-path-prefix=${homedir()}=~\x1f--remap-path-prefix=${CARGO_HOME}=cargo`,
};

/** How Cargo compiles each engine, and the folder of its output. */
const ENGINES = {
  // It has assertions, messages and a log. `npm start` and `npm test` use it, too.
  debug: { folder: 'npm-debug', args: ['build', ...CRATE, '--profile', 'npm-debug'], env: DEBUG_ENGINE_ENV },
  published: {
    folder: 'npm',
    args: [
      // The crate is also a `lib` for its tests. With that, rustc skips link-time optimisation.
      ...[`+${RUST_FOR_NPM}`, 'rustc', ...CRATE, '--profile', 'npm', '--crate-type', 'cdylib'],
      ...['-Zbuild-std=std,panic_abort', '-Zbuild-std-features=optimize_for_size'],
    ],
    env: {
      // Allows the unstable options. They change between versions, so the version is pinned.
      RUSTC_BOOTSTRAP: '1',
      CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS: PUBLISHED_FLAGS.join(' '),
      // Windows cannot run the script. The package works the same without it.
      ...(process.platform !== 'win32' && { RUSTC_WRAPPER: join(ROOT, 'wasm', 'scripts', 'without-features.sh') }),
    },
  },
};

/** Returns a hash of everything from which the engines are built. */
export function engineSources() {
  return fingerprint(SOURCES);
}

/**
 * Builds an engine, unless its sources are unchanged. Returns the paths of its files.
 * @param {Engine} name
 */
export async function buildEngine(name) {
  // Beside Cargo's output, which CI keeps between its clones.
  const output = join(TARGET, 'engines', name);
  const files = {
    wasm: join(output, 'gossipstore_bg.wasm'),
    bindings: join(output, 'gossipstore.js'),
    types: join(output, 'gossipstore.d.ts'),
    symbols: join(output, 'gossipstore.symbols'),
  };
  const build = async () => {
    const { folder, args, env } = ENGINES[name];
    await run(`${name} engine`, 'cargo', args, { env });
    rmSync(output, { recursive: true, force: true });
    await bindgen(join(TARGET, WASM32, folder, 'gossipstore_wasm.wasm'), output, 'gossipstore');
    if (name === 'published') await shrink(files);
    adaptBindings(files, markWasm(files.wasm));
  };
  await unlessBuilt(`${name} engine`, engineSources(), output, build, `${output}.stamp`);
  return files;
}

/** Writes a wasm file with its JavaScript bindings into `folder`. */
export async function bindgen(wasm, folder, name) {
  await buildNative('wasm-bindgen');
  await run('bindings', join(programsFolder('dev'), 'examples', 'bindgen'), [wasm, folder, name]);
}

/**
 * Compiles native programs for development, with the features that the Rust tests have. Cargo
 * chooses those whenever it builds an example of the workspace, so no crate is compiled twice.
 */
export function buildNative(label, ...targets) {
  return run(label, 'cargo', ['build', '--locked', '--workspace', '--example=bindgen', ...targets]);
}

/**
 * Appends an empty custom section whose name identifies the file, and returns that name. The
 * bindings of another engine or version might otherwise load the file, and call wrong functions.
 */
function markWasm(file) {
  const mark = `gossipstore ${createHash('sha256').update(readFileSync(file)).digest('hex').slice(0, 16)}`;
  appendFileSync(file, Buffer.concat([Buffer.from([0, mark.length + 1, mark.length]), Buffer.from(mark)]));
  return mark;
}

/**
 * Makes the bindings use the timers, sockets and folding of the package, and report traps. They get
 * these by a call and not by an import, because the debug engine is in another bundle. They refuse
 * a file without `mark`.
 */
function adaptBindings({ bindings, types }, mark) {
  const [before, after, ...more] = readFileSync(bindings, 'utf8').split('wasm = instance.exports;');
  if (after === undefined || more.length > 0) {
    throw new Failure('the generated bindings have another form', 'adjust `adaptBindings` in wasm/scripts/engine.mjs');
  }
  const names = 'MessageChannel, setTimeout, WebSocket, guardExports, foldCharacter';
  const prelude = `let ${names};\nexport function useRuntime(runtime) { ({ ${names} } = runtime); }\n`;
  const marked = `export const ENGINE_MARK = '${mark}';\n`;
  const check = `if (!WebAssembly.Module.customSections(module, ENGINE_MARK).length) throw new Error('another engine');`;
  writeFileSync(bindings, `${prelude}${marked}${before}${check}\nwasm = guardExports(instance.exports);${after}`);
  const declarations = readFileSync(types, 'utf8')
    // Applications that import the package's types need not have the library that declares it.
    .replaceAll('[Symbol.dispose](): void;', '')
    // Plain values are copies, so changing one would not change the engine.
    .replace(/^ {4}(?=\w+\??: )/gm, '    readonly ')
    .replace(/(?<=: |\| |<)(\w+|\([^()]*\))\[\]/g, 'readonly $&');
  const added = 'export function useRuntime(runtime: object): void;\nexport const ENGINE_MARK: string;';
  writeFileSync(types, `${declarations}\n${added}\n`);
}
