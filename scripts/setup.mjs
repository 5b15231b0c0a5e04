// Installs everything that the project needs. On a machine that is ready, it finishes within a
// second. It requires only Node and Rust with rustup. It installs exact versions (see
// `versions.mjs`), and keeps tools that take minutes to compile outside the checkout (see
// `paths.mjs`).
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ask, dim, duration, Failure, green, heading, isMain, main, run } from './console.mjs';
import { isLong } from './form.mjs';
import { findChromedriver, findChromium, findFirefox, ROOT, SERVERS, TOOLS, TOOLS_BIN } from './paths.mjs';
import {
  CARGO_DENY,
  GECKODRIVER,
  RUST_COMPONENTS,
  RUST_FOR_NPM,
  RUST_TARGETS,
  WASM_BINDGEN,
  WASM_PACK,
} from './versions.mjs';

const NODE_MIN = [20, 19];

/**
 * The remedy for failed installations. They download files, so the usual reason is a lost
 * connection. Finished parts are kept.
 */
const RETRY = 'check the network and run the same command again; it continues where it stopped';

/**
 * Installs what is missing for the caller.
 * @param {{ tests?: boolean, fuzz?: boolean, lint?: boolean }} [options] `tests`: install browsers,
 * their drivers and wasm-pack, which only tests need. `fuzz`: install the compiler for the fuzz
 * targets. `lint`: install the tools of the static checks
 */
export async function setup({ tests = true, fuzz = tests, lint = false } = {}) {
  const began = Date.now();
  heading('Setting up');
  await needNode();
  needMatchingPins();
  // Check first what the user may have to install by hand, so that nobody waits for a compiler
  // before being told.
  await needLinker();
  if (fuzz) await needCpp();
  if (tests) await needBrowsers();
  if (tests && process.platform === 'linux') await needWebKit();
  if (tests && process.platform === 'linux' && process.getuid() === 0) await needLaboratory();
  await needRust();
  await needRustForNpm();
  await needCargoTool('wasm-bindgen', 'wasm-bindgen-cli', WASM_BINDGEN);
  if (tests) {
    // These tools only start other programs, so optimising them would save no time.
    await needCargoTool('wasm-pack', 'wasm-pack', WASM_PACK, { optimised: false });
    if (isLong()) await needCargoTool('geckodriver', 'geckodriver', GECKODRIVER, { optimised: false });
  }
  if (lint) await needCargoTool('cargo-deny', 'cargo-deny', CARGO_DENY, { optimised: false });
  await needNpmPackages();
  console.log(`  ${green('✓')} ready ${dim(duration(Date.now() - began))}`);
}

async function needNode() {
  const [major, minor] = process.versions.node.split('.').map(Number);
  if (major > NODE_MIN[0] || (major === NODE_MIN[0] && minor >= NODE_MIN[1])) return;
  throw new Failure(
    `Node ${process.versions.node} is too old`,
    `install Node ${NODE_MIN.join('.')} or newer, from https://nodejs.org or with your version manager`,
  );
}

/**
 * Checks that the tool and the crate `wasm-bindgen` have the same version. Otherwise a build would
 * fail with an error that is hard to understand.
 */
function needMatchingPins() {
  const lock = readFileSync(join(ROOT, 'Cargo.lock'), 'utf8');
  const crate = /name = "wasm-bindgen"\r?\nversion = "([^"]+)"/.exec(lock)?.[1];
  if (crate !== undefined && crate !== WASM_BINDGEN) {
    throw new Failure(
      `Cargo.lock holds wasm-bindgen ${crate}, scripts/versions.mjs holds ${WASM_BINDGEN}`,
      'make both the same',
    );
  }
}

/**
 * rustc links with the system's C compiler, and two crates contain C and assembly. rustup does not
 * install a C compiler.
 */
