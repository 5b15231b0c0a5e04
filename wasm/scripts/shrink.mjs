// Makes the compiled engine a smaller download, without changing what it does.
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { run } from '../../scripts/console.mjs';
import { npmBin } from '../../scripts/paths.mjs';
import { orderBySimilarity } from '../../scripts/similarity.mjs';
import { crateSizes, functionsOf, withFunctionNames, withImportNames } from '../../scripts/wasm-file.mjs';

/** The features of wasm that Rust and wasm-bindgen use. All browsers have had them since 2023. */
const FEATURES = [
  'bulk-memory',
  'extended-const',
  'multivalue',
  'mutable-globals',
  'nontrapping-float-to-int',
  'reference-types',
  'sign-ext',
  'simd',
].map((feature) => `--enable-${feature}`);

/** `-Oz`, without the passes that make similar code differ, because it would compress worse. */
const PASSES = [
  ...['local-cse', 'code-pushing', 'merge-similar-functions'].map((pass) => `--skip-pass=${pass}`),
  '--one-caller-inline-max-function-size=25',
  // The lowest addresses are the end of Rust's stack, which is only reached by an overflow.
  ...['--low-memory-unused', '--zero-filled-memory'],
  ...['-Oz', '-Oz'],
];

/**
 * Rewrites the wasm file and its bindings. The names of the functions are a tenth of the download,
 * so they are moved to the file `symbols`. Returns the bytes of each crate, the largest first.
 * @param {{ engine: string, glue: string, symbols: string }} paths
 */
export async function shrink({ engine, glue, symbols }) {
  const optimise = (label, passes) => run(label, npmBin('wasm-opt'), [...FEATURES, engine, ...passes, '-o', engine]);
  await optimise('smaller wasm', [...PASSES, '--debuginfo']);
  const named = readFileSync(engine);

  // Brotli needs fewer bits to refer to nearby bytes. wasm-opt sorts functions only by name, so
  // each is named after its new index.
  const functions = functionsOf(named);
  const order = orderBySimilarity(functions.map(({ body }) => body));
  const names = [];
  for (const [rank, at] of order.entries()) names[at] = `f${String(rank).padStart(6, '0')}`;
  writeFileSync(engine, withFunctionNames(named, names));
  await optimise('similar functions side by side', ['--reorder-functions-by-name', '--strip-debug']);
  writeFileSync(symbols, order.map((at, rank) => `${functions[rank].index} ${functions[at].name}\n`).join(''));

  shortenImports(engine, glue);
  return crateSizes(named);
}

/** Numbers the imports. Their names end in hashes, which do not compress. */
function shortenImports(engine, glue) {
  const wasm = readFileSync(engine);
  const short = new Map();
  const renamed = withImportNames(wasm, (name, at) => {
    // The first name identifies the file, so that the bindings of another version cannot load it.
    short.set(name, `_${at === 0 ? createHash('sha256').update(wasm).digest('hex').slice(0, 12) : at}`);
    return short.get(name);
  });
  writeFileSync(engine, renamed);
  const code = readFileSync(glue, 'utf8').replace(/^( +)(__wb\w+)(?=: )/gm, (_, indent, name) => {
    // An import that wasm-opt has removed keeps its name.
    return indent + (short.get(name) ?? name);
  });
  writeFileSync(glue, code);
}
