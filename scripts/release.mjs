// Compiles the relay and the command line for a release, and packs them: for npm into
// `relay/npm/dist`, as archives and Debian packages into `relay/dist`.
//
// `npm run release -- linux-x64 win32-x64` chooses platforms. The default is all on macOS, and all
// but macOS elsewhere, because only a Mac has Apple's SDK.
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { packDebian } from '../relay/deploy/debian.mjs';
import { packRelay } from '../relay/npm/build.mjs';
import { Failure, heading, main, outputOf, run } from './console.mjs';
import { LICENCES, programNames, ROOT, TARGET } from './paths.mjs';

const DIST = join(ROOT, 'relay', 'dist');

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
  flags.push('--features', 'gossipstore-relay/s3');
  await run(`${platform} (5 to 10 minutes)`, 'cargo', [isApple(platform) ? 'build' : 'zigbuild', ...flags]);
  return join(TARGET, target, 'release');
}

await main(async (args) => {
  const supported = Object.keys(PLATFORMS).filter((platform) => !isApple(platform) || isApple(process.platform));
  const platforms = args.length > 0 ? args : supported;
  const invalid = platforms.find((platform) => !supported.includes(platform));
  if (invalid) throw new Failure(`this machine cannot build for ${invalid}`, `choose from: ${supported.join(', ')}`);
  if (!platforms.every(isApple) && (await outputOf('cargo-zigbuild', ['--version'])) === undefined) {
    throw new Failure('cargo-zigbuild was not found', 'install it with `pip install cargo-zigbuild ziglang`');
  }
  heading('Building the programs');
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  rmSync(DIST, { recursive: true, force: true });
  mkdirSync(DIST);
  const folders = {};
  for (const platform of platforms) {
    const programs = await compile(platform);
    folders[platform] = programs;
    const files = ['-C', programs, ...programNames(platform.split('-')[0]), '-C', ROOT, ...LICENCES];
    await run('archive', 'tar', ['-czf', join(DIST, `gossipstore-${version}-${platform}.tar.gz`), ...files]);
    const architecture = PLATFORMS[platform].debian;
    if (architecture) await packDebian({ programs, version, architecture, into: DIST });
  }
  for (const folder of [...packRelay(folders), DIST]) console.log(`  ${folder}`);
});
