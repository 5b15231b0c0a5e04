// Checks the alert rules with promtool, and that each has a test and a remedy.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { childEnv } from '../../scripts/paths.mjs';

const cwd = fileURLToPath(new URL('.', import.meta.url));
const promtool = (...args) => execFileSync('promtool', args, { cwd, env: childEnv(), encoding: 'utf8' });
const namesIn = (path, pattern) => readFileSync(new URL(path, import.meta.url), 'utf8').match(pattern);

test('the rules are valid', () => void promtool('check', 'rules', '--lint-fatal', 'alerts.yml'));

test('each alert fires in its situation, and none on a healthy relay', () => {
  const alerts = namesIn('alerts.yml', /(?<=- alert: )\w+/g);
  assert.deepEqual(namesIn('alerts.test.yml', /(?<=alertname=")\w+/g), alerts);
  promtool('test', 'rules', 'alerts.test.yml');
});

test('each alert links to its remedy', () => {
  const sections = namesIn('../../docs/alerts.md', /(?<=^### )\w+/gm);
  assert.deepEqual(namesIn('alerts.yml', /(?<=- alert: )\w+/g), sections);
  assert.deepEqual(
    namesIn('alerts.yml', /(?<=alerts\.md#)\w+/g),
    sections.map((name) => name.toLowerCase()),
  );
});
