/**
 * Live views of entries and values: their contents, their timing, and the identity of their
 * objects.
 */
import { between } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { expect, it } from 'vitest';
import { Arrival } from '../ts/views/arrival.js';
import { Table } from '../ts/views/table.js';
import { Views } from '../ts/views/views.js';
import type { Cell } from '../ts/views/window.js';
import { lastingStorage, member, open } from './store.js';

it('has the writes of this tab when the call returns, in key order', async () => {
  const store = await open();
  await store.set('k/old', 0);
  const view = store.view<number>({ prefix: 'k/' });
  expect([view.loaded, view.current.size]).toEqual([false, 0]);
  expect([...(await view.ready)]).toEqual([['k/old', 0]]);
  const done = [store.set('k/b', 2), store.set('k/a', 1), store.set('other', 3), store.delete('k/old')];
  expect([...view.current]).toEqual([
    ['k/a', 1],
    ['k/b', 2],
  ]);
  await Promise.all(done);
  await store.increment('k/n', 5);
  await store.transaction((tx) => tx.set('k/b', 3));
  await store.setMany([['k/c', 4]]);
  expect([...view.current.values()]).toEqual([1, 3, 4, 5]);
  const cleared = store.clear({ everywhere: true });
  expect(view.current.size).toBe(0);
  await cleared;
});

it('returns the same objects until they change', async () => {
  const store = await open();
  await store.setMany(Array.from({ length: 5_000 }, (_, n) => [String(n), { n }] as const));
  const view = store.view<{ n: number }>({ prefix: '' });
  expect(store.view({ prefix: '' })).toBe(view);
  const before = await view.ready;
  expect(before.size).toBe(5_000);
  const one = store.view<{ n: number }>('7');
  expect(one.current).toBe(before.get('7'));
  await store.set('7', { n: 7 });
  expect(view.current).toBe(before);
  await store.set('8', { n: 9 });
  expect(view.current).not.toBe(before);
  expect(view.current.get('7')).toBe(before.get('7'));
  expect(one.current).toBe(before.get('7'));
});

it('calls subscribers at once and after each change, but not for changes elsewhere', async () => {
  const store = await open();
  const view = store.view<number>('k');
  await view.ready;
  const seen: (number | undefined)[] = [];
  const unsubscribe = view.subscribe((value) => seen.push(value));
  await store.set('k', 1);
  await store.set('other', 1);
  await store.update<number>('k', (n = 0) => n + 1);
  expect(seen).toEqual([undefined, 1, 2]);
  unsubscribe();
  await store.delete('k');
  expect(seen).toHaveLength(3);
});

it('shows the stored value again if a write fails', async () => {
  const store = await open();
  await store.set('k', 'text');
  const view = store.view('k');
  await view.ready;
  const failing = store.increment('k');
  await expect(failing).rejects.toMatchObject({ code: 'NotACounter' });
  expect(view.current).toBe('text');
});

it('makes keys that sort between two others', () => {
  const keys = [between(undefined, undefined)];
  for (let n = 0; n < 500; n += 1) {
    const i = Math.floor(Math.random() * (keys.length + 1));
    keys.splice(i, 0, between(keys[i - 1], keys[i]));
  }
  expect(keys).toEqual([...new Set(keys)].sort());
  for (const [i, key] of keys.slice(0, -1).entries()) {
    const behindCopy = between(key, key);
    expect(key < behindCopy && behindCopy < (keys[i + 1] as string)).toBe(true);
  }
  for (const bounds of [['!'], [undefined, ''], [keys[1], keys[0]]])
    expect(() => between(...bounds)).toThrow(/between/);
});

it('removes the patches of earlier writes with those of a later one, unless that has failed', () => {
  const type = { changesIn: () => undefined, reuse: (_: Cell, after: Cell) => after };
  const table = new Table<Cell>(type, new Views(0, undefined as never, undefined as never, () => {}));
  const write = () => table.patch('key', () => ({ id: 'key' }));
  write();
  write()(false);
  expect(table.isUnused).toBe(false);
  write()(true);
  expect(table.isUnused).toBe(true);
});

it('has loaded a view of many pages when `synced` resolves', async () => {
  const [ada, ben] = [await member(), await member()];
  const count = 20_000;
  await ada.setMany(Array.from({ length: count }, (_, n) => [`k${n}`, n]));
  await connect(ada, ben);
  await ben.synced();
  const view = ben.view({ prefix: 'k' });
  await ben.synced();
  expect([view.loaded, view.current.size]).toEqual([true, count]);
});

