// Checks that the Rust crates and `wasm/ts` have no circular imports, between files or between
// folders. Each module can then be read without the ones above it.
import { globSync, readFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import toposort from 'toposort';
import { Failure, main, outputOf } from './console.mjs';
import { ROOT } from './paths.mjs';

const CRATES = ['cli', 'core', 'net', 'protocol', 'relay', 'tests/interop', 'wasm', 'webrtc'];

/**
 * Returns an import as an edge between two modules of one folder, so that a cycle between folders
 * is found, too. A `mod.rs` and its children always know each other, and have no edge.
 */
function siblingEdges([from, to]) {
  const depth = from.findIndex((name, at) => name !== to[at]);
  const isRoot = ([name]) => name === 'lib' || name === 'main';
  if (depth < 0 || depth === to.length || isRoot(from) || isRoot(to)) return [];
  return [[from, to].map((path) => path.slice(0, depth + 1).join('::'))];
}

/** Returns the imports of `wasm/ts` as pairs of module paths. Imports of types count, too. */
function typeScriptImports() {
  const sources = join(ROOT, 'wasm', 'ts');
  const modulePath = (file) => file.replace(/\.[jt]s$/, '').split(sep);
  return globSync('**/*.ts', { cwd: sources }).flatMap((file) => {
    const imports = readFileSync(join(sources, file), 'utf8').matchAll(/(?:from |import |import\()'(\.[^']+)'/g);
    return [...imports].map(([, path]) => [file, join(dirname(file), path)].map(modulePath));
  });
}

function rejectCycles(folder, imports, remedy) {
  if (imports.length === 0) throw new Failure(`found no imports in ${folder}`, remedy);
  try {
    toposort(imports.flatMap(siblingEdges));
  } catch (error) {
    throw new Failure(`${folder}: ${error.message}`, remedy);
  }
}

await main(async () => {
  rejectCycles('wasm/ts', typeScriptImports(), 'see "The floors of wasm/ts" in docs/internals/architecture.md');
  for (const crate of CRATES) {
    const lines = (await outputOf('crawk', ['--path', crate, 'deps']))?.split('\n').filter(Boolean) ?? [];
    const imports = lines.map((line) => line.split(' -> ').map((path) => path.split('::')));
    rejectCycles(crate, imports, `\`crawk --path ${crate} deps\` lists its imports`);
  }
});
