// Makes the compiled engine a smaller download, without changing its behavior.
import { readFileSync, writeFileSync } from 'node:fs';
import { Failure, kilobytes, run } from '../../scripts/console.mjs';
import { npmBin } from '../../scripts/paths.mjs';
import { withRoundedFrames } from './frame-sizes.ts';
import { withNumberedImports } from './import-names.ts';
import { withAlignedLocals } from './local-numbers.ts';
import { orderBySimilarity } from './similarity.mjs';
import { crateSizes, functionsOf, withFunctionNames } from './wasm-file.mjs';

/**
 * The features of wasm that Rust and wasm-bindgen use. The oldest browsers of the README have them.
 */
const FEATURES = [
  'bulk-memory',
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
  '-Oz',
  // Alignments are only hints. With the same one everywhere, similar code differs less.
  '--dealign',
];

/** How many crates are listed with their sizes. */
const CRATES_LISTED = 12;

/**
 * The longest function that is allowed, in bytes. WebKit's best compiler takes seconds for a long
 * function, and a page that is loaded meanwhile has to wait. WebKit never optimises functions that
 * run only once, but the wasm does not show which those are.
 */
const FUNCTION_BYTES_MAX = 40_000;

/**
 * Rewrites the wasm file and its bindings. The names of the functions are a tenth of the download,
 * so they are moved to the file `symbols`. Prints the bytes of the largest crates.
 * @param {{ wasm: string, bindings: string, symbols: string }} paths
 */
export async function shrink({ wasm, bindings, symbols }) {
  const optimise = (label, passes) => run(label, npmBin('wasm-opt'), [...FEATURES, wasm, ...passes, '-o', wasm]);
  await optimise('smaller wasm', [...PASSES, '--debuginfo']);
  const named = withRoundedFrames(readFileSync(wasm));

  // Brotli needs fewer bits to refer to nearby bytes. wasm-opt sorts functions only by name, so
  // each is named after its new index.
  const functions = functionsOf(withAlignedLocals(named));
  const order = orderBySimilarity(functions.map(({ body }) => body));
  const names = [];
  for (const [rank, at] of order.entries()) names[at] = `f${String(rank).padStart(6, '0')}`;
  writeFileSync(wasm, withFunctionNames(named, names));
  await optimise('similar functions side by side', ['--reorder-functions-by-name', '--strip-debug']);
  // The compiler writes a hash after each crate's name, as in `core[c7b3e8adeabab52f]::fmt`.
  const nameOf = (at) => functions[at].name.replace(/(?<=\w)\[[0-9a-f]+\]/g, '');
  writeFileSync(symbols, order.map((at, rank) => `${functions[rank].index} ${nameOf(at)}\n`).join(''));

  const numbered = withNumberedImports(withAlignedLocals(readFileSync(wasm)), readFileSync(bindings, 'utf8'));
  writeFileSync(wasm, numbered.wasm);
  writeFileSync(bindings, numbered.bindings);

  const largest = crateSizes(named).slice(0, CRATES_LISTED);
  console.log(`  ${largest.map(([crate, bytes]) => `${crate} ${kilobytes(bytes)}`).join(', ')}`);
  const long = functions.find(({ body }) => body.length > FUNCTION_BYTES_MAX);
  if (long) {
    const problem = `${long.name} has more than ${kilobytes(FUNCTION_BYTES_MAX)}, which delays a reload in Safari`;
    throw new Failure(problem, 'move parts of it to separate functions with #[inline(never)]');
  }
}