it('ends the subscription of a listener whose first call throws', async () => {
  const store = await open();
  const rows = store.collection('rows');
  const views = [store.view('k'), store.view({ prefix: '' }), rows.view(), rows.row('r'), store.title, store.members];
  let calls = 0;
  const listener = () => {
    calls += 1;
    throw new Error('broken');
  };
  for (const view of views) expect(() => view.subscribe(listener)).toThrow('broken');
  await Promise.all([
    store.set('k', 1),
    rows.insert({ id: 'r' }),
    store.setTitle('Chess'),
    ...views.map(({ ready }) => ready),
  ]);
  expect(calls).toBe(views.length);
});

it.each([false, true])('shows no guess for a counter beyond the limit of a view, reverse: %s', async (reverse) => {
  const store = await open({ storage: lastingStorage() });
  await Promise.all(Array.from({ length: 100 }, (_, n) => store.increment(`n/${100 + n}`, 100)));
  const list = store.view<number>({ prefix: 'n/', limit: 1, reverse });
  await list.ready;
  const [near, far] = reverse ? ['n/2', 'n/100'] : ['n/0', 'n/199'];
  const done = [store.increment(far), store.increment(near)];
  expect([...list.current]).toEqual([[near, 1]]);
  const seen = new Set<number | undefined>();
  store.view<number>(far).subscribe((count) => seen.add(count));
  await Promise.all(done);
  await store.view(far).ready;
  expect([...seen]).toEqual([undefined, 101]);
});

it('knows `hasMore` when `loadMore` or a write resolves', async () => {
  const rows = (await open()).collection<{ n: number }>('rows');
  await rows.insertMany(Array.from({ length: 2_000 }, (_, n) => ({ id: String(1_000 + n), n })));
  const grown = rows.view({ filter: ({ n }) => n < 66, limit: 50 });
  await grown.ready;
  await grown.loadMore(16);
  expect([grown.current.length, grown.hasMore]).toEqual([66, false]);

  const shrunk = rows.view({ filter: ({ n }) => n < 66, limit: 50 });
  await shrunk.ready;
  await Promise.all(shrunk.current.slice(0, 16).map(({ id }) => rows.delete(id)));
  expect([shrunk.current.length, shrunk.hasMore]).toEqual([50, false]);
});

it('does not call a subscriber that another one has unsubscribed', async () => {
  const store = await open();
  const view = store.view('k');
  await view.ready;
  const seen: unknown[] = [];
  view.subscribe((value) => value && unsubscribe());
  const unsubscribe = view.subscribe((value) => seen.push(value));
  await store.set('k', 1);
  expect(seen).toEqual([undefined]);
});

it.each(['fails', 'is ended by `close`'])('has not arrived if showing the first sync %s', async (outcome) => {
  const ended = new AbortController();
  const error = new Error(outcome);
  const catchUp = async () => (outcome === 'fails' ? Promise.reject(error) : ended.abort(error));
  const arrival = new Arrival({ arrived: false, access: 'writer' } as never, ended.signal, catchUp);
  arrival.onStatus({ arrived: true } as never);
  await arrival.settled();
  expect(arrival.state).toBe(error);
});

it.each([
  ['selects other rows', { where: { done: false } }, true],
  ['ends before the row', { limit: 1, orderBy: 'done' }, true],
  ['is loading', {}, false],
] as const)('shows no insert with `ifMissing` of an existing row in a view that %s', async (_, query, isLoaded) => {
  const rows = (await open({ storage: lastingStorage() })).collection<{ done: boolean }>('rows');
  await rows.insertMany([
    { id: 'a', done: true },
    ...Array.from({ length: 40 }, (_, n) => ({ id: `r${n}`, done: false })),
  ]);
  const view = rows.view(query);
  if (isLoaded) await view.ready;
  const done = rows.insert({ id: 'a', done: false }, { ifMissing: true });
  expect(view.current.map(({ id }) => id)).not.toContain('a');
  await done;
});

it('shows an insert with `ifMissing` at once if a view knows that the row is new', async () => {
  const rows = (await open({ storage: lastingStorage() })).collection('rows');
  const view = rows.row('a');
  await view.ready;
  const done = rows.insert({ id: 'a' }, { ifMissing: true });
  expect(view.current?.id).toBe('a');
  await done;
});
