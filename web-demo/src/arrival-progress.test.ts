// The values that the progress bar shows, step by step. `undefined` means that it is hidden.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ArrivalProgress } from './arrival-progress.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function createProgress(drawn: { done: number; expected: number }) {
  const shown: (number | undefined)[] = [];
  return {
    arrival: new ArrivalProgress(
      () => drawn,
      (fraction) => shown.push(fraction),
    ),
    shown,
  };
}
const peer = (id: string, inSync: boolean) => ({ id, path: 'direct' as const, inSync, bytesIn: 0, bytesOut: 0 });

test('shows received entries, then drawn entries, then hides the bar', () => {
  const drawn = { done: 0, expected: 0 };
  const { arrival, shown } = createProgress(drawn);
  arrival.onReceived('ada', { done: 250, expected: 1000 });
  arrival.onReceived('ada', { done: 1000, expected: 1000 });
  expect(shown).toEqual([0.25, 0]);
  Object.assign(drawn, { done: 500, expected: 1000 });
  arrival.onBacklog();
  Object.assign(drawn, { done: 1000 });
  vi.runAllTimers();
  expect(shown).toEqual([0.25, 0, 0.5, undefined]);
});

test('shows no bar for a few entries', () => {
  const { arrival, shown } = createProgress({ done: 40, expected: 50 });
  arrival.onReceived('ada', { done: 1, expected: 99 });
  arrival.onBacklog();
  vi.runAllTimers();
  expect(shown).toEqual([]);
});

test('adds up all peers, without those that left or are in sync', () => {
  const { arrival, shown } = createProgress({ done: 0, expected: 0 });
  arrival.onReceived('ada', { done: 100, expected: 400 });
  arrival.onReceived('ben', { done: 300, expected: 400 });
  arrival.onStatus({ peers: [peer('ada', false), peer('ben', true)] });
  arrival.onStatus({ peers: [] });
  expect(shown).toEqual([0.25, 0.5, 0.25, undefined]);
});

test('hides the bar although some keys are not entries', () => {
  const { arrival, shown } = createProgress({ done: 10, expected: 1000 });
  arrival.onBacklog();
  vi.runAllTimers();
  expect(shown).toEqual([0.01, undefined]);
});
