// Builds the npm package into `wasm/dist`, a complete folder for `npm pack ./wasm/dist`. `--dev`
// compiles with the dev profile: it takes seconds instead of minutes after a change, and the result
// is three times as large and behaves the same.
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { build as bundle } from 'esbuild';
import { ask, Failure, isMain, kilobytes, main, run } from '../scripts/console.mjs';
import { LICENCES, npmBin, PACKAGE_DIST, ROOT, TOOLS_BIN } from '../scripts/paths.mjs';
import { WASM_BINDGEN } from '../scripts/versions.mjs';
import { functionsOf } from '../scripts/wasm-file.mjs';
import { compileForDevelopment, compileForNpm } from './scripts/compile.mjs';
import { measureDownload } from './scripts/download.mjs';
import { shrink } from './scripts/shrink.mjs';

const HERE = join(ROOT, 'wasm');
/**
 * The output of the compilers: the modules, bindings and wasm from which the package is assembled.
 */
const MODULES = join(HERE, 'modules');
const ENGINE = join(MODULES, 'gossipstore_bg.wasm');
const GLUE = join(MODULES, 'gossipstore.js');

async function build(args) {
  const profile = args.includes('--dev') ? 'dev' : 'npm';
  const unknown = args.find((arg) => arg !== '--dev');
  if (unknown !== undefined) throw new Failure(`there is no option ${unknown}`, 'the only one is --dev');
  const wasmBindgen = join(TOOLS_BIN, 'wasm-bindgen');
  await needWasmBindgen(wasmBindgen);

  const compiled = await (profile === 'dev' ? compileForDevelopment() : compileForNpm());
  rmSync(MODULES, { recursive: true, force: true });
  await run('bindings', wasmBindgen, [
    ...[compiled, '--out-dir', MODULES, '--out-name', 'gossipstore', '--target', 'web'],
    // `ts/gossipstore.d.ts` has stricter declarations, and `ts/engine/load.ts` names the file
    // itself.
    ...['--no-typescript', '--omit-default-module-path'],
    ...(profile === 'dev' ? [] : ['--remove-producers-section']),
  ]);
  adaptBindings();
  // The dev build keeps the names of functions for the stack traces of traps.
  if (profile === 'npm') {
    const crates = await shrink({ engine: ENGINE, glue: GLUE, symbols: join(MODULES, 'gossipstore.symbols') });
    const listed = crates.slice(0, CRATES_LISTED).map(([crate, bytes]) => `${crate} ${kilobytes(bytes)}`);
    console.log(`  ${listed.join(', ')}`);
    checkFunctions(readFileSync(ENGINE));
  }
  await run('facade', npmBin('tsc'), ['--project', join(HERE, 'tsconfig.build.json'), '--outDir', MODULES]);
  copyFileSync(join(HERE, 'ts', 'gossipstore.d.ts'), join(MODULES, 'gossipstore.d.ts'));

  // The package is built in another folder and moved at the end, so that a server of `dist` sees
  // either the old package or the new one.
  const fresh = join(HERE, 'pkg');
  rmSync(fresh, { recursive: true, force: true });
  mkdirSync(fresh);
  await bundleInto(fresh);
  const isPublished = (path) => statSync(path).isDirectory() || /\.(d\.ts|wasm)$/.test(path);
  cpSync(MODULES, fresh, { recursive: true, filter: isPublished });
  copyFileSync(join(HERE, 'README.md'), join(fresh, 'README.md'));
  for (const licence of LICENCES) copyFileSync(join(ROOT, licence), join(fresh, licence));
  writeFileSync(join(fresh, 'package.json'), `${JSON.stringify(manifest(), undefined, 2)}\n`);
  if (profile === 'npm') {
    const { raw, wasm, store, cache } = await measureDownload(fresh);
    console.log(
      `  gossipstore_bg.wasm: ${kilobytes(raw)} raw, ${kilobytes(wasm)} brotli; with JavaScript ${kilobytes(store)}`,
    );
    keepSizes({ store, cache });
  }
  rmSync(PACKAGE_DIST, { recursive: true, force: true });
  renameSync(fresh, PACKAGE_DIST);
}

