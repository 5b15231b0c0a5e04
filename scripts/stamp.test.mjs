// Which changes of the sources lead to a new build, and the run after a failed build.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { ROOT, STATE } from './paths.mjs';
import { fingerprint, unlessBuilt } from './stamp.mjs';

const NAME = 'test-of-stamps';
let folder;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-'));
  mkdirSync(join(folder, 'src'));
  writeFileSync(join(folder, 'src', 'a.rs'), 'a');
});

afterEach(() => {
  rmSync(folder, { recursive: true, force: true });
  rmSync(join(STATE, `${NAME}.stamp`), { force: true });
});

const fingerprintOf = (salt) => fingerprint([relative(ROOT, folder)], salt);

test('the fingerprint depends on contents, names and salt, but not on times or build output', () => {
  const before = fingerprintOf();
  utimesSync(join(folder, 'src', 'a.rs'), 0, 0);
  mkdirSync(join(folder, 'dist'));
  writeFileSync(join(folder, 'dist', 'a.js'), 'built');
  assert.equal(fingerprintOf(), before);

  assert.notEqual(fingerprintOf('dev'), before);
  writeFileSync(join(folder, 'src', 'a.rs'), 'b');
  const changed = fingerprintOf();
  assert.notEqual(changed, before);
  writeFileSync(join(folder, 'src', 'b.rs'), '');
  assert.notEqual(fingerprintOf(), changed);
});

test('does not repeat a finished build', async () => {
  let builds = 0;
  const build = (sources, output = folder) =>
    unlessBuilt(NAME, sources, output, async () => {
      builds += 1;
    });
  assert.equal(await build('one'), true);
  assert.equal(await build('one'), false);
  assert.equal(await build('two'), true);
  assert.equal(await build('two', join(folder, 'deleted')), true);
  assert.equal(builds, 3);
});

test('repeats a failed build, even if the sources were restored', async () => {
  await unlessBuilt(NAME, 'one', folder, async () => {});
  const failing = unlessBuilt(NAME, 'two', folder, () => Promise.reject(new Error('broken')));
  await assert.rejects(failing, /broken/);
  assert.equal(await unlessBuilt(NAME, 'one', folder, async () => {}), true);
});
