// npm runs this after each `npm install` in the repository. It acts only in the temporary clone of
// `npm install @gossipstore/core@git+…`: it builds the package, and puts that in the clone's place.
// npm then packs the folder by the package's own manifest.
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { build } from './build.mjs';
import { main } from './console.mjs';
import { PACKAGE_DIST, ROOT } from './paths.mjs';
import { setup } from './setup.mjs';

/** npm sets the variable only while it prepares a git dependency, and names that clone so. */
const isClonedByNpm: boolean = Boolean(process.env._PACOTE_NO_PREPARE_) && basename(ROOT).startsWith('git-clone');

if (isClonedByNpm) {
  await main(async () => {
    await setup(['release']);
    await build({ profile: 'release', parts: ['package'] });
    const built = join(ROOT, '.package');
    cpSync(PACKAGE_DIST, built, { recursive: true });
    // The manifest takes all declarations, so no other file may stay.
    const isKept = (name: string) => ['.git', basename(built)].includes(name);
    for (const name of readdirSync(ROOT)) if (!isKept(name)) rmSync(join(ROOT, name), { recursive: true });
    cpSync(built, ROOT, { recursive: true });
    rmSync(built, { recursive: true });
  });
}
