// Installs everything that the project needs. On a machine that is ready, it finishes within a
// second. It requires only Node and Rust with rustup. It installs exact versions (see
// `versions.mjs`), and keeps tools that take minutes to compile outside the checkout (see
// `paths.mjs`).
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { dim, duration, Failure, green, heading, main, outputOf, run } from './console.mjs';
import { ROOT, TOOLS, TOOLS_BIN } from './paths.mjs';
import { provideSystemTools, RETRY, SYSTEM_TOOLS } from './system-tools.mjs';
import { BARE_TARGET, CARGO_TOOLS, RUST_FOR_NPM, WASM32 } from './versions.mjs';

/**
 * Installs the tools of every build, and the given tools.
 * @param {string[]} [tools] those of `system-tools.mjs`, or `wasmTests`, `wasmPack`, `format`,
 * `lint`, `mutants` and `release`
 * @param {{ areOptional?: boolean, compile?: () => Promise<unknown> }} [options] `areOptional`: a
 * system tool that is not available is no failure, except for the compiler. `compile` runs as soon
 * as Rust is ready, and must need no npm package
 * @returns {Promise<Map<string, string>>} the remedy for each tool that is not available
 */
export async function setup(tools = [], { areOptional = false, compile } = {}) {
  const startedAt = Date.now();
  heading('Setting up');
  // Before all other steps, whose progress would hide sudo's question.
  const missing = await provideSystemTools(['compiler', ...tools]);
  if (missing.has('compiler') || (missing.size > 0 && !areOptional)) {
    throw new Failure(`not available: ${[...missing.keys()].join(', ')}`, [...missing.values()].join('\n  → '));
  }
  // npm mostly waits for the network and the disk, so it runs beside the compiler.
  await Promise.all([needNpmPackages(), needRustTools(tools).then(compile)]);
  console.log(`  ${green('✓')} ready ${dim(duration(Date.now() - startedAt))}`);
  return missing;
}

async function needRustTools(tools) {
  const targets = [WASM32, ...(tools.includes('lint') ? [BARE_TARGET] : [])];
  await needRust(targets, tools.includes('lint') || tools.includes('format') ? ['clippy', 'rustfmt'] : []);
  if (tools.includes('release')) await needRustForNpm();
  const crates = [
    ...(tools.includes('wasmTests') ? ['wasm-bindgen-cli'] : []),
    ...(tools.includes('wasmPack') ? ['wasm-pack', 'geckodriver'] : []),
    ...(tools.includes('lint') ? ['cargo-deny', 'crawk'] : []),
    ...(tools.includes('mutants') ? ['cargo-mutants'] : []),
  ];
  for (const crate of crates) await needCargoTool(crate);
}

async function needRust(wantedTargets, wantedComponents) {
  if ((await outputOf('rustup', ['--version'])) === undefined) {
    throw new Failure('rustup was not found', 'install Rust with the command at https://rustup.rs');
  }
  if ((await outputOf('cargo', ['--version'])) === undefined) {
    await run('the Rust toolchain', 'rustup', ['default', 'stable'], { remedy: RETRY });
  }
  const [targets, components] = await Promise.all([
    outputOf('rustup', ['target', 'list', '--installed']),
    outputOf('rustup', ['component', 'list', '--installed']),
  ]);
  const missing = (wanted, installed) => {
    const have = (installed ?? '').split('\n');
    return wanted.filter((name) => !have.some((line) => line === name || line.startsWith(`${name}-`)));
  };
  const missingTargets = missing(wantedTargets, targets);
  if (missingTargets.length > 0) {
    await run('Rust targets', 'rustup', ['target', 'add', ...missingTargets], { remedy: RETRY });
  }
  const missingComponents = missing(wantedComponents, components);
  if (missingComponents.length > 0) {
    await run('Rust components', 'rustup', ['component', 'add', ...missingComponents], { remedy: RETRY });
  }
}

/** Installs the pinned toolchain with the source of its standard library, which is recompiled. */
async function needRustForNpm() {
  const components = await outputOf('rustup', ['component', 'list', '--installed', '--toolchain', RUST_FOR_NPM]);
  if (components?.split('\n').includes('rust-src')) return;
  const args =
    components === undefined
      ? ['toolchain', 'install', RUST_FOR_NPM, '--no-self-update', '--profile', 'minimal', '--component', 'rust-src']
      : ['component', 'add', 'rust-src', '--toolchain', RUST_FOR_NPM];
  await run(`Rust ${RUST_FOR_NPM} for the npm package`, 'rustup', args, { remedy: RETRY });
}

/** Installs a command-line tool from crates.io in exactly its pinned version. */
async function needCargoTool(crate) {
  const { version, program = crate, subcommand = [], optimised = [] } = CARGO_TOOLS[crate];
  if ((await outputOf(join(TOOLS_BIN, program), [subcommand, '--version'].flat()))?.split(/\s+/)[1] === version) return;
  // Outside the checkout, so that any checkout can continue an interrupted build.
  const buildFolder = join(TOOLS, 'build');
  const settings = ['profile.dev.debug=false', ...optimised.map((name) => `profile.dev.package.${name}.opt-level=1`)];
  const args = [
    ...['install', '--locked', '--force', '--debug', '--root', TOOLS, '--target-dir', buildFolder],
    ...settings.flatMap((setting) => ['--config', setting]),
    `${crate}@${version}`,
  ];
  await run(`${crate} ${version} (some minutes, once for all checkouts)`, 'cargo', args, { remedy: RETRY });
  rmSync(buildFolder, { recursive: true, force: true });
}

/**
 * Installs the npm packages if `node_modules` differs from the lock file. Compares the version of
 * each package, which is more reliable than a stamp.
 */
async function needNpmPackages() {
  const read = (path) => {
    try {
      return JSON.parse(readFileSync(join(ROOT, path), 'utf8')).packages ?? {};
    } catch {
      return {};
    }
  };
  const wanted = read('package-lock.json');
  // npm does not install packages for other operating systems. They are marked as optional.
  const present = read('node_modules/.package-lock.json');
  const missing = Object.entries(wanted).filter(([path, entry]) => {
    if (!path.includes('node_modules/')) return false;
    const here = present[path];
    return here === undefined ? !entry.optional : here.version !== entry.version;
  });
  if (Object.keys(wanted).length > 0 && missing.length === 0) return;
  await run('npm packages', 'npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], {
    // The tests use the system's browsers.
    env: { PLAYWRIGHT_SKIP_BROWSER_DOWNLOAD: '1' },
    remedy: RETRY,
  });
}

if (import.meta.main) {
  await main(async () => void (await setup(Object.keys(SYSTEM_TOOLS).filter((tool) => SYSTEM_TOOLS[tool].packages))));
}
