// Fuzzes the core: builds the fuzz targets in `tests/fuzz/` with the stable toolchain and runs
// them.
//
// `npm run fuzz -- [target …]` fuzzes each target for a minute, `--long` for ten minutes and
// `--seconds N` for N seconds. Each run continues with the inputs of the last one. Useful new
// inputs are stored in `tests/fuzz/found`, and failing ones in `tests/fuzz/artifacts`. `--corpus`
// writes the seeds in `tests/fuzz/corpus` again, and adds the inputs of `tests/fuzz/found` that
// cover more code. The tests use a short form with a fixed number of runs and a fixed seed, so that
// the result is the same each time.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure, heading, isMain, main, outputOf, run } from './console.mjs';
import { ROOT, TARGET } from './paths.mjs';
import { failed, passed, sum } from './results.mjs';

const FUZZ = join(ROOT, 'tests', 'fuzz');
const MANIFEST = join(FUZZ, 'Cargo.toml');
/**
 * A separate target folder, because the code is instrumented and `tests/fuzz/` is a workspace of
 * its own.
 */
export const FUZZ_TARGET = join(TARGET, 'fuzz');

/** The number of runs in the short form, by target. Each takes a few seconds. */
const SHORT_RUNS = {
  batch: 2_000,
  cache: 50_000,
  frame: 200_000,
  membership: 4_000,
  pack: 10_000,
  rows: 10_000,
  session: 1_000,
};

/**
 * Arguments that make runs reproducible. libFuzzer would otherwise use the operands of comparisons,
 * which depend on memory addresses.
 */
const SAME_RUNS = ['-seed=1', '-use_cmp=0', '-verbosity=0'];

const SECONDS = 60;
const LONG_SECONDS = 600;

/**
 * The flags that cargo-fuzz passes to rustc, as far as stable Rust supports them. They count the
 * executed code paths and report comparisons to libFuzzer. There is no address sanitizer, which
 * needs nightly Rust, but the core has no unsafe code.
 */
const RUSTFLAGS = [
  '--cfg fuzzing',
  '-C passes=sancov-module',
  ...[
    '-sanitizer-coverage-level=4',
    '-sanitizer-coverage-inline-8bit-counters',
    '-sanitizer-coverage-pc-table',
    '-sanitizer-coverage-trace-compares',
  ].map((arg) => `-C llvm-args=${arg}`),
  '-C codegen-units=1',
].join(' ');

/**
 * Limits of several times what any input needs. libFuzzer checks the memory only once a second,
 * because single allocations cannot be watched without a sanitizer.
 */
const LIMITS = ['-rss_limit_mb=256', '-timeout=20'];

/** The time limit for building, and for the short form of each target. */
const LIMIT_MS = 10 * 60_000;

/** The names of all fuzz targets. */
export const FUZZ_TARGETS = Object.keys(SHORT_RUNS);

/** Builds the fuzz targets and returns the folder that contains them. */
async function build() {
  const host = /^host: (.*)$/m.exec((await outputOf('rustc', ['-vV'])) ?? '')?.[1];
  if (host === undefined)
    throw new Failure('rustc was not found', 'install Rust with the command at https://rustup.rs');
  // With an explicit target, the flags do not apply to build scripts and procedural macros.
  const args = ['build', '--locked', '--release', '--manifest-path', MANIFEST, '--target', host, '--bins'];
  const env = { RUSTFLAGS, CARGO_TARGET_DIR: FUZZ_TARGET };
  await run('fuzz targets', 'cargo', args, { env, limitMs: LIMIT_MS });
  return join(FUZZ_TARGET, host, 'release');
}

/** Returns the folder of this kind for a target. Creates it if it is missing. */
function folder(kind, target) {
  const path = join(FUZZ, kind, target);
  mkdirSync(path, { recursive: true });
  return path;
}

/** Runs libFuzzer on a target. It writes new inputs to the first folder. */
async function fuzz(binaries, target, folders, args, options) {
  const prefix = `-artifact_prefix=${folder('artifacts', target)}/`;
  const all = [...LIMITS, ...args, prefix, ...folders.filter((path) => existsSync(path))];
  return run(`fuzz ${target}`, join(binaries, target), all, { mayFail: true, ...options });
}

/**
 * Runs the short form, for the tests: each target with all stored inputs, then with inputs from a
 * fixed seed.
 */
export async function fuzzBriefly() {
  const results = [];
  const binaries = await build();
  for (const target of FUZZ_TARGETS) {
    const found = mkdtempSync(join(tmpdir(), 'gossipstore-'));
    try {
      const folders = [found, join(FUZZ, 'corpus', target), join(FUZZ, 'crashers', target)];
      const { code, output } = await fuzz(binaries, target, folders, [...SAME_RUNS, `-runs=${SHORT_RUNS[target]}`], {
        limitMs: LIMIT_MS,
      });
      if (code !== 0) console.error(output);
      results.push(code === 0 ? passed() : failed(`${target}\n${remedy(target)}`));
    } finally {
      rmSync(found, { recursive: true, force: true });
    }
  }
  return sum(results);
}

function remedy(target) {
  return `  → the input is in tests/fuzz/artifacts/${target}; when the bug is understood, move it to tests/fuzz/crashers/${target}/<name of the bug>`;
}

/** Writes the seeds again, and adds the found inputs that cover more code. */
async function renewCorpus(binaries, targets) {
  const env = { CARGO_TARGET_DIR: FUZZ_TARGET };
  await run('seeds', 'cargo', ['run', '--locked', '--manifest-path', MANIFEST, '--example', 'seeds'], { env });
  for (const target of targets) {
    const folders = [folder('corpus', target), folder('found', target)];
    await fuzz(binaries, target, folders, ['-set_cover_merge=1', '-use_counters=0'], { mayFail: false });
    console.log(`  tests/fuzz/corpus/${target}: ${readdirSync(folders[0]).length} inputs`);
  }
}

function parse(args) {
  const targets = [];
  let seconds = SECONDS;
  for (let at = 0; at < args.length; at++) {
    const arg = args[at];
    if (arg === '--long') seconds = LONG_SECONDS;
    else if (arg === '--seconds') seconds = Number(args[++at]);
    else if (FUZZ_TARGETS.includes(arg)) targets.push(arg);
    else if (arg !== '--corpus') {
      throw new Failure(`there is no fuzz target called '${arg}'`, `choose from: ${FUZZ_TARGETS.join(', ')}`);
    }
  }
  if (!(seconds > 0))
    throw new Failure('--seconds needs a number', 'for example `npm run fuzz -- session --seconds 300`');
  return { targets: targets.length > 0 ? targets : FUZZ_TARGETS, seconds, corpus: args.includes('--corpus') };
}

if (isMain(import.meta.url)) {
  await main(async (args) => {
    const { targets, seconds, corpus } = parse(args);
    heading('Fuzzing');
    const binaries = await build();
    if (corpus) return renewCorpus(binaries, targets);
    const failing = [];
    for (const target of targets) {
      const folders = [folder('found', target), join(FUZZ, 'corpus', target), join(FUZZ, 'crashers', target)];
      const args = [`-max_total_time=${seconds}`, '-print_final_stats=1', '-use_value_profile=1'];
      const { code } = await fuzz(binaries, target, folders, args, { show: true });
      if (code !== 0) failing.push(target);
    }
    if (failing.length > 0) throw new Failure(`failed: ${failing.join(', ')}`, failing.map(remedy).join('\n'));
  });
}
