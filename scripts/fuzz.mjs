// Fuzzes the core: builds the fuzz targets in `tests/fuzz/` with the stable toolchain and runs
// them.
//
// `npm run fuzz -- [target …]` fuzzes each target for a minute, or for `--seconds N`. Each run
// continues with the inputs of the last one. Useful new inputs are stored in `tests/fuzz/found`,
// and failing ones in `tests/fuzz/artifacts`. `--corpus` writes the seeds in `tests/fuzz/corpus`
// again, and adds the inputs of `tests/fuzz/found` that cover more code.
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Failure, heading, main, outputOf, run } from './console.mjs';
import { ROOT, TARGET } from './paths.mjs';

const FUZZ = join(ROOT, 'tests', 'fuzz');
const FUZZ_TARGETS = readdirSync(join(FUZZ, 'fuzz_targets')).map((name) => name.replace('.rs', ''));
const SECONDS = 60;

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
 * Limits far above the needs of any input. libFuzzer checks the memory only once a second,
 * because single allocations cannot be watched without a sanitizer.
 */
const LIMITS = ['-rss_limit_mb=256', '-timeout=20'];

/** Builds the fuzz targets and returns the folder that contains them. */
async function build() {
  const host = /^host: (.*)$/m.exec((await outputOf('rustc', ['-vV'])) ?? '')?.[1];
  if (host === undefined)
    throw new Failure('rustc was not found', 'install Rust with the command at https://rustup.rs');
  // With an explicit target, the flags do not apply to build scripts and procedural macros.
  const args = [
    'build',
    '--locked',
    '--profile=fuzz',
    '-p',
    'gossipstore-fuzz',
    '--features=libfuzzer',
    '--target',
    host,
  ];
  await run('fuzz targets', 'cargo', args, { env: { RUSTFLAGS } });
  return join(TARGET, host, 'fuzz');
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

function remedy(target) {
  return `  → the input is in tests/fuzz/artifacts/${target}; when the bug is understood, move it to tests/fuzz/crashers/${target}/<name of the bug>`;
}

/** Writes the seeds again, and adds the found inputs that cover more code. */
async function renewCorpus(binaries, targets) {
  await run('seeds', 'cargo', ['run', '--locked', '-p', 'gossipstore-fuzz', '--example', 'seeds']);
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
    if (arg === '--seconds') seconds = Number(args[++at]);
    else if (FUZZ_TARGETS.includes(arg)) targets.push(arg);
    else if (arg !== '--corpus') {
      throw new Failure(`there is no fuzz target called '${arg}'`, `choose from: ${FUZZ_TARGETS.join(', ')}`);
    }
  }
  if (!(seconds > 0))
    throw new Failure('--seconds needs a number', 'for example `npm run fuzz -- session --seconds 300`');
  return { targets: targets.length > 0 ? targets : FUZZ_TARGETS, seconds, corpus: args.includes('--corpus') };
}

if (import.meta.main) {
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
