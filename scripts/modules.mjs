// Checks that the Rust crates have no circular imports, and that `wasm/ts` keeps its floors. Each
// module can then be read without the ones above it.
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import toposort from 'toposort';
import { Failure, main, outputOf } from './console.mjs';
import { ROOT } from './paths.mjs';

const CRATES = ['cli', 'core', 'net', 'protocol', 'relay', 'tests/interop', 'wasm', 'webrtc'];

/**
 * Returns an import as an edge between two modules of one folder, so that a cycle between folders
 * is found, too. A `mod.rs` and its children always know each other, and have no edge.
 */
function siblingEdges(line) {
  const [from, to] = line.split(' -> ').map((path) => path.split('::'));
  const depth = from.findIndex((name, at) => name !== to[at]);
  const isRoot = ([name]) => name === 'lib' || name === 'main';
  if (depth < 0 || depth === to.length || isRoot(from) || isRoot(to)) return [];
  return [[from, to].map((path) => path.slice(0, depth + 1).join('::'))];
}

/** Returns the folders and files of `wasm/ts`, from the lowest to the highest. */
function readFloors() {
  const page = readFileSync(join(ROOT, 'docs', 'architecture.md'), 'utf8');
  const [, table] = /### The floors of `wasm\/ts`(.*?)\n#/s.exec(page);
  let floor = '';
  return table.split('\n').flatMap((row) => {
    const [, folder = '', names = ''] = row.split('|');
    if (folder.trim()) floor = /`(.*)`/.exec(folder)?.[1] ?? '';
    return (names.match(/[a-z-]+(?=`)/g) ?? []).map((name) => join(floor, name));
  });
}

function checkFloors() {
  const sources = join(ROOT, 'wasm', 'ts');
  // The generated bindings are below everything.
  const floors = ['gossipstore', ...readFloors()];
  const floorOf = (path) => floors.findIndex((floor) => `${path.replace(/\..*/, '')}${sep}`.startsWith(floor + sep));
  const remedy = 'see "The floors of wasm/ts" in docs/architecture.md';
  for (const file of readdirSync(sources, { recursive: true }).filter((name) => name.endsWith('.ts'))) {
    if (floorOf(file) < 0) throw new Failure(`wasm/ts/${file} is on no floor`, remedy);
    const imports = readFileSync(join(sources, file), 'utf8').matchAll(/(?:from |import |import\()'(\.[^']+)'/g);
    for (const [, path] of imports) {
      if (floorOf(join(dirname(file), path)) > floorOf(file))
        throw new Failure(`wasm/ts/${file} imports ${path} from a higher floor`, remedy);
    }
  }
}

await main(async () => {
  checkFloors();
  for (const crate of CRATES) {
    const imports = await outputOf('crawk', ['--path', crate, 'deps']);
    if (!imports) throw new Failure(`crawk found no imports in ${crate}`);
    try {
      toposort(imports.split('\n').flatMap(siblingEdges));
    } catch (error) {
      throw new Failure(`${crate}: ${error.message}`, `\`crawk --path ${crate} deps\` lists its imports`);
    }
  }
});
