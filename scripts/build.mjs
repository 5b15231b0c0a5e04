// Builds the parts of a release: the npm package (`wasm/dist`), the relay (`target/release`) and
// the demo (`web-demo/dist`). `--dev` builds all three without optimising for size: seconds instead
// of minutes after a change, and the same behaviour.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, relative } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { dim, duration, green, heading, isMain, kilobytes, main, run } from './console.mjs';
import {
  DEMO_DIST,
  INTEROP_DIST,
  LICENCES,
  PACKAGE_DIST,
  ROOT,
  relayBinary,
  TARGET,
  TOOLS_BIN,
  VITE,
} from './paths.mjs';
import { setup } from './setup.mjs';
import { fingerprint, unlessBuilt } from './stamp.mjs';

const RUST_SOURCES = ['Cargo.toml', 'Cargo.lock', 'core', 'net', 'webrtc'];

const PACKAGE_SCRIPTS = ['similarity', 'versions', 'wasm-file'].map((name) => `scripts/${name}.mjs`);

const PROFILES = ['release', 'dev'];

/** The arguments with which Cargo builds the relay. */
const RELAY_BUILDS = {
  release: ['build', '--release', '-p', 'gossipstore-relay'],
  // Fast enough for a demo, and compiled in half the time.
  demo: ['build', '-p', 'gossipstore-relay'],
  // The whole workspace, as its tests need it. The relay alone has fewer features, so its
  // dependencies would be compiled again.
  dev: ['test', '--workspace', '--no-run'],
};

/**
 * Builds everything that was not built from the current sources already.
 * @param {{ profile?: 'release' | 'dev', either?: boolean, package?: boolean, demo?: boolean,
 * relay?: false | keyof typeof RELAY_BUILDS, interop?: boolean }} [options] `either`: accept an
 * existing package of the other profile, because its types are the same. The demo, the type checks
 * of `lint` and most tests need the package. `interop`: build the peers for js-libp2p's tests
 */
export async function build({
  profile = 'release',
  either = false,
  package: wanted = true,
  demo = true,
  relay = profile,
  interop = false,
} = {}) {
  heading(profile === 'dev' ? 'Building (not optimised for size)' : 'Building');
  const prints = [profile, ...(either ? PROFILES : [])].map((name) =>
    fingerprint([...RUST_SOURCES, ...LICENCES, 'wasm', 'package-lock.json', ...PACKAGE_SCRIPTS], name),
  );
  const unchanged = (label) => console.log(`  ${green('✓')} ${label} ${dim('unchanged')}`);

  if (wanted) {
    const packageBuilt = await unlessBuilt('package', prints, PACKAGE_DIST, () =>
      run(profile === 'dev' ? 'npm package' : 'npm package (the first time 5 to 10 minutes)', process.execPath, [
        join('wasm', 'build.mjs'),
        ...(profile === 'dev' ? ['--dev'] : []),
      ]),
    );
    if (!packageBuilt) unchanged('npm package');
  }

  if (relay !== false) {
    // Cargo decides itself whether there is something to do.
    await run('relay', 'cargo', [...RELAY_BUILDS[relay], '--locked']);
  }

  if (demo) {
    const print = fingerprint(['web-demo', 'tsconfig.base.json', 'package-lock.json'], prints[0]);
    const demoBuilt = await unlessBuilt('demo', [print], DEMO_DIST, () =>
      run('demo', VITE, ['build', '--logLevel', 'warn'], { cwd: join(ROOT, 'web-demo') }),
    );
    if (!demoBuilt) unchanged('demo');
  }

  if (interop) {
    const print = fingerprint([...RUST_SOURCES, 'interop', 'tsconfig.base.json', 'package-lock.json']);
    if (!(await unlessBuilt('interop', [print], INTEROP_DIST, buildInterop))) unchanged('peers for interop');
  }
}

/**
 * Builds both interoperability peers into one page. The Rust peer is compiled like the browser
 * tests, so that they share compiled dependencies.
 */
async function buildInterop() {
  const crate = ['--package', 'gossipstore-interop', '--target', 'wasm32-unknown-unknown'];
  await run('peer in Rust', 'cargo', ['build', '--locked', ...crate]);
  // Vite must run first, because it empties the folder.
  await run('page of the peers', VITE, ['build', '--logLevel', 'warn'], { cwd: join(ROOT, 'interop') });
  await run('bindings of the peer', join(TOOLS_BIN, 'wasm-bindgen'), [
    join(TARGET, 'wasm32-unknown-unknown', 'debug', 'gossipstore_interop.wasm'),
    ...['--out-dir', join(INTEROP_DIST, 'rust'), '--out-name', 'interop', '--target', 'web', '--no-typescript'],
  ]);
}

/** Returns all files below a folder, with their sizes in bytes. */
function files(folder) {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath ?? entry.path, entry.name))
    .map((path) => ({ path, bytes: statSync(path).size }));
}

/**
 * Prints what was built and its size. For the wasm, also its compressed size as visitors download
 * it.
 */
function summary(profile) {
  heading('Built');
  const line = (name, path, size) => console.log(`  ${name.padEnd(12)} ${relative(ROOT, path).padEnd(36)} ${size}`);
  const total = (folder) => kilobytes(files(folder).reduce((sum, file) => sum + file.bytes, 0));
  line('npm package', PACKAGE_DIST, total(PACKAGE_DIST));
  for (const { path, bytes } of files(PACKAGE_DIST).filter((file) => file.path.endsWith('.wasm'))) {
    const raw = readFileSync(path);
    const brotli = brotliCompressSync(raw, {
      params: { [constants.BROTLI_PARAM_QUALITY]: constants.BROTLI_MAX_QUALITY },
    });
    line('  wasm', path, `${kilobytes(bytes)} raw, ${kilobytes(brotli.length)} brotli`);
  }
  const relay = relayBinary(profile);
  if (existsSync(relay)) line('relay', relay, kilobytes(statSync(relay).size));
  line('demo', DEMO_DIST, total(DEMO_DIST));
}

if (isMain(import.meta.url)) {
  await main(async (args) => {
    const began = Date.now();
    const profile = args.includes('--dev') ? 'dev' : 'release';
    await setup({ tests: false });
    await build({ profile });
    summary(profile);
    console.log(dim(`\n${duration(Date.now() - began)}`));
  });
}
