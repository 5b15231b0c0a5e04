// Remembers the sources of each build, so that nothing is built twice. It compares contents and not
// times, because switching to another branch and back changes only the times.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, STATE } from './paths.mjs';

/** Folders with build output or installed packages, which are never sources. */
const NOT_SOURCES = new Set(['node_modules', 'dist', 'modules', 'pkg', 'target', 'test-results', '.git']);

/**
 * Returns a hash over `salt` and over the names and contents of all files below `paths`, which are
 * relative to the checkout.
 */
export function fingerprint(paths, salt = '') {
  const hash = createHash('sha256').update(salt);
  const visit = (path) => {
    const full = join(ROOT, path);
    if (!existsSync(full)) return;
    if (statSync(full).isDirectory()) {
      for (const name of readdirSync(full).sort()) if (!NOT_SOURCES.has(name)) visit(`${path}/${name}`);
    } else {
      hash.update(`\0${path}\0`).update(readFileSync(full));
    }
  };
  for (const path of paths) visit(path);
  return hash.digest('hex');
}

/**
 * Calls `build`, unless `output` exists and was last built from one of `prints`. A new build is
 * recorded under the first of them. A build that fails or is interrupted leaves no stamp, so the
 * next run builds again.
 * @param {string} name
 * @param {string[]} prints
 * @param {string} output
 * @param {() => Promise<unknown>} build
 * @returns {Promise<boolean>} whether `build` was called
 */
export async function unlessBuilt(name, prints, output, build) {
  const file = join(STATE, `${name}.stamp`);
  if (existsSync(output) && existsSync(file) && prints.includes(readFileSync(file, 'utf8'))) return false;
  rmSync(file, { force: true });
  await build();
  mkdirSync(STATE, { recursive: true });
  writeFileSync(file, prints[0]);
  return true;
}
