// Compiles the engine with Cargo. `docs/download.md` tells what each setting saves.
import { join } from 'node:path';
import { run } from '../../scripts/console.mjs';
import { ROOT, TARGET } from '../../scripts/paths.mjs';
import { RUST_FOR_NPM } from '../../scripts/versions.mjs';

const WASM32 = 'wasm32-unknown-unknown';
const CRATE = ['--locked', '--lib', '--package', 'gossipstore-wasm', '--target', WASM32];
const FILE = 'gossipstore_wasm.wasm';

/** Compiles the engine with the messages of panics. Returns the path of the file. */
export async function compileForDevelopment() {
  await run('engine (wasm)', 'cargo', ['build', ...CRATE]);
  return join(TARGET, WASM32, 'debug', FILE);
}

/** Compiles the engine that is published. Returns the path of the file. */
export async function compileForNpm() {
  const args = [
    // The crate is also an `rlib` for its tests. With that, rustc skips link-time optimisation.
    ...[`+${RUST_FOR_NPM}`, 'rustc', ...CRATE, '--profile', 'npm', '--crate-type', 'cdylib'],
    ...['-Zbuild-std=std,panic_abort', '-Zbuild-std-features=optimize_for_size'],
    ...['--', ...LINK_TIME_FLAGS],
  ];
  const env = {
    // Allows the unstable options. They change between versions, so the version is pinned.
    RUSTC_BOOTSTRAP: '1',
    CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS: FLAGS.join(' '),
    // Windows cannot run the script. The package works the same without it.
    ...(process.platform !== 'win32' && { RUSTC_WRAPPER: join(ROOT, 'wasm', 'scripts', 'without-features.sh') }),
  };
  await run('engine (wasm)', 'cargo', args, { env });
  return join(TARGET, WASM32, 'npm', FILE);
}

/** Turns off optimisations that unroll, copy or hoist code when the whole program is generated. */
const LINK_TIME_FLAGS = ['disable-lsr', 'jump-threading-threshold=2', 'max-store-memset=1'].map(
  (option) => `-Cllvm-args=--${option}`,
);

/** The options of rustc for all crates. */
const FLAGS = [
  // A panic is a trap without a message. `ts/engine/defects.ts` reports its stack trace.
  ...['-Zunstable-options', '-Cpanic=immediate-abort', '-Zlocation-detail=none'],
  // `{:?}` prints nothing. `scripts/messages.test.mjs` checks that no message needs it.
  '-Zfmt-debug=none',
  // Instances of a generic function look alike and compress well, unless they are inlined into
  // callers with different stack frames.
  ...['-Cllvm-args=--inline-max-stacksize=16', '-Cllvm-args=--inlinehint-threshold=80'],
  // One `memory.copy` is shorter than several loads and stores.
  '-Cllvm-args=--max-store-memcpy=1',
  // Features that libp2p turns on and a page does not need. The tables of curve25519-dalek save
  // less than a millisecond for each connection. libp2p's Noise uses neither AES nor BLAKE2.
  ...['precomputed-tables', 'use-aes-gcm', 'use-blake2'].map((feature) => `--cfg=without="${feature}"`),
  // SHA-2 only hashes keys and handshakes, so its loops are not unrolled.
  '--cfg=sha2_backend_soft="compact"',
];