/** Makes the generated bindings use the timers and sockets of the package, and report traps. */
function adaptBindings() {
  const imports = [
    "import { MessageChannel, setTimeout, WebSocket } from './engine/background.js';",
    "import { guardExports } from './engine/defects.js';",
  ];
  const [before, after, ...more] = readFileSync(GLUE, 'utf8').split('wasm = instance.exports;');
  if (after === undefined || more.length > 0) {
    throw new Failure('the generated bindings have another form', 'adjust `adaptBindings` in wasm/build.mjs');
  }
  writeFileSync(GLUE, `${imports.join('\n')}\n${before}wasm = guardExports(instance.exports);${after}`);
}

/**
 * Bundles the store and the cache into one file each, because a page without a bundler needs a
 * round trip for every level of imports before it can request the wasm. The entry module only
 * re-exports both files, so that an application's bundler can leave out one that is not used.
 */
async function bundleInto(folder) {
  const entryPoints = ['replicated-store', 'lru-cache'].map((name) => join(MODULES, `${name}.js`));
  const options = {
    ...{ bundle: true, format: 'esm', target: 'es2022', charset: 'utf8', logLevel: 'warning' },
    inject: [join(MODULES, 'engine', 'text-coding.js')],
  };
  await bundle({ ...options, entryPoints, outdir: folder });
  // Adapters only use the objects that they are passed, so they need none of the store's code.
  const adapters = readdirSync(join(MODULES, 'adapters')).filter((name) => name.endsWith('.js'));
  await bundle({
    ...options,
    entryPoints: adapters.map((name) => join(MODULES, 'adapters', name)),
    outdir: join(folder, 'adapters'),
    packages: 'external',
  });
  copyFileSync(join(MODULES, 'index.js'), join(folder, 'index.js'));
}

/**
 * Checks the version of wasm-bindgen. It must be the version of the crate, because it cannot read
 * the wasm of another one.
 */
async function needWasmBindgen(program) {
  const found = (await ask(program, ['--version']))?.split(/\s+/)[1];
  if (found === WASM_BINDGEN) return;
  const what = found === undefined ? `${program} was not found` : `${program} is version ${found}`;
  throw new Failure(`${what}; exactly ${WASM_BINDGEN} is needed`, 'run `npm run setup`, which installs it');
}

/** Returns the `package.json` for `dist`, without the fields that only the workspace needs. */
function manifest() {
  const { scripts, devDependencies, files, ...published } = JSON.parse(
    readFileSync(join(HERE, 'package.json'), 'utf8'),
  );
  const inside = (path) => path.replace(/^\.\/dist\//, './');
  const exports = Object.fromEntries(
    Object.entries(published.exports).map(([entry, target]) => [
      entry,
      typeof target === 'string'
        ? inside(target)
        : Object.fromEntries(Object.entries(target).map(([condition, path]) => [condition, inside(path)])),
    ]),
  );
  return { ...published, exports, files: ['*.js', 'adapters/*.js', '**/*.d.ts', '*.wasm', ...LICENCES] };
}

/** How many crates are listed with their sizes. */
const CRATES_LISTED = 12;

/** Writes the sizes of the download into the README, with two digits. */
function keepSizes(sizes) {
  const path = join(ROOT, 'README.md');
  const readme = readFileSync(path, 'utf8');
  const updated = Object.entries(sizes).reduce((text, [name, bytes]) => {
    const rounded = Number((bytes / 1_000).toPrecision(2));
    return text.replace(new RegExp(`(<!-- ${name} -->)[\\d.]+`), `$1${rounded}`);
  }, readme);
  if (updated !== readme) writeFileSync(path, updated);
}

/**
 * The longest function that is allowed, in bytes. WebKit's best compiler takes seconds for a long
 * function, and a page that is loaded meanwhile has to wait. WebKit never optimises functions that
 * run only once, but the wasm does not show which those are.
 */
const FUNCTION_BYTES_MAX = 40_000;

function checkFunctions(wasm) {
  const longest = Math.max(...functionsOf(wasm).map(({ body }) => body.length));
  if (longest <= FUNCTION_BYTES_MAX) return;
  const what = `a function of the engine has ${kilobytes(longest)}; more than ${kilobytes(FUNCTION_BYTES_MAX)} delay a reload in Safari`;
  throw new Failure(what, 'move parts of it to separate functions with #[inline(never)]');
}

if (isMain(import.meta.url)) await main(build);
