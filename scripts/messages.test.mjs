// The published engine has no `Debug` output, so `{:?}` would leave a gap in a message.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from './paths.mjs';

const FOLDERS = ['core/src', 'net/src', 'protocol/src', 'wasm/src', 'webrtc/src'];
const FOR_TESTS = /\/(sim|testing)\/|\/(tests|simulation|contract)\.rs$/;
const TESTS_BELOW = /^#\[cfg\((all\()?test\b.*\nmod \w+ \{[\s\S]*/m;
/** The messages of panics are left out of the engine, too. */
const PANIC = /\b(panic|unreachable|\w*assert\w*)!/;

test('no message of the engine needs `Debug`', () => {
  const files = execFileSync('git', ['ls-files', ...FOLDERS], { cwd: ROOT, encoding: 'utf8' })
    .trim()
    .split('\n');
  const found = files
    .filter((file) => !FOR_TESTS.test(file))
    .flatMap((file) =>
      readFileSync(join(ROOT, file), 'utf8')
        .replace(TESTS_BELOW, '')
        .split('\n')
        .flatMap((line, at) => (/\{\w*:[#x]*\?\}/.test(line) && !PANIC.test(line) ? [`${file}:${at + 1}`] : [])),
    );
  assert.deepEqual(found, []);
});
