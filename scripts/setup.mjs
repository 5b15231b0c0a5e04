// Installs everything that the project needs. On a machine that is ready, it finishes within a
// second. It requires only Node and Rust with rustup. It installs exact versions (see
// `versions.mjs`), and keeps tools that take minutes to compile outside the checkout (see
// `paths.mjs`).
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { dim, duration, Failure, green, heading, isMain, main, outputOf, run } from './console.mjs';
import { isLong } from './form.mjs';
import { findChromedriver, findChromium, findFirefox, ROOT, SERVERS, TOOLS, TOOLS_BIN } from './paths.mjs';
import { BARE_TARGET, CARGO_TOOLS, RUST_FOR_NPM, WASM32 } from './versions.mjs';

const NODE_MIN = [20, 19];

/**
 * The remedy for failed installations. They download files, so the usual reason is a lost
 * connection. Finished parts are kept.
 */
const RETRY = 'check the network and run the same command again; it continues where it stopped';

/**
 * Debian's packages for each tool, and how to see that they are installed. rustc links with the
 * system's C compiler, and libFuzzer is written in C++.
 */
const SYSTEM_PACKAGES = {
  compiler: { packages: ['gcc', 'libc6-dev'], isInstalled: () => allRun('cc --version') },
  fuzz: { packages: ['g++'], isInstalled: () => allRun('c++ --version') },
  chromium: {
    packages: ['chromium', 'chromium-headless-shell', 'chromium-driver', 'fonts-liberation'],
    isInstalled: () => findChromium() && findChromedriver(),
    variables: 'GOSSIPSTORE_CHROMIUM and CHROMEDRIVER',
  },
  firefox: { packages: ['firefox-esr'], isInstalled: findFirefox, variables: 'GOSSIPSTORE_FIREFOX' },
  // Safari's engine and its driver, the GTK bindings for the tests' own browser, and a screen.
  webkit: {
    packages: ['webkit2gtk-driver', 'gir1.2-webkit2-4.1', 'python3-gi', 'xvfb', 'xauth'],
    isInstalled: async () =>
      (await allRun('WebKitWebDriver --help', 'xvfb-run --help')) &&
      (await outputOf('/usr/bin/python3', ['-c', "import gi; gi.require_version('WebKit2', '4.1')"])) !== undefined,
  },
  netlab: {
    packages: ['iproute2', 'nftables', 'openssl', 'curl', 'python3'],
    isInstalled: () => !canMakeNamespaces() || allRun('ip -V', 'nft -v', 'openssl version', 'curl -V', 'python3 -V'),
  },
};

/**
 * Installs what every build needs, and the given tools.
 * @param {(keyof typeof SYSTEM_PACKAGES | 'bare' | 'wasmTests' | 'format' | 'lint' | 'release')[]}
 * [tools]
 */
export async function setup(tools = []) {
  const startedAt = Date.now();
  heading('Setting up');
  needNode();
  await needSystemPackages(['compiler']);
  // apt and npm mostly wait for the network and the disk, so they run beside the compiler.
  await Promise.all([needSystemTools(tools), needNpmPackages(), needRustTools(tools)]);
  console.log(`  ${green('✓')} ready ${dim(duration(Date.now() - startedAt))}`);
}

async function needSystemTools(tools) {
  await needSystemPackages([...tools, ...(isLong() && tools.includes('wasmTests') ? ['firefox'] : [])]);
  if (tools.includes('netlab') && canMakeNamespaces()) await needServers();
}

async function needRustTools(tools) {
  const targets = [WASM32, ...(tools.includes('bare') ? [BARE_TARGET] : [])];
  await needRust(targets, tools.includes('lint') || tools.includes('format') ? ['clippy', 'rustfmt'] : []);
  if (tools.includes('release')) await needRustForNpm();
  const crates = [
    ...(tools.includes('wasmTests') ? ['wasm-bindgen-cli', ...(isLong() ? ['wasm-pack', 'geckodriver'] : [])] : []),
    ...(tools.includes('lint') ? ['cargo-deny', 'crawk'] : []),
  ];
  for (const crate of crates) await needCargoTool(crate);
}

function needNode() {
  const [major, minor] = process.versions.node.split('.').map(Number);
  if (major > NODE_MIN[0] || (major === NODE_MIN[0] && minor >= NODE_MIN[1])) return;
  throw new Failure(
    `Node ${process.versions.node} is too old`,
    `install Node ${NODE_MIN.join('.')} or newer, from https://nodejs.org or with your version manager`,
  );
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
  const { version, program = crate, optimised = [] } = CARGO_TOOLS[crate];
  if ((await outputOf(join(TOOLS_BIN, program), ['--version']))?.split(/\s+/)[1] === version) return;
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
  await run('npm packages', 'npm', ['ci', '--no-audit', '--no-fund'], {
    // The tests use the system's browsers.
    env: { PLAYWRIGHT_SKIP_BROWSER_DOWNLOAD: '1' },
    remedy: RETRY,
  });
}

async function needSystemPackages(tools) {
  const missing = [];
  for (const [tool, entry] of Object.entries(SYSTEM_PACKAGES)) {
    if (tools.includes(tool) && !(await entry.isInstalled())) missing.push({ tool, ...entry });
  }
  if (missing.length === 0) return;
  await aptInstall(
    missing.map(({ tool }) => tool).join(', '),
    missing.flatMap(({ packages }) => packages),
  );
  for (const { tool, isInstalled, variables } of missing) {
    if (await isInstalled()) continue;
    throw new Failure(`${tool}: installed but not found`, variables && `set the path in ${variables}`);
  }
}

/** Returns whether all these commands succeed. */
async function allRun(...commands) {
  const outputs = commands.map((command) => command.split(' ')).map(([program, ...args]) => outputOf(program, args));
  return !(await Promise.all(outputs)).includes(undefined);
}

/** Only root can make network namespaces. Their tests are skipped for other users. */
function canMakeNamespaces() {
  return process.platform === 'linux' && process.getuid() === 0;
}

/**
 * Provides the servers that run in the network namespaces. They are only unpacked, because an
 * installation would start them on this machine.
 */
async function needServers() {
  if ((await outputOf(join(SERVERS, 'usr', 'bin', 'turnserver'), ['--version'])) !== undefined) return;
  // The names of these packages differ between the versions of Debian.
  const dependencies = (await outputOf('apt-cache', ['depends', '--important', 'coturn'])) ?? '';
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
async function aptInstall(label, packages) {
  const byHand = `apt-get update && apt-get install -y ${packages.join(' ')}`;
  const hasApt = (await outputOf('apt-get', ['--version'])) !== undefined;
  if (!hasApt) {
    throw new Failure(`${label} not found`, `install it with your system's package manager (Debian: ${byHand})`);
  }
  if (process.getuid?.() !== 0) {
    throw new Failure(`${label} not found`, `run \`sudo sh -c '${byHand}'\`, then the same command again`);
  }
  const env = { DEBIAN_FRONTEND: 'noninteractive' };
  await run('package lists', 'apt-get', ['update'], { env, remedy: RETRY });
  await run(label, 'apt-get', ['install', '-y', '--no-install-recommends', '--no-upgrade', ...packages], {
    env,
    remedy: RETRY,
  });
}

if (isMain(import.meta.url)) await main(() => setup([...Object.keys(SYSTEM_PACKAGES), 'bare', 'wasmTests']));
