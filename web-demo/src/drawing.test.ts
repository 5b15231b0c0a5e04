// These tests use a clock that advances only when something is drawn, so it is known what is drawn
// in which frame.
import { expect, test } from 'vitest';
import { Drawing, type DrawRequest } from './drawing.js';
import { Slices } from './slices.js';

const DRAW_MS = 1;
const SLICE_MS = 10;

function drawingOnAClock() {
  let now = 0;
  /** The keys drawn in each frame. */
  const frames: string[][] = [];
  const slices = new Slices({
    now: () => now,
    nextFrame: async () => {
      // Everything that can run before the next frame runs first.
      await new Promise((resolve) => setImmediate(resolve));
      frames.push([]);
      return { sliceMs: SLICE_MS };
    },
  });
  const drawnEntries: DrawRequest[] = [];
  const seen = { progressCalls: 0 };
  const draw = async (entry: DrawRequest) => {
    now += DRAW_MS;
    drawnEntries.push(entry);
    frames.at(-1)?.push(entry.key);
  };
  const drawing = new Drawing(draw, () => void seen.progressCalls++, slices);
  const drained = async () => {
    while (drawing.waiting > 0) await new Promise((resolve) => setImmediate(resolve));
  };
  return { drawing, frames, drawnEntries, seen, drained };
}

async function* from(keys: Iterable<string>) {
  yield* keys;
}
const ofOthers = (key: string) => ({ key, remote: true });
const key = (n: number) => String(n).padStart(5, '0');

test('draws a change in the next frame without reporting a backlog', async () => {
  const { drawing, frames, drawnEntries, seen } = drawingOnAClock();
  await drawing.take(from(['a']), ofOthers);
  expect(drawing.waiting).toBe(1);
  await new Promise((resolve) => setImmediate(resolve));
  await new Promise((resolve) => setImmediate(resolve));
  expect(frames).toEqual([['a']]);
  expect(drawnEntries).toEqual([{ key: 'a', remote: true }]);
  expect(seen.progressCalls).toBe(0);
});

test('draws the newest entries first, as many as fit into each frame', async () => {
  const { drawing, frames, seen, drained } = drawingOnAClock();
  const keys = Array.from({ length: 2_345 }, (_, n) => key(n));
  await drawing.take(from(keys), ofOthers);
  await drained();
  expect(frames.flat()).toEqual([...keys].reverse());
  expect(Math.max(...frames.map((drawn) => drawn.length))).toBe(SLICE_MS / DRAW_MS);
  expect(seen.progressCalls).toBeGreaterThan(200);
});

test('draws a key once although it changed several times', async () => {
  const { drawing, drawnEntries, drained } = drawingOnAClock();
  const changes = Array.from({ length: 100 }, (_, n) => ({ key: key(n % 10), remote: n < 95 }));
  await drawing.take(from(changes.map((_, n) => String(n))), (n) => changes[Number(n)] as DrawRequest);
  await drained();
  expect(drawnEntries.map(({ key }) => key)).toEqual(Array.from({ length: 10 }, (_, n) => key(9 - n)));
  expect(drawnEntries.filter(({ remote }) => remote)).toHaveLength(5);
});

test('shares the slices between two sources and draws later changes too', async () => {
  const { drawing, frames, drained } = drawingOnAClock();
  const source = (begin: number) => from(Array.from({ length: 50 }, (_, n) => key(begin + n)));
  await Promise.all([drawing.take(source(0), ofOthers), drawing.take(source(50), ofOthers)]);
  await drained();
  await drawing.take(from(['z']), ofOthers);
  await drained();
  expect(frames.flat()).toHaveLength(101);
  expect(frames.flat().at(-1)).toBe('z');
  expect(Math.max(...frames.map((drawn) => drawn.length))).toBe(SLICE_MS / DRAW_MS);
});
