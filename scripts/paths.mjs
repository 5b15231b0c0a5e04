// The locations of files: in the checkout, and in the cache that all checkouts share.
import { existsSync, mkdtempDisposableSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url)).replace(/[\\/]$/, '');

export const CARGO_HOME = process.env.CARGO_HOME || join(homedir(), '.cargo');

const CACHE = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'gossipstore');

/**
 * Compiled tools, shared by all checkouts. They take minutes to build and depend only on their
 * versions.
 */
export const TOOLS = resolve(process.env.GOSSIPSTORE_TOOLS || join(CACHE, 'tools'));
export const TOOLS_BIN = join(TOOLS, 'bin');

/**
 * Cargo's target folder. Respects `CARGO_TARGET_DIR`, so that the build output can be stored
 * elsewhere.
 */
export const TARGET = resolve(ROOT, process.env.CARGO_TARGET_DIR || 'target');

/** Files that are kept between runs: the relay's identity, and the fingerprints of builds. */
export const STATE = join(ROOT, '.gossipstore');

/** Both licences demand that their text is distributed with the code. */
export const LICENCES = ['LICENSE-MIT', 'LICENSE-APACHE'];

/** The file with the licences of others. Only a release has it. */
export const THIRD_PARTY_LICENCES = 'LICENSE-THIRD-PARTY';

export const PACKAGE_DIST = join(ROOT, 'wasm', 'dist');
export const DEMO_DIST = join(ROOT, 'web-demo', 'dist');
export const DOCS_DIST = join(ROOT, 'docs', 'dist');
export const PLAYGROUND_DIST = join(ROOT, 'docs', 'playground', 'dist');
export const INSPECTOR_DIST = join(ROOT, 'packages', 'inspector', 'dist');
export const EXAMPLES_DIST = join(ROOT, 'examples', 'dist');
export const NOTES_DIST = join(ROOT, 'packages', 'create', 'site', 'dist');
/** The board, the notes, the playground, the docs and the examples as one static site. */
export const SITE_DIST = join(ROOT, 'dist');
/** The files of a release: tarballs in `npm`, archives and Debian packages in `programs`. */
export const RELEASE_DIST = join(ROOT, 'release');
/** The page that the browser tests of the engine drive. */
export const TEST_PAGE_DIST = join(ROOT, 'tests', 'e2e', 'page', 'dist');
/** The page whose tabs the chaos tests crash and freeze. */
export const CHAOS_PAGE_DIST = join(ROOT, 'tests', 'e2e', 'chaos', 'page', 'dist');
export const INTEROP_DIST = join(ROOT, 'tests', 'interop', 'dist');

/** The servers that tests put in front of the relay, unpacked from Debian's packages. */
export const SERVERS = join(TOOLS, 'servers');

/** Returns the file names of the relay and of the command line on an operating system. */
export function programNames(os) {
  return ['gossipstore-relay', 'gossipstore'].map((name) => (os === 'win32' ? `${name}.exe` : name));
}

/**
 * Returns the folder of the relay and the command line.
 * @param {'dev' | 'release'} profile
 */
export function programsFolder(profile) {
  return join(TARGET, profile === 'dev' ? 'debug' : 'release');
}

/**
 * Returns the path of the relay's binary.
 * @param {'dev' | 'release'} profile
 */
export function relayBinary(profile) {
  return join(programsFolder(profile), programNames(process.platform)[0]);
}

/** Returns the path of a command-line tool that `npm ci` installed. */
export function npmBin(name) {
  return join(ROOT, 'node_modules', '.bin', process.platform === 'win32' ? `${name}.cmd` : name);
}

/** Vite, as the demo uses it. Tests install other versions, whose commands have the same name. */
export const VITE = join(ROOT, 'node_modules', 'vite', 'bin', 'vite.js');

/**
 * Returns the environment for child processes. The pinned tools come first in `PATH`. Cargo's
 * folder is added, because a new shell may lack it, and so is that of `nft`, which only root has.
 */
export function childEnv(extra = {}) {
  const path = [TOOLS_BIN, process.env.PATH, join(CARGO_HOME, 'bin'), '/usr/sbin'].filter(Boolean).join(delimiter);
  // An absolute path, because not every program runs in the root of the checkout.
  const target = process.env.CARGO_TARGET_DIR ? { CARGO_TARGET_DIR: TARGET } : {};
  return { ...process.env, ...target, PATH: path, ...extra };
}

/**
 * Looks for programs by their paths or in `PATH`.
 * @returns {any} the path of the first that exists, or `undefined`, which Playwright's types refuse
 */
function findProgram(...names) {
  const folders = (process.env.PATH ?? '').split(delimiter);
  const paths = names.filter(Boolean).flatMap((name) => folders.map((folder) => resolve(folder, name)));
  return paths.find((path) => existsSync(path));
}

/**
 * Returns the path of a Chromium for the tests. All tiers but the soak prefer the headless shell:
 * the same engine without the browser's own user interface, which costs a third of the time.
 */
export function findChromium() {
  return findProgram(
    process.env.GOSSIPSTORE_CHROMIUM,
    process.env.GOSSIPSTORE_TIER !== 'soak' && 'chromium-headless-shell',
    ...['chromium', 'chromium-browser', 'google-chrome', 'chromium-headless-shell'],
    '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
  );
}

/** Returns the path of the WebDriver for that Chromium. It must have the same version. */
export const findChromedriver = () => findProgram(process.env.CHROMEDRIVER, 'chromedriver');

export const findFirefox = () =>
  findProgram(
    process.env.GOSSIPSTORE_FIREFOX,
    'firefox-esr',
    'firefox',
    '/Applications/Firefox.app/Contents/MacOS/firefox',
  );

/** Calls `use` with a temporary folder, and removes it afterwards. */
export async function withFolder(use) {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'gossipstore-'));
  return await use(folder.path);
}
