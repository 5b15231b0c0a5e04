import { expect, it } from 'vitest';
import { skipTime } from './cards.js';
import { collect, failure, open } from './store.js';

it('counts up and down from 0', async () => {
  const store = await open();
  expect(await store.get('likes')).toBeUndefined();
  expect(await store.has('likes')).toBe(false);
  await store.increment('likes');
  await store.increment('likes', 3);
  await store.increment('likes', -1);
  expect(await store.get('likes')).toBe(3);
  await store.increment('likes', -10);
  expect(await store.get('likes')).toBe(-7);
});

it('counts calls that were not awaited', async () => {
  const store = await open();
  const done = Array.from({ length: 100 }, () => store.increment('likes', 1_000));
  expect(await store.get('likes')).toBe(100_000);
  await Promise.all(done);
});

it('reads as a number in all functions that return values', async () => {
  const store = await open();
  const changes = store.changes();
  await store.increment('likes', 1_000_000);
  expect(await store.get('likes')).toBe(1_000_000);
  expect(await collect(store.entries())).toEqual([['likes', 1_000_000]]);
  expect((await store.getSiblings('likes')).values.map(({ value }) => value)).toEqual([1_000_000]);
  expect(await collect(store.conflicts())).toEqual([]);
  await store.close();
  expect((await collect(changes)).map(({ key, value }) => [key, value])).toEqual([['likes', 1_000_000]]);
});

it('starts again at 0 after a delete', async () => {
  const store = await open();
  await store.increment('likes', 5);
  await store.delete('likes');
  expect(await store.get('likes')).toBeUndefined();
  await store.increment('likes', 2);
  expect(await store.get('likes')).toBe(2);
});

it('accepts only safe integers', async () => {
  const store = await open();
  for (const by of [0.5, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53, '1' as never, 1n as never, null as never]) {
    await failure('InvalidOptions', () => store.increment('likes', by));
  }
  expect(await store.get('likes')).toBeUndefined();
});

it('rejects an increment beyond the safe integers of JavaScript', async () => {
  const store = await open();
  await store.increment('likes', Number.MAX_SAFE_INTEGER);
  await failure('TooLarge', () => store.increment('likes'));
  expect(await store.get('likes')).toBe(Number.MAX_SAFE_INTEGER);
});

it('does not change a value that is not a counter', async () => {
  const store = await open();
  await store.set('name', 'Ada');
  await failure('NotACounter', () => store.increment('name'));
  expect(await store.get('name')).toBe('Ada');
  // A number written with `set` is a value too, not a counter.
  await store.set('age', 36);
  await failure('NotACounter', () => store.increment('age'));
  await store.increment('likes');
  await store.set('likes', 'many');
  await failure('NotACounter', () => store.increment('likes'));
});

it('keeps the text that has replaced a counter through undo and redo', async () => {
  const store = await open();
  // With a subscriber, the tab knows the earlier value that an undo would need.
  store.view('k').subscribe(() => {});
  await store.increment('k', 5);
  await skipTime();
  await store.set('k', 'text');
  for (const reverse of ['undo', 'redo'] as const) {
    await store[reverse]();
    expect(await store.get('k')).toBe('text');
  }
});

it('keeps additions and a concurrent value as siblings', async () => {
  const store = await open();
  const { context } = await store.getSiblings('likes');
  await store.increment('likes', 2);
  await store.set('likes', 'none', { context });
  const { values } = await store.getSiblings('likes');
  expect(values.map(({ value }) => value).sort()).toEqual([2, 'none']);
  expect(await collect(store.conflicts())).toEqual(['likes']);
});

it('validates its key and fails when the store is closed', async () => {
  const store = await open();
  await failure('InvalidKey', () => store.increment(''));
  await store.close();
  await failure('Closed', () => store.increment('likes'));
  await failure('Closed', () => store.get('likes'));
});
