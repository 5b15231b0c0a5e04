// The exact versions of the tools that are not in a lock file. The versions of crates are in
// `Cargo.toml` and `Cargo.lock`, those of npm packages in `package-lock.json`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './paths.mjs';

/**
 * The version of Rust that compiles the published engine, with unstable options. It also keeps the
 * size of the download the same on every machine. Everything else uses the default toolchain.
 */
export const RUST_FOR_NPM = '1.100.1';

/**
 * The tools that Cargo installs. Their npm packages would download a binary. Only the crates in
 * `optimised` are optimised, because the others take longer to compile than to run.
 */
export const CARGO_TOOLS = {
  // Runs the tests of wasm. It rejects code that was compiled with another version of the crate.
  'wasm-bindgen-cli': {
    version: /name = "wasm-bindgen"\r?\nversion = "(.+)"/.exec(readFileSync(join(ROOT, 'Cargo.lock'), 'utf8'))[1],
    program: 'wasm-bindgen',
    optimised: ['walrus', 'wasmparser'],
  },
  // The lock file of 0.15.2 names webpki-roots 1.0.11, which Cargo could not find.
  'wasm-pack': { version: '0.15.1' },
  // Firefox's WebDriver. Debian has no package for it.
  geckodriver: { version: '0.37.1' },
  // Checks the licences, origins and known vulnerabilities of all crates.
  'cargo-deny': { version: '0.22.3' },
  // Lists small changes of the Rust code, which the tests should notice.
  'cargo-mutants': { version: '27.1.0', subcommand: 'mutants' },
  // Reads the imports between the modules of a crate.
  crawk: { version: '0.7.1' },
};

/** The npm registry for the rehearsal of a release. */
export const VERDACCIO = '6.10.4';

export const WASM32 = 'wasm32-unknown-unknown';

/** A target without an operating system and without JavaScript, for which the core must compile. */
export const BARE_TARGET = 'x86_64-unknown-none';
