/** A call has the same result with and without a view, whenever the garbage collector runs. */
import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { defineCollection, increment, typed } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { card, engineOf, type Member, siblings, skipTime, two } from './cards.js';
import { errorsOf, member, withRows } from './store.js';

setFlagsFromString('--expose_gc');
const collectGarbage: () => void = runInNewContext('gc');

const MODES = ['no view', 'an unused view', 'a collected view', 'a former subscriber', 'a subscriber'] as const;
type Mode = (typeof MODES)[number];

const referenced: object[] = [];

function openViews({ store, cards }: Member, mode: Mode): WeakRef<object>[] {
  return [store.view({ prefix: '' }), cards.view()].map((view) => {
    if (mode !== 'a collected view') referenced.push(view);
    if (mode === 'a former subscriber') view.subscribe(() => {})();
    if (mode === 'a subscriber') view.subscribe(() => {});
    return new WeakRef(view);
  });
}

/** Returns two members with a conflict in the key `k` and in the title of the card `r`. */
async function inConflict(mode: Mode) {
  const members = await two();
  const { ada, ben, sync } = members;
  const views = mode === 'no view' ? [] : openViews(ada, mode);
  while (mode === 'a collected view' && views.some((view) => view.deref())) {
    // `deref` keeps its target until the end of the task.
    await setTimeout();
    collectGarbage();
  }
  for (const [{ store, cards }, title] of [
    [ben, 'soy'],
    [ada, 'oat'],
  ] as const) {
    await skipTime();
    await Promise.all([store.setMany([['k', title]]), cards.updateMany([['r', { title }]])]);
  }
  await sync();
  return members;
}

const codesOf = (calls: Promise<unknown>[]) => Promise.all(calls.map((call) => call.catch(({ code }) => code)));

describe.each(MODES)('with %s,', (mode) => {
  it('`set` replaces only the winner', async () => {
    const { store } = (await inConflict(mode)).ada;
    await store.set('k', 'rice');
    expect((await store.getSiblings('k')).values.map(({ value }) => value)).toEqual(['rice', 'soy']);
  });

  it('puts, deletes and additions of one turn apply in order', async () => {
    const { store } = (await inConflict(mode)).ada;
    const add = (key: string) => store.increment(key, 2);
    const calls = [store.set('a', 1), add('a'), add('b'), store.set('b', 'put'), add('c'), store.delete('c'), add('c')];
    expect(await codesOf(calls)).toEqual(calls.map((_, i) => (i === 1 ? 'NotACounter' : undefined)));
    expect(await store.getMany(['a', 'b', 'c'])).toEqual([1, 'put', 2]);
  });

  it('each write fails alone', async () => {
    const { store, cards } = (await inConflict(mode)).ada;
    const codes = await codesOf([
      store.set('a', 1),
      store.set('a', new Uint8Array(17 * 1024 * 1024)),
      store.set('a', 2, { context: Uint8Array.of(255, 255, 255) }),
      cards.update('missing', { done: true }),
      cards.update('r', { title: increment(1) as never }),
      store.set('b', 1),
    ]);
    expect(codes).toEqual([undefined, 'TooLarge', 'InvalidOptions', 'NoSuchRow', 'NotACounter', undefined]);
    expect(await store.getMany(['a', 'b'])).toEqual([1, 1]);
  });

  it('plain keys cannot be undone', async () => {
    const { store } = (await inConflict(mode)).ada;
    await Promise.all([store.set('a', 1), store.transaction((tx) => tx.set('b', 1)), store.update('c', () => 1)]);
    await store.undo();
    expect(await store.getMany(['a', 'b', 'c'])).toEqual([1, 1, 1]);
  });

  it('an update keeps a concurrent value, unless a subscriber has got it', async () => {
    const { ada } = await inConflict(mode);
    await ada.cards.update('r', { title: 'rice' });
    expect(await siblings(ada, 'title')).toEqual(mode === 'a subscriber' ? undefined : ['rice', 'soy']);
  });

  it('an editor is checked against the stored row', async () => {
    const schema = z.object({ start: z.number(), end: z.number() }).refine(({ start, end }) => start <= end);
    const { store, rows } = await withRows(await member(), defineCollection(schema));
    const errors = errorsOf(store);
    openViews({ store, cards: rows } as never, mode);
    await rows.insert({ id: 'r', start: 1, end: 9 });
    const editor = rows.edit((await rows.get('r')) as never, 'start');
    await rows.update('r', { end: 3 });
    editor.set(5);
    await expect.poll(() => errors.map(({ code }) => code)).toEqual(['InvalidRow']);
    expect(await rows.get('r')).toMatchObject({ start: 1, end: 3 });
  });

  it.each([
    ['`get`', card],
    ['a view', ({ cards }: Member) => cards.view().ready],
  ])('an update resolves a conflict that %s has returned', async (_, read) => {
    const { ada } = await inConflict(mode);
    await read(ada);
    await ada.cards.update('r', { title: 'rice' });
    expect([await card(ada), await siblings(ada, 'title')]).toEqual([{ title: 'rice' }, undefined]);
  });
});

