import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { withHeadlines } from './report.mjs';
import { findRegressions, higher, lower, OURS, processorLimit, toRecord } from './rows.mjs';

const timing = (values) => lower('write', 'ms', values, { rival: 'Yjs' });
const USUAL = timing({ [OURS]: 10, Yjs: 20 });

const scaled = (row, value, slowdown) => ({ ...row('step', '', value, processorLimit(10)), slowdown });

const CASES = [
  ['accepts a longer time on a slower processor', scaled(lower, 19, 2), [], /^$/],
  ['reports the same time on a faster processor', scaled(lower, 9, 0.5), [], /limit is 5/],
  ['divides the limit of a rate', scaled(higher, 4, 2), [], /limit is 5/],
  ['accepts the recorded ratio on a slower machine', timing({ [OURS]: 30, Yjs: 60 }), [USUAL], /^$/],
  ['accepts a fixed limit without a recorded row', lower('write', 'ms', 1, { limit: 2 }), [], /^$/],
  ['reports a worse ratio', timing({ [OURS]: 16, Yjs: 20 }), [USUAL], /limit is 15/],
  ['reports a missing recorded row', USUAL, [], /no result was recorded/],
  ['reports a missing recorded count', lower('write', 'bytes', 1, { exact: true }), [], /no result was recorded/],
  ['reports a rival that was not recorded', USUAL, [timing(10)], /no result was recorded/],
  ['reports a rival that was not measured', timing(10), [USUAL], /Yjs has no result/],
  ['reports a missing value', timing({ Yjs: 20 }), [USUAL], /not measured/],
];

for (const [name, row, recorded, expected] of CASES) {
  test(`a guard ${name}`, () => assert.match(findRegressions([row], recorded).join(), expected));
}

const count = (value, guard) => lower('write', 'bytes', value, guard);

const RECORDINGS = [
  ['records a first result', [USUAL], [], /^$/],
  ['records a stricter limit', [count(1, { limit: 1 })], [count(1, { limit: 2 })], /^$/],
  ['refuses a worse ratio', [timing({ [OURS]: 16, Yjs: 20 })], [USUAL], /limit is 15/],
  ['refuses a worse count', [count(2, { exact: true })], [count(1, { exact: true })], /limit is 1/],
  ['refuses a first result above its limit', [count(3, { limit: 2 })], [], /limit is 2/],
  ['refuses a timeout', [timing({ [OURS]: Number.POSITIVE_INFINITY, Yjs: 20 })], [USUAL], /timed out/],
  ['refuses a looser limit', [count(1, { limit: 3 })], [count(1, { limit: 2 })], /not as strict/],
  ['refuses a removed guard', [count(1)], [count(1, { exact: true })], /not as strict/],
  ['refuses a removed row', [], [USUAL], /is gone/],
];

for (const [name, rows, recorded, expected] of RECORDINGS) {
  test(`--write ${name}`, () => {
    assert.match(toRecord(rows, recorded).refusals.join(), expected);
    assert.deepEqual(toRecord(rows, recorded, true).refusals, []);
  });
}

test('--force makes a worse ratio the new baseline', () => {
  const { rows } = toRecord([timing({ [OURS]: 16, Yjs: 20 })], [USUAL], true);
  assert.match(findRegressions([timing({ [OURS]: 25, Yjs: 20 })], rows).join(), /limit is 24/);
});

test('--write does not let the margins for noise add up', () => {
  const { rows } = toRecord([timing({ [OURS]: 14, Yjs: 20 })], [USUAL]);
  assert.match(toRecord([timing({ [OURS]: 18, Yjs: 20 })], rows).refusals.join(), /limit is 15/);
});

test('the README has the recorded figures', () => {
  const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8');
  const readme = read('../../../README.md');
  assert.equal(readme, withHeadlines(readme, JSON.parse(read('../results.json'))));
});
