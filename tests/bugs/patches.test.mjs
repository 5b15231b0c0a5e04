import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../../scripts/paths.mjs';
import { PATCHES } from './patches.mjs';

test('each deliberate bug still applies', () => {
  const isStale = ({ file, from }) => readFileSync(join(ROOT, file), 'utf8').split(from).length !== 2;
  assert.deepEqual(PATCHES.filter(isStale), []);
});