it('keeps a concurrent value of a row beyond the limit of a subscribed view', async () => {
  const { ada } = await inConflict('no view');
  await ada.cards.upsert('a', {});
  const view = ada.cards.view({ limit: 1 });
  view.subscribe(() => {});
  await view.ready;
  await ada.cards.update('r', { title: 'rice' });
  expect(await siblings(ada, 'title')).toEqual(['rice', 'soy']);
});

it.each([
  ['counted', (cards: Member['cards']) => cards.count({ filter: () => true })],
  ['sorted out', (cards: Member['cards']) => cards.find({ orderBy: 'title', locale: 'en', limit: 1 })],
])('keeps a concurrent value of a row that was only %s', async (_, read) => {
  const { ada } = await inConflict('no view');
  await ada.cards.upsert('a', { title: 'a' });
  await read(ada.cards);
  await ada.cards.update('r', { title: 'rice' });
  expect(await siblings(ada, 'title')).toEqual(['rice', 'soy']);
});

it('keeps a concurrent value of a row that only a validator has read, for `count`', async () => {
  const { ada, ben, sync } = await two();
  const { rows } = await withRows(ada.store, defineCollection(z.object({ title: z.string() })));
  await ben.store.collection('rows').insert({ id: 'r', title: 'soy' });
  await skipTime();
  await rows.insert({ id: 'r', title: 'oat' });
  await sync();
  expect(await rows.count()).toBe(1);
  await rows.update('r', { title: 'rice' });
  expect((await rows.get('r'))?.conflicts.title?.map(({ value }) => value)).toEqual(['rice', 'soy']);
});

it('shows present rows after a view was collected during its count', async () => {
  const { ada } = await two();
  await ada.cards.insertMany(Array.from({ length: 60 }, (_, n) => ({ id: `a${n}`, title: 'old' })));
  const engine = engineOf(ada.store);
  const call = engine.call.bind(engine);
  const open = async () => {
    const view = ada.cards.view({ limit: 10, count: true });
    await view.ready;
    return { view };
  };
  const holder: { view?: object } = await open();
  const held: (() => void)[] = [];
  vi.spyOn(engine, 'call').mockImplementation((request) =>
    'select' in request && request.select === 'count'
      ? new Promise((resolve) => held.push(() => resolve(call(request))))
      : call(request),
  );
  const written = ada.cards.insert({ id: 'z' });
  await expect.poll(() => held.length).toBe(1);
  const dropped = new WeakRef(holder.view as object);
  delete holder.view;
  while (dropped.deref()) await setTimeout().then(collectGarbage);
  await written;
  vi.mocked(engine.call).mockRestore();
  for (const answer of held) answer();
  await ada.cards.get('z');
  await ada.cards.update('a0', { title: 'new' });
  expect((await ada.cards.view({ limit: 1 }).ready)[0]?.title).toBe('new');
});

it('shows the present row in a new view, if the last one was collected during a slow write', async () => {
  const { ada, ben, sync } = await two({ title: 'old' });
  const dropped = new WeakRef(ada.cards.row('r'));
  const holder = [dropped.deref()];
  await holder[0]?.ready;
  let failReading = (_: Error) => {};
  const read = new Promise<never>((_, reject) => (failReading = reject));
  const file = Object.assign(new Blob(['x']), { slice: () => ({ arrayBuffer: () => read }) });
  const written = codesOf([ada.cards.update('r', { any: file })]);
  holder.pop();
  while (dropped.deref()) await setTimeout().then(collectGarbage);
  await setTimeout(20);
  await ben.cards.update('r', { title: 'new' });
  const separate = await connect(ada.store, ben.store);
  await ben.store.synced();
  separate();

  const view = ada.cards.row('r');
  failReading(new Error('unreadable'));
  expect(await written).toEqual(['InvalidFile']);
  await sync();
  expect((await view.ready)?.title).toBe('new');
});

it('a view shows no guess about the upsert of a row that it does not know', async () => {
  const definition = defineCollection(typed<{ title: string; done: boolean }>(), { defaults: { done: false } });
  const { rows } = await withRows(await member(), definition);
  await rows.insert({ id: 'done', title: 'a', done: true });
  const view = rows.view({ where: { done: false } });
  await view.ready;
  const shown = new Set<string>();
  view.subscribe(() => view.current.map(({ id }) => shown.add(id)));
  const upserted = ['done', 'new'].map((id) => rows.upsert(id, { title: 'b' }));
  expect(view.current).toEqual([]);
  await Promise.all(upserted);
  expect([...shown]).toEqual(['new']);
});
