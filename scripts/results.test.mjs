// A failed test must never be counted as passed.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { readJUnit, readLibtest } from './results.mjs';

test('counts the passed and failed tests of a real report, and no skipped ones', async (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'gossipstore-'));
  t.after(() => rmSync(cwd, { recursive: true }));
  const tests = `import { describe, it } from 'node:test';
    it('passes', () => {});
    it.skip('is skipped', () => {});
    describe('a group', () => it('fails', () => { throw new Error('the reason'); }));`;
  writeFileSync(join(cwd, 'sample.mjs'), tests);
  const args = ['--test-reporter=junit', '--test-reporter-destination=report.xml', 'sample.mjs'];
  spawnSync(process.execPath, args, { cwd, env: {} });
  const { passed, failed, details } = await readJUnit(join(cwd, 'report.xml'));
  assert.deepEqual([passed, failed], [1, 1]);
  assert.match(details[0], /^fails\n[\s\S]*the reason/);
  assert.deepEqual(await readJUnit(join(cwd, 'missing.xml')), { passed: 0, failed: 0, details: [] });
});

test('adds the summaries of several Rust programs', () => {
  const detail = '---- wire::decodes stdout ----\nthe reason\n\n';
  const output = `test result: ok. 3 passed; 0 failed; 0 ignored\nfailures:\n\n${detail}failures:\n    wire::decodes
test result: FAILED. 2 passed; 1 failed; 0 ignored`;
  assert.deepEqual(readLibtest(output), { passed: 5, failed: 1, details: [detail] });
});
