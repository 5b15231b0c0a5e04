/**
 * The files that fix the formats: golden vectors, and the samples of releases. `formats.sha256` has
 * the hash of each, and a line of it is never changed or removed. This script adds the new files.
 */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { VECTORS } from './format-versions.ts';

const ROOT = join(import.meta.dirname, '..');

export const LEDGER = 'scripts/formats.sha256';

const SAMPLES = 'wasm/tests/vectors/releases';

/** These describe behaviour, and no bytes that are stored or sent. */
const CHANGEABLE = ['core/tests/vectors/cost.json', 'core/tests/vectors/lru.json'];

/** Returns a sentence for each file that differs from any line that the ledger has had. */
export function findChanges(root = ROOT): string[] {
  const [present, listed] = [presentLines(root), ledgerLines(root)];
  const pathOf = (line: string) => line.replace(/^\w+ +/, '');
  const changed = new Set([...listed.union(committedLines(root)).difference(present)].map(pathOf));
  const unlisted = new Set([...present.difference(listed)].map(pathOf)).difference(changed);
  return [
    ...[...changed].map((path) => `${path} has changed or is gone; put it back, and give a new format a new version`),
    ...[...unlisted].map((path) => `${path} is not in ${LEDGER}; run \`node scripts/formats.ts\``),
  ];
}

/** Adds the files that the ledger does not name. */
export function addNewFiles(root = ROOT): void {
  const listed = [...ledgerLines(root)];
  const isNew = (line: string) => !listed.some((other) => other.endsWith(line.slice(line.indexOf(' '))));
  appendFileSync(join(root, LEDGER), [...[...presentLines(root)].filter(isNew), ''].join('\n'));
}

/** Returns a line for each fixed file, as `sha256sum` prints it. */
function presentLines(root: string): Set<string> {
  const paths = [...VECTORS, SAMPLES]
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(root, join(parentPath, name)).replaceAll(sep, '/'))
    .filter((path) => !CHANGEABLE.includes(path));
  return new Set(paths.sort().map((path) => `${hash('sha256', readFileSync(join(root, path)))}  ${path}`));
}

function ledgerLines(root: string): Set<string> {
  return new Set(readFileSync(join(root, LEDGER), 'utf8').match(/.+/g));
}

/** Returns each line that the ledger has had in any commit. A copy without a history has none. */
function committedLines(root: string): Set<string> {
  if (!existsSync(join(root, '.git'))) return new Set();
  const patches = execFileSync('git', ['log', '--patch', '--format=', '--no-color', '--', LEDGER], {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  return new Set(patches.match(/(?<=^\+)\w{64} .+/gm));
}

if (import.meta.main) addNewFiles();
