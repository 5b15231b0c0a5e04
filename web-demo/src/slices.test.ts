import { expect, test } from 'vitest';
import { Slices } from './slices.js';

test('a slice ends after its time, and all callers share the next one', async () => {
  let now = 1000;
  let frames = 0;
  const slices = new Slices({
    now: () => now,
    nextFrame: () => {
      frames += 1;
      return Promise.resolve({ sliceMs: 8 });
    },
  });
  // No slice has begun yet.
  expect(slices.isExpired).toBe(true);
  await Promise.all([slices.next(), slices.next()]);
  expect(frames).toBe(1);
  expect(slices.isExpired).toBe(false);
  now += 7;
  expect(slices.isExpired).toBe(false);
  now += 1;
  expect(slices.isExpired).toBe(true);
  await slices.next();
  expect(frames).toBe(2);
  expect(slices.isExpired).toBe(false);
});
