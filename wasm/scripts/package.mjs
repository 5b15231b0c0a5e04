// Builds the npm package into `wasm/dist`, a complete folder for `npm pack ./wasm/dist`.
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { run } from '../../scripts/console.mjs';
import { LICENCES, npmBin, PACKAGE_DIST, ROOT, THIRD_PARTY_LICENCES } from '../../scripts/paths.mjs';
import { fingerprint, lastBuilt, unlessBuilt } from '../../scripts/stamp.mjs';
import { printDownload } from './download.mjs';
import { buildEngine, engineSources } from './engine.mjs';

const HERE = join(ROOT, 'wasm');
/** The compiled TypeScript and the bindings, from which the package is bundled. */
const MODULES = join(HERE, 'modules');

const SOURCES = [
  ...['ts', 'README.md', 'package.json', 'tsconfig.json', 'tsconfig.build.json'].map((name) => `wasm/${name}`),
  ...['wasm/scripts/package.mjs', 'tsconfig.base.json', 'package-lock.json', ...LICENCES],
];

const sourcesOf = (profile) => fingerprint(SOURCES, `${profile} ${engineSources()}`);

/** Returns whether `wasm/dist` was built from the current sources with this profile. */
export function isPackageBuilt(profile) {
  return existsSync(PACKAGE_DIST) && lastBuilt('package') === sourcesOf(profile);
}

/**
 * Builds the package, unless its sources are unchanged.
 * @param {'dev' | 'release'} profile `dev`: the debug engine also takes the place of the published
 * one
 */
export function buildPackage(profile) {
  return unlessBuilt('package', sourcesOf(profile), PACKAGE_DIST, async () => {
    const debug = await buildEngine('debug');
    const engine = profile === 'dev' ? debug : await buildEngine('published');

    // `tsconfig.json` finds the declarations here.
    cpSync(debug.types, join(HERE, 'generated', 'types', 'gossipstore.d.ts'));
    rmSync(MODULES, { recursive: true, force: true });
    await run('TypeScript', npmBin('tsc'), ['--project', join(HERE, 'tsconfig.build.json'), '--outDir', MODULES]);
    copyFileSync(debug.types, join(MODULES, 'gossipstore.d.ts'));

    // The package is built in another folder and moved at the end, so that a server of `dist` sees
    // either the old package or the new one.
    const fresh = join(HERE, 'pkg');
    rmSync(fresh, { recursive: true, force: true });
    mkdirSync(fresh);
    cpSync(MODULES, fresh, {
      recursive: true,
      filter: (path) => statSync(path).isDirectory() || path.endsWith('.d.ts'),
    });
    await bundleInto(fresh, { engine, debug });
    copyFileSync(engine.wasm, join(fresh, 'gossipstore_bg.wasm'));
    copyFileSync(debug.wasm, join(fresh, 'gossipstore_debug.wasm'));
    if (profile === 'release') copyFileSync(engine.symbols, join(fresh, 'gossipstore.symbols'));
    copyFileSync(join(HERE, 'README.md'), join(fresh, 'README.md'));
    for (const licence of LICENCES) copyFileSync(join(ROOT, licence), join(fresh, licence));
    writeFileSync(join(fresh, 'package.json'), `${JSON.stringify(manifest(profile), undefined, 2)}\n`);
    rmSync(PACKAGE_DIST, { recursive: true, force: true });
    renameSync(fresh, PACKAGE_DIST);
    if (profile === 'release') await printDownload(PACKAGE_DIST);
  });
}

/**
 * Bundles the store and the cache into one file each, because a page without a bundler needs a
 * round trip for every level of imports before it can request the wasm. The entry module only
 * re-exports both files, so that an application's bundler can leave out one that is not used.
 */
async function bundleInto(folder, { engine, debug }) {
  // Imported late, because this module is loaded before the npm packages are installed.
  const { build } = await import('esbuild');
  const bundle = (names, options) =>
    build({
      ...{ bundle: true, format: 'esm', target: 'es2022', charset: 'utf8', logLevel: 'warning' },
      inject: ['text-coding.js', 'microtask.js'].map((name) => join(MODULES, 'basics', 'platform', name)),
      entryPoints: names.map((name) => join(MODULES, name)),
      outdir: folder,
      outbase: MODULES,
      ...options,
    });
  // Each engine has its own bindings.
  copyFileSync(debug.bindings, join(MODULES, 'gossipstore.js'));
  await bundle(['debug.js']);
  copyFileSync(engine.bindings, join(MODULES, 'gossipstore.js'));
  await bundle(['replicated-store.js', 'lru-cache.js']);
  // Adapters use the objects that they are passed, or import the store's bundle, but never copy it.
  const adapters = readdirSync(join(MODULES, 'adapters')).filter((name) => name.endsWith('.js'));
  await bundle(
    adapters.filter((name) => name !== 'account.js').map((name) => join('adapters', name)),
    { packages: 'external', plugins: [external(/replicated-store\.js$/)] },
  );
  // It contains its word list, so that other apps install none. Its errors have the store's class.
  await bundle([join('adapters', 'account.js')], { plugins: [external(/(replicated-store|\/errors)\.js$/)] });
  copyFileSync(join(MODULES, 'index.js'), join(folder, 'index.js'));
}

/** Returns a plugin that takes the matching modules from the store's bundle. */
function external(filter) {
  return {
    name: 'store is external',
    setup: (build) => build.onResolve({ filter }, () => ({ path: '../replicated-store.js', external: true })),
  };
}

/** Returns the `package.json` for `dist`, without the fields that only the workspace needs. */
function manifest(profile) {
  const text = readFileSync(join(HERE, 'package.json'), 'utf8').replaceAll('"./dist/', '"./');
  const { scripts, devDependencies, ...published } = JSON.parse(text);
  const files = ['*.js', 'adapters/*.js', '**/*.d.ts', '*.wasm', '*.symbols', ...LICENCES, THIRD_PARTY_LICENCES];
  // npm refuses to publish a private package.
  return { ...published, files, ...(profile === 'dev' && { private: true }) };
}
