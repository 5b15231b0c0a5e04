import { expect, test } from 'vitest';
import { describeOffline, type OfflineState } from './offline.js';

test('describes whether the page works offline, and why not', () => {
  const cases: [string, OfflineState][] = [
    ['Does not work offline: there is no worker.', { state: 'unavailable', reason: 'there is no worker' }],
    ['Preparing to work offline…', { state: 'preparing' }],
    ['Ready to work offline: the page opens without a network.', { state: 'ready' }],
    ['Not ready to work offline: a file is missing.', { state: 'failed', reason: 'a file is missing' }],
  ];
  for (const [text, offline] of cases) expect(describeOffline(offline)).toBe(text);
});