async function needLinker() {
  if ((await ask('cc', ['--version'])) !== undefined) return;
  await aptInstall('a C compiler and linker', ['gcc', 'libc6-dev']);
}

/** libFuzzer is written in C++. */
async function needCpp() {
  if ((await ask('c++', ['--version'])) !== undefined) return;
  await aptInstall('a C++ compiler', ['g++']);
}

async function needRust() {
  if ((await ask('rustup', ['--version'])) === undefined) {
    throw new Failure('rustup was not found', 'install Rust with the command at https://rustup.rs');
  }
  if ((await ask('cargo', ['--version'])) === undefined) {
    await run('the Rust toolchain', 'rustup', ['default', 'stable'], { remedy: RETRY });
  }
  const [targets, components] = await Promise.all([
    ask('rustup', ['target', 'list', '--installed']),
    ask('rustup', ['component', 'list', '--installed']),
  ]);
  const lacking = (wanted, installed) => {
    const have = (installed ?? '').split('\n');
    return wanted.filter((name) => !have.some((line) => line === name || line.startsWith(`${name}-`)));
  };
  const lackingTargets = lacking(RUST_TARGETS, targets);
  if (lackingTargets.length > 0) {
    await run('Rust targets', 'rustup', ['target', 'add', ...lackingTargets], { remedy: RETRY });
  }
  const lackingComponents = lacking(RUST_COMPONENTS, components);
  if (lackingComponents.length > 0) {
    await run('Rust components', 'rustup', ['component', 'add', ...lackingComponents], { remedy: RETRY });
  }
}

/** Installs the pinned toolchain with the source of its standard library, which is recompiled. */
async function needRustForNpm() {
  const components = await ask('rustup', ['component', 'list', '--installed', '--toolchain', RUST_FOR_NPM]);
  if (components?.split('\n').includes('rust-src')) return;
  const args =
    components === undefined
      ? ['toolchain', 'install', RUST_FOR_NPM, '--no-self-update', '--profile', 'minimal', '--component', 'rust-src']
      : ['component', 'add', 'rust-src', '--toolchain', RUST_FOR_NPM];
  await run(`Rust ${RUST_FOR_NPM} for the npm package`, 'rustup', args, { remedy: RETRY });
}

/**
 * Installs a command-line tool from crates.io in exactly this version.
 * @param {string} binary the name of the installed program
 * @param {string} crate the name on crates.io
 * @param {string} version
 * @param {{ optimised?: boolean }} [options] `optimised`: whether to optimise the tool a little.
 * Optimising it fully would take longer than it would save
 */
async function needCargoTool(binary, crate, version, { optimised = true } = {}) {
  const installed = (await ask(join(TOOLS_BIN, binary), ['--version']))?.split(/\s+/)[1];
  if (installed === version) return;
  // Outside the checkout and its target folder, so that any checkout can continue an interrupted
  // build.
  const buildDirectory = join(TOOLS, 'build');
  const from = installed === undefined ? '' : `, replacing ${installed}`;
  const profile = optimised ? [] : ['--debug'];
  await run(
    `${crate} ${version}${from} (2 to 10 minutes, once for all checkouts)`,
    'cargo',
    [
      'install',
      '--locked',
      '--force',
      ...profile,
      '--root',
      TOOLS,
      '--target-dir',
      buildDirectory,
      `${crate}@${version}`,
    ],
    {
      env: {
        CARGO_PROFILE_DEV_DEBUG: 'false',
        CARGO_PROFILE_RELEASE_OPT_LEVEL: '1',
        CARGO_PROFILE_RELEASE_LTO: 'off',
        CARGO_PROFILE_RELEASE_CODEGEN_UNITS: '16',
      },
      remedy: RETRY,
    },
  );
  rmSync(buildDirectory, { recursive: true, force: true });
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
  await run('npm packages', 'npm', ['ci', '--no-audit', '--no-fund'], {
    // The tests use the system's browsers.
    env: { PLAYWRIGHT_SKIP_BROWSER_DOWNLOAD: '1' },
    remedy: RETRY,
  });
}

