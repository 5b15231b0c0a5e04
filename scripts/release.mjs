// Builds all files of a release into the folder `release`: the tarballs for npm, and the relay and
// the command line as archives and Debian packages. `publish.mjs` uploads the tarballs.
//
// `npm run release -- linux-x64 win32-x64` chooses platforms. The default is all on macOS, and all
// but macOS elsewhere, because only a Mac has Apple's SDK.
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packDebian } from '../relay/deploy/debian.mjs';
import { packRelay } from '../relay/npm/build.mjs';
import { build } from './build.mjs';
import { Failure, heading, main, run } from './console.mjs';
import {
  LICENCES,
  PACKAGE_DIST,
  programNames,
  RELEASE_DIST,
  ROOT,
  TARGET,
  THIRD_PARTY_LICENCES,
  withFolder,
} from './paths.mjs';
import { setup } from './setup.mjs';
import { thirdPartyLicences } from './third-party.mjs';

const PROGRAMS = join(RELEASE_DIST, 'programs');
const TARBALLS = join(RELEASE_DIST, 'npm');

/** The platforms as Node names them. musl is linked statically, so programs run on any Linux. */
const PLATFORMS = {
  'linux-x64': { target: 'x86_64-unknown-linux-musl', debian: 'amd64' },
  'linux-arm64': { target: 'aarch64-unknown-linux-musl', debian: 'arm64' },
  'win32-x64': { target: 'x86_64-pc-windows-gnu' },
  'darwin-x64': { target: 'x86_64-apple-darwin' },
  'darwin-arm64': { target: 'aarch64-apple-darwin' },
};

const isApple = (platform) => platform.startsWith('darwin');

/** Compiles both programs for a platform. Returns their folder. */
async function compile(platform) {
  const { target } = PLATFORMS[platform];
  await run(`Rust target ${target}`, 'rustup', ['target', 'add', target]);
  const flags = ['--release', '--locked', '-p', 'gossipstore-relay', '-p', 'gossipstore-cli', '--target', target];
  flags.push('--features', 'gossipstore-relay/cluster');
  await run(`${platform} (5 to 10 minutes)`, 'cargo', [isApple(platform) ? 'build' : 'zigbuild', ...flags]);
  return join(TARGET, target, 'release');
}

/** Returns the version of the release. Fails unless all packages and crates name it. */
function readVersion() {
  const read = (path) => readFileSync(join(ROOT, path), 'utf8');
  const { version } = JSON.parse(read('package.json'));
  const manifests = ['wasm', 'relay/npm', 'packages/inspector', 'packages/create', 'packages/create/templates/shared'];
  for (const path of ['Cargo.toml', ...manifests.map((folder) => `${folder}/package.json`)]) {
    const named = read(path).match(/(?<=^version = "|"(?:version|@gossipstore\/\w+)": "\^?)\d[^"]*/gm);
    const other = named.find((one) => one !== version);
    if (other) throw new Failure(`${path} names version ${other}`, `change it to ${version}`);
  }
  return version;
}

/** Writes the file that `sha256sum --check` reads. */
function writeChecksums() {
  const hashOf = (path) => createHash('sha256').update(readFileSync(path)).digest('hex');
  const linesOf = (folder) => readdirSync(folder).map((name) => `${hashOf(join(folder, name))}  ${name}\n`);
  writeFileSync(join(PROGRAMS, 'SHA256SUMS'), [PROGRAMS, TARBALLS].flatMap(linesOf).join(''));
}

await main(async (args) => {
  const supported = Object.keys(PLATFORMS).filter((platform) => !isApple(platform) || isApple(process.platform));
  const platforms = args.length > 0 ? args : supported;
  const invalid = platforms.find((platform) => !supported.includes(platform));
  if (invalid) throw new Failure(`this machine cannot build for ${invalid}`, `choose from: ${supported.join(', ')}`);
  const version = readVersion();
  await setup(['release', ...(platforms.every(isApple) ? [] : ['zig'])]);
  heading(`Building version ${version}`);
  await build({ profile: 'release', parts: ['package', 'inspector'] });
  rmSync(RELEASE_DIST, { recursive: true, force: true });
  for (const folder of [PROGRAMS, TARBALLS]) mkdirSync(folder, { recursive: true });
  const licences = thirdPartyLicences();
  const addLicences = (folder) => writeFileSync(join(folder, THIRD_PARTY_LICENCES), licences);
  addLicences(PROGRAMS);
  const folders = {};
  for (const platform of platforms) {
    const programs = await compile(platform);
    folders[platform] = programs;
    const files = ['-C', programs, ...programNames(platform.split('-')[0]), '-C', ROOT, ...LICENCES];
    files.push('-C', PROGRAMS, THIRD_PARTY_LICENCES);
    await run('archive', 'tar', ['-czf', join(PROGRAMS, `gossipstore-${version}-${platform}.tar.gz`), ...files]);
    const architecture = PLATFORMS[platform].debian;
    if (architecture) await packDebian({ programs, version, architecture, into: PROGRAMS });
  }
  await withFolder((folder) => {
    const compiled = [...packRelay(folders, folder), PACKAGE_DIST];
    compiled.forEach(addLicences);
    const packages = [...compiled, './packages/inspector', './packages/create'];
    return run('tarballs', 'npm', ['pack', '--pack-destination', TARBALLS, ...packages]);
  });
  writeChecksums();
  console.log(`  ${RELEASE_DIST}`);
});
