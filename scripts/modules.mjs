// Checks that the Rust crates have no circular imports, so that each module can be read without the
// ones above it.
import toposort from 'toposort';
import { Failure, main, outputOf } from './console.mjs';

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

await main(async () => {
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
