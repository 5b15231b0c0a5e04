// Remembers the sources of each build, so that nothing is built twice. It compares contents and not
// times, because switching to another branch and back changes only the times.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { dim, green } from './console.mjs';
import { ROOT, STATE } from './paths.mjs';

/** Build output and installed packages, which are never sources. */
const NOT_SOURCES = new Set(['node_modules', 'dist', 'generated', 'modules', 'pkg', 'target', 'test-results', '.git']);
const GENERATED = /^docs\/(api|\.vitepress\/(cache|\.temp))$/;

/**
 * Returns a hash over `salt` and over the names and contents of all files below `paths`, which are
 * relative to the checkout.
 */
export function fingerprint(paths, salt = '') {
  const hash = createHash('sha256').update(salt);
  const visit = (path) => {
    const full = join(ROOT, path);
    if (!existsSync(full) || GENERATED.test(path)) return;
    if (statSync(full).isDirectory()) {
      for (const name of readdirSync(full).sort()) if (!NOT_SOURCES.has(name)) visit(`${path}/${name}`);
    } else {
      hash.update(`\0${path}\0`).update(readFileSync(full));
    }
  };
  for (const path of paths) visit(path);
  return hash.digest('hex');
}

/** Returns the fingerprint from which `name` was last built, or '' if that build has failed. */
export function lastBuilt(name) {
  return readStamp(stampOf(name));
}

/**
 * Calls `build`, unless `output` exists and was last built from the fingerprint `sources`. A build
 * that fails or is interrupted leaves no stamp, so the next run builds again.
 * @param {string} name
 * @param {string} sources
 * @param {string} output
 * @param {() => Promise<unknown>} build
 * @param {string} [stamp] the file for the fingerprint, if checkouts share the output
 * @returns {Promise<boolean>} whether `build` was called
 */
export async function unlessBuilt(name, sources, output, build, stamp = stampOf(name)) {
  if (existsSync(output) && readStamp(stamp) === sources) {
    console.log(`  ${green('✓')} ${name} ${dim('unchanged')}`);
    return false;
  }
  rmSync(stamp, { force: true });
  await build();
  mkdirSync(dirname(stamp), { recursive: true });
  writeFileSync(stamp, sources);
  return true;
}

function readStamp(stamp) {
  return existsSync(stamp) ? readFileSync(stamp, 'utf8') : '';
}

function stampOf(name) {
  return join(STATE, `${name}.stamp`);
}
