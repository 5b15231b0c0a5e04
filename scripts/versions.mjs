// The exact versions of the tools that are not in a lock file. The versions of crates are in
// `Cargo.toml` and `Cargo.lock`, those of npm packages in `package-lock.json`.

/**
 * Must equal the version of the `wasm-bindgen` crate in `Cargo.toml` exactly. The tool rejects code
 * compiled with any other version.
 */
export const WASM_BINDGEN = '0.2.108';

/**
 * The version of Rust that compiles the published engine, with unstable options. It also keeps the
 * size of the download the same on every machine. Everything else uses the default toolchain.
 */
export const RUST_FOR_NPM = '1.95.0';

/**
 * Runs the tests of the wasm bindings in a browser. Installed with Cargo, because the npm package
 * of the same name downloads a binary.
 */
export const WASM_PACK = '0.15.1';

/**
 * Firefox's WebDriver, for the same tests. Debian has no package for it, and the npm package of
 * that name downloads a binary.
 */
export const GECKODRIVER = '0.37.1';

/** Checks the licences, origins and known vulnerabilities of all crates. */
export const CARGO_DENY = '0.20.2';

/**
 * A target without an operating system and without JavaScript, for which the core must compile. (On
 * the x86-64 target of this kind, the compiler crashes on the cipher crates.)
 */
export const BARE_TARGET = 'riscv64gc-unknown-none-elf';

export const RUST_TARGETS = ['wasm32-unknown-unknown', BARE_TARGET];

export const RUST_COMPONENTS = ['clippy', 'rustfmt'];
