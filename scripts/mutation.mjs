// Mutation testing: shows that the tests fail when the product is wrong. It changes only a copy of
// the sources, which has a build folder of its own.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { PATCHES } from '../tests/bugs/patches.mjs';
import { run } from './console.mjs';
import { ROOT, TARGET } from './paths.mjs';
import { failed, passed, readLibtest, sum } from './results.mjs';

const COPY = join(TARGET, 'mutation', 'sources');
const env = { CARGO_TARGET_DIR: join(TARGET, 'mutation', 'target') };

/** Applies each deliberate bug, or those whose promise contains a filter. Each must be found. */
export async function findBugs({ filters }) {
  await copySources();
  const results = [];
  const isChosen = ({ promise }) => filters.length === 0 || filters.some((filter) => promise.includes(filter));
  for (const { promise, file, from, to, test } of PATCHES.filter(isChosen)) {
    const source = readFileSync(join(ROOT, file), 'utf8');
    writeFileSync(join(COPY, file), source.replace(from, to));
    const args = ['test', '--locked', '--workspace', `--test=${test.program}`, '--', '--exact', test.name];
    const options = { cwd: COPY, env: { ...env, GOSSIPSTORE_SEED: `0..${test.seeds}` }, mayFail: true };
    const { output } = await run(`against "${promise}"`, 'cargo', args, options);
    writeFileSync(join(COPY, file), source);
    // A patch that does not compile has no failed test either.
    results.push(readLibtest(output).failed > 0 ? passed() : failed(`not found: ${promise}\n${output.slice(-2_000)}`));
  }
  return sum(results);
}

/** Brings the copy up to date. Unchanged files keep their times, so cargo does not compile them. */
async function copySources() {
  const { output } = await run('the list of sources', 'git', ['ls-files', '-z']);
  const files = new Set(output.split('\0').filter((file) => file && existsSync(join(ROOT, file))));
  for (const file of files) {
    const [bytes, copy] = [readFileSync(join(ROOT, file)), join(COPY, file)];
    mkdirSync(dirname(copy), { recursive: true });
    if (!existsSync(copy) || !bytes.equals(readFileSync(copy))) writeFileSync(copy, bytes);
  }
  for (const entry of readdirSync(COPY, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && !files.has(relative(COPY, path))) rmSync(path);
  }
}
