// The tools that come from the operating system: compilers, browsers and servers.
import { cpSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { Failure, outputOf, red, run } from './console.mjs';
import { findChromedriver, findChromium, findFirefox, SERVERS, TOOLS_BIN, withFolder } from './paths.mjs';
import { canStartPostgres, POSTGRES_REMEDY } from './postgres.mjs';
import { asRoot, requestRoot } from './root.mjs';
import { canStartS3, S3_REMEDY } from './s3.mjs';

/**
 * The remedy for failed installations. They download files, so the usual reason is a lost
 * connection. Finished parts are kept.
 */
export const RETRY = 'check the network and run the same command again; it continues where it stopped';

/**
 * Debian's packages for each tool, and how to see that they are installed. rustc links with the
 * system's C compiler, and libFuzzer is written in C++.
 */
export const SYSTEM_TOOLS = {
  compiler: { packages: ['gcc', 'libc6-dev'], isInstalled: () => allRun('cc --version') },
  fuzz: { packages: ['g++'], isInstalled: () => allRun('c++ --version') },
  chromium: {
    packages: ['chromium', 'chromium-headless-shell', 'fonts-liberation'],
    isInstalled: findChromium,
    variables: 'GOSSIPSTORE_CHROMIUM',
  },
  chromedriver: {
    packages: ['chromium-driver', 'chromium-headless-shell'],
    isInstalled: findChromedriver,
    variables: 'CHROMEDRIVER',
  },
  // Sets the clock of a relay.
  faketime: { packages: ['faketime'], isInstalled: () => allRun('faketime -f +0 true') },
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
    afterInstall: unpackServers,
    isInstalled: async () =>
      (await allRun('ip -V', 'nft -v', 'openssl version', 'curl -V', 'python3 -V')) &&
      (await outputOf(join(SERVERS, 'usr', 'bin', 'turnserver'), ['--version'])) !== undefined,
    remedy:
      'run `sudo -v && npm run gate -- deployment` on Debian: network namespaces need root, and --privileged in a container',
  },
  promtool: {
    packages: [],
    afterInstall: unpackPromtool,
    isInstalled: () => allRun('promtool --version'),
    remedy: "put Prometheus's program `promtool` on PATH",
  },
  haproxy: {
    packages: [],
    afterInstall: unpackHaproxy,
    isInstalled: () => allRun('haproxy -v'),
    remedy: 'put the program `haproxy` on PATH, version 2.4 or later',
  },
  pgbouncer: {
    packages: ['openssl'],
    afterInstall: () => installLibrariesOf('pgbouncer').then(() => unpackProgram('pgbouncer', 'usr/sbin/pgbouncer')),
    isInstalled: () => allRun('pgbouncer --version', 'openssl version'),
    remedy: 'put the programs `pgbouncer` and `openssl` on PATH',
  },
  postgres: { isInstalled: canStartPostgres, remedy: POSTGRES_REMEDY },
  s3: { isInstalled: canStartS3, remedy: S3_REMEDY },
  zig: { isInstalled: () => allRun('cargo-zigbuild -V'), remedy: 'run `pip install cargo-zigbuild ziglang`' },
};

/**
 * Installs the missing system tools among `names`, if apt is there and root or sudo may use it.
 * @returns {Promise<Map<string, string>>} the remedy for each tool that is still not available
 */
export async function provideSystemTools(names) {
  const wanted = Object.keys(SYSTEM_TOOLS).filter((name) => names.includes(name));
  const missing = await notInstalled(wanted);
  const hasApt = await allRun('apt-get --version');
  const installable = missing.filter((name) => hasApt && SYSTEM_TOOLS[name].packages);
  const needsNamespaces = wanted.includes('netlab') && (hasApt || !missing.includes('netlab'));
  const purposes = [
    ...(installable.length > 0 ? [`the packages of ${installable.join(', ')}`] : []),
    ...(needsNamespaces ? ['network namespaces'] : []),
  ];
  const hasRoot = purposes.length > 0 && (await requestRoot(purposes.join(' and ')));
  if (hasRoot && installable.length > 0) await install(installable);

  const unavailable = new Set(await notInstalled(missing));
  if (needsNamespaces && !(hasRoot && (await canMakeNamespaces()))) unavailable.add('netlab');
  return new Map([...unavailable].map((name) => [name, remedyOf(SYSTEM_TOOLS[name], hasApt)]));
}

async function notInstalled(names) {
  const found = await Promise.all(names.map((name) => SYSTEM_TOOLS[name].isInstalled()));
  return names.filter((_, at) => !found[at]);
}

function remedyOf({ remedy, packages, variables }, hasApt) {
  if (remedy) return remedy;
  const command = `\`sudo apt-get install ${packages.join(' ')}\``;
  return `run ${hasApt ? '' : "your system's equivalent of "}${command}${variables ? `, or set ${variables}` : ''}`;
}

/** Installs each tool on its own, because relatives of Debian lack some of the packages. */
async function install(names) {
  const report = (error) => {
    if (!(error instanceof Failure)) throw error;
    console.error(`  ${red('✗')} ${error.message}`);
  };
  await run('package lists', ...asRoot(['apt-get', 'update']), { remedy: RETRY }).catch(report);
  for (const name of names) {
    const { packages, afterInstall } = SYSTEM_TOOLS[name];
    await aptInstall(name, packages).then(afterInstall).catch(report);
  }
}

function aptInstall(label, packages) {
  const command = ['apt-get', 'install', '-y', '--no-install-recommends', '--no-upgrade', ...packages];
  return run(label, ...asRoot(command, { DEBIAN_FRONTEND: 'noninteractive' }));
}

/**
 * Provides the servers that run in the network namespaces. They are only unpacked, because an
 * installation would start them on this machine.
 */
async function unpackServers() {
  await installLibrariesOf('coturn');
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

/** Provides promtool without installing Prometheus, which would start on this machine. */
async function unpackPromtool() {
  // Debian 12 has it in the package of the server.
  const name = (await outputOf('apt-cache', ['policy', 'promtool'])) ? 'promtool' : 'prometheus';
  await unpackProgram(name, 'usr/bin/promtool');
}

/** Provides HAProxy without its service. */
async function unpackHaproxy() {
  await installLibrariesOf('haproxy');
  await unpackProgram('haproxy', 'usr/sbin/haproxy');
}

/** The names of a package's libraries differ between the versions of Debian. */
async function installLibrariesOf(name) {
  const dependencies = (await outputOf('apt-cache', ['depends', '--important', name])) ?? '';
  await aptInstall(`libraries of ${name}`, dependencies.match(/(?<=: )lib\S+/g) ?? []);
}

/** Takes one program out of a Debian package. */
function unpackProgram(name, path) {
  return withFolder(async (cwd) => {
    await run(basename(path), 'apt-get', ['download', name], { cwd, remedy: RETRY });
    await run(name, 'dpkg-deb', ['--extract', readdirSync(cwd)[0], '.'], { cwd });
    cpSync(join(cwd, path), join(TOOLS_BIN, basename(path)));
  });
}

/** Even root cannot make them in a container without privileges. */
async function canMakeNamespaces() {
  return (await outputOf(...asRoot(['unshare', '--net', '--mount', 'true']))) !== undefined;
}

/** Returns whether all these commands succeed. */
async function allRun(...commands) {
  const outputs = commands.map((command) => command.split(' ')).map(([program, ...args]) => outputOf(program, args));
  return !(await Promise.all(outputs)).includes(undefined);
}