async function needBrowsers() {
  const missing = () => [
    ...(findChromium() && findChromedriver() ? [] : ['chromium', 'chromium-driver', 'fonts-liberation']),
    ...(findFirefox() ? [] : ['firefox-esr']),
  ];
  const packages = missing();
  if (packages.length === 0) return;
  await aptInstall('browsers for the tests', packages);
  const lacking = missing();
  if (lacking.length > 0) {
    throw new Failure(
      `${lacking.join(', ')}: installed but not found`,
      'set their paths in the variables GOSSIPSTORE_CHROMIUM, CHROMEDRIVER and GOSSIPSTORE_FIREFOX',
    );
  }
}

/**
 * Installs Safari's engine and its driver, Python with the GTK bindings for the tests' own browser,
 * and a virtual screen.
 */
async function needWebKit() {
  const found = await Promise.all([
    ask('WebKitWebDriver', ['--help']),
    ask('xvfb-run', ['--help']),
    ask('/usr/bin/python3', ['-c', "import gi; gi.require_version('WebKit2', '4.1')"]),
  ]);
  if (!found.includes(undefined)) return;
  await aptInstall('WebKit for the tests', ['webkit2gtk-driver', 'gir1.2-webkit2-4.1', 'python3-gi', 'xvfb', 'xauth']);
}

/**
 * Installs the tools for network namespaces, which only root can make, and the servers that run in
 * them. The servers are only unpacked, because an installation would start them on this machine.
 */
async function needLaboratory() {
  const found = await Promise.all([
    ask('ip', ['-V']),
    ask('nft', ['-v']),
    ask('openssl', ['version']),
    ask('curl', ['-V']),
    ask('python3', ['-V']),
    ask(join(SERVERS, 'usr', 'bin', 'turnserver'), ['--version']),
  ]);
  if (!found.includes(undefined)) return;
  await aptInstall('tools for network namespaces', ['iproute2', 'nftables', 'openssl', 'curl', 'python3']);
  // The names of these packages differ between the versions of Debian.
  const dependencies = (await ask('apt-cache', ['depends', '--important', 'coturn'])) ?? '';
  await aptInstall('libraries of coturn', dependencies.match(/(?<=: )lib\S+/g) ?? []);
  const cwd = `${SERVERS}.new`;
  mkdirSync(cwd, { recursive: true });
  await run('nginx, Caddy, Pebble and coturn', 'apt-get', ['download', 'nginx', 'caddy', 'pebble', 'coturn'], {
    cwd,
    remedy: RETRY,
  });
  for (const file of readdirSync(cwd).filter((name) => name.endsWith('.deb'))) {
    await run(file, 'dpkg-deb', ['--extract', file, '.'], { cwd });
  }
  rmSync(SERVERS, { recursive: true, force: true });
  renameSync(cwd, SERVERS);
}

/**
 * Installs Debian packages if the script runs as root. Otherwise fails with the command that the
 * user has to run.
 */
async function aptInstall(what, packages) {
  const byHand = `apt-get update && apt-get install -y ${packages.join(' ')}`;
  const hasApt = (await ask('apt-get', ['--version'])) !== undefined;
  if (!hasApt) {
    throw new Failure(`${what} not found`, `install it with your system's package manager (Debian: ${byHand})`);
  }
  if (process.getuid?.() !== 0) {
    throw new Failure(`${what} not found`, `run \`sudo sh -c '${byHand}'\`, then the same command again`);
  }
  const env = { DEBIAN_FRONTEND: 'noninteractive' };
  await run('package lists', 'apt-get', ['update'], { env, remedy: RETRY });
  await run(what, 'apt-get', ['install', '-y', '--no-install-recommends', ...packages], { env, remedy: RETRY });
}

if (isMain(import.meta.url)) await main(() => setup());
