import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import { passed } from './results.mjs';
import { parse, runKinds } from './test.mjs';
import { TIERS } from './tiers.mjs';

test('runs the kinds that have their tools, and names the other kinds and tiers', async (t) => {
  const { mock } = t.mock.method(console, 'log', () => {});
  const kinds = [
    { name: 'webkit', tier: 'quick', tools: ['webkit'], run: assert.fail },
    { name: 'e2e', tier: 'quick', tools: ['chromium'], run: passed },
  ];
  assert.equal(await runKinds({ kinds }, new Map([['webkit', 'install it']])), 0);
  const output = stripVTControlCharacters(mock.calls.map((call) => call.arguments[0]).join('\n'));
  assert.match(output, /– webkit\s+→ install it\s+Tiers.*\s+– merge.*\s+– gate.*\s+– soak.*\s+1 passed, 0 failed$/);
});

test('skips no kind that was named, none of a higher tier, and none in CI', () => {
  delete process.env.CI;
  assert.deepEqual(
    [[], ['webkit'], ['--gate']].map((args) => parse(args).maySkip),
    [true, false, false],
  );
  process.env.CI = 'true';
  assert.equal(parse([]).maySkip, false);
});

for (const [args, expected] of [
  ['e2e', 'quick dev'],
  ['e2e conflict', 'merge dev'],
  ['--merge e2e', 'merge release'],
  ['--gate e2e', 'gate release'],
  ['--gate e2e --dev', 'gate dev'],
  ['cluster', 'gate dev'],
]) {
  test(`\`${args}\` chooses ${expected}`, () => {
    assert.equal(`${parse(args.split(' ')).kinds.map(({ tier, profile }) => `${tier} ${profile}`)}`, expected);
  });
}

test('the jobs on GitHub run each kind that guards a merge', () => {
  const workflow = readFileSync(new URL('../.github/workflows/test.yml', import.meta.url), 'utf8');
  assert.deepEqual(/kinds: \[(.+)\]/.exec(workflow)[1].split(/,? /).sort(), Object.keys(TIERS.merge).sort());
});
