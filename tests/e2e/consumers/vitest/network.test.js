import { test, vi } from 'vitest';
import { meetOnNetwork } from './network.js';

test('a simulated network runs with real timers', meetOnNetwork);

test('a simulated network runs with fake timers', () => {
  vi.useFakeTimers();
  return meetOnNetwork().finally(() => vi.useRealTimers());
});
