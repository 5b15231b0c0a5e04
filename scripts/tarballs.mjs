// Packs the built npm packages, so that apps can install them without a registry. A folder would
// not do: npm installs it as a symlink, and Vite serves no wasm file from outside the app.

import { createHash } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packRelay } from '../relay/npm/build.mjs';
import { outputOf, run } from './console.mjs';
import { PACKAGE_DIST, programNames, ROOT, relayBinary, withFolder } from './paths.mjs';

/**
 * Packs the store, the inspector and the relay for this platform into a folder. Returns the results
 * of {@link pack}, each with its `section` in an app's `package.json`.
 */
export function packForApp(into) {
  return withFolder(async (folder) => {
    // Without the command line, which an app does not run, and which takes minutes to compile.
    const [relay] = programNames(process.platform);
    copyFileSync(relayBinary('dev'), join(folder, relay));
    // Symbols are most of a development build. Without `strip`, packing only takes longer.
    await outputOf('strip', [join(folder, relay)]);
    const [launcher, programs] = packRelay({ [`${process.platform}-${process.arch}`]: folder }, join(folder, 'npm'), [
      relay,
    ]);
    const packages = [
      [PACKAGE_DIST, 'dependencies'],
      [join(ROOT, 'packages', 'inspector'), 'devDependencies'],
      [launcher, 'devDependencies'],
      // Optional, so that the app can be installed on other platforms.
      [programs, 'optionalDependencies'],
    ];
    return Promise.all(packages.map(async ([source, section]) => ({ ...(await pack(source, into)), section })));
  });
}

/**
 * Packs a package into a folder. Returns the package's `name` and the tarball's `path`. The path
 * contains a hash, because npm would not install a new build under the path of the old one.
 */
export function pack(source, into) {
  const { name } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'));
  return withFolder(async (cwd) => {
    await run(name, 'npm', ['pack', source], { cwd });
    const [file] = readdirSync(cwd);
    const bytes = readFileSync(join(cwd, file));
    const hash = createHash('sha256').update(bytes).digest('hex').slice(0, 8);
    const path = join(into, file.replace(/\.tgz$/, `-${hash}.tgz`));
    mkdirSync(into, { recursive: true });
    writeFileSync(path, bytes);
    return { name, path };
  });
}
