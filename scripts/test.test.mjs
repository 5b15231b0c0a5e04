import assert from 'node:assert/strict';
import { test } from 'node:test';
import { passed } from './results.mjs';
import { parse, runKinds } from './test.mjs';

test('runs the kinds that have their tools, and names the others with their remedy', async (t) => {
  const { mock } = t.mock.method(console, 'log', () => {});
  const kinds = [
    { title: 'in WebKit', tools: ['webkit'], run: assert.fail },
    { title: 'in Chromium', tools: ['chromium'], run: passed },
  ];
  assert.equal(await runKinds({ kinds }, new Map([['webkit', 'install it']])), 0);
  const output = mock.calls.map((call) => call.arguments[0]).join('\n');
  assert.match(output, /Skipped.*\s+– in WebKit\s+→ install it\s+1 passed, 0 failed$/);
});

test('skips no kind that was named, and none in CI', () => {
  delete process.env.CI;
  assert.equal(parse([]).maySkip, true);
  assert.equal(parse(['webkit']).maySkip, false);
  process.env.CI = 'true';
  assert.equal(parse([]).maySkip, false);
});
