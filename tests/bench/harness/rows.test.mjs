import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findRegressions, lower, OURS } from './rows.mjs';

const timing = (values) => lower('write', 'ms', values, { rival: 'Yjs' });
const USUAL = timing({ [OURS]: 10, Yjs: 20 });

const CASES = [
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
