import { jest } from '@jest/globals';
import { meetOnNetwork } from './network.js';

test('a simulated network runs with real timers', meetOnNetwork);

test('a simulated network runs with fake timers', () => {
  jest.useFakeTimers();
  return meetOnNetwork().finally(() => jest.useRealTimers());
});
