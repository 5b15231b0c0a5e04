/** Writes of rows: how they merge, their order, and invalid input. */
import { add, assign, increment, type Row, remove } from '@gossipstore/core';
import { describe, expect, it, vi } from 'vitest';
import { type Card, card, engineOf, fieldsOf, person, siblings, skipTime, two } from './cards.js';
import { collect, failure, imported, lastingStorage, meet, member } from './store.js';

describe('concurrent changes', () => {
  it('of different fields, counters, sets and objects all stay', async () => {
    const { ada, ben, sync } = await two({
      title: 'milk',
      likes: 10,
      tags: new Set(['a', 'b']),
      style: { x: 1, y: 1 },
    });
    await ada.cards.update('r', { title: 'oat', likes: increment(2), tags: add('c'), style: assign({ x: 2 }) });
    await ben.cards.update('r', { done: true, tags: remove('a'), style: assign({ y: undefined, z: 3 }) });
    await ben.cards.update('r', { likes: increment(-1) });
    await sync();
    for (const one of [ada, ben]) {
      expect(await card(one)).toEqual({
        title: 'oat',
        done: true,
        likes: 11,
        tags: new Set(['b', 'c']),
        style: { x: 2, z: 3 },
      });
      expect(await one.cards.conflicts()).toEqual([]);
    }
  });

  it('of one field are conflicts, until somebody who has seen them sets it', async () => {
    const { ada, ben, sync } = await two();
    await ada.cards.update('r', { title: 'oat' });
    await ben.cards.update('r', { title: 'soy' });
    await sync();
    await ada.cards.update('r', (row) => ({ ...row, notes: 'both?' }));
    const { title, conflicts } = (await ada.cards.get('r')) as Row<Card>;
    expect(conflicts.title?.[0]?.value).toBe(title);
    expect(new Map(conflicts.title?.map(({ value, by }) => [value, by]))).toEqual(
      new Map([
        ['oat', ada.store.me],
        ['soy', ben.store.me],
      ]),
    );
    await ada.cards.update('r', { title });
    await sync();
    expect(await ben.cards.get('r')).toMatchObject({ title });
    expect(await ben.cards.conflicts()).toEqual([]);
  });

  it.each([[new Date(2)], [5n], [new Set([1])], [Uint8Array.of(1)], [Number.NaN]])(
    'to the equal value %s are no conflict',
    async (any) => {
      const { ada, ben, sync } = await two();
      for (const { cards } of [ada, ben]) await cards.update('r', { any });
      await sync();
      expect([await card(ada), await ada.cards.conflicts()]).toEqual([{ title: 'milk', any }, []]);
    },
  );

  it('lose against a delete, are listed, and apply if the id is inserted again', async () => {
    const { ada, ben, sync } = await two();
    await ada.cards.delete('r');
    await ben.cards.update('r', { notes: 'an hour of writing' });
    await sync();
    const notes = [{ value: 'an hour of writing', by: ben.store.me }];
    for (const { cards } of [ada, ben]) {
      expect([await cards.find(), await cards.conflicts()]).toMatchObject([
        [],
        [{ id: 'r', deleted: true, fields: { notes } }],
      ]);
    }
    await failure('NoSuchRow', () => ada.cards.update('r', { likes: increment() }));
    ada.cards.insert({ id: 'r', title: 'again' });
    expect(await card(ada)).toEqual({ title: 'again', notes: 'an hour of writing' });
  });

  it('win over the values of an insert', async () => {
    const [ada, ben] = [await person(), await person()];
    ada.cards.insert({ id: 'r', title: 'Inbox' });
    await ada.cards.update('r', { title: 'Mine' });
    await skipTime();
    ben.cards.insert({ id: 'r', title: 'Inbox' });
    await meet(ada.store, ben.store);
    expect([await card(ben), await ben.cards.conflicts()]).toEqual([{ title: 'Mine' }, []]);
  });

  it('by 200 members all stay, also as values of one field', async () => {
    const { ada } = await two({});
    const options = { storage: 'memory', relays: [] } as const;
    const before = await ada.store.export();
    const numbers = Array.from({ length: 200 }, (_, n) => n);
    for (const n of numbers) {
      await using other = await imported('other', before, options);
      await other.collection('cards').update('r', { [`field ${n}`]: n, title: `${n}` });
      await ada.store.import(await other.export());
    }
    expect(await card(ada)).toMatchObject(Object.fromEntries(numbers.map((n) => [`field ${n}`, n])));
    // A merge of crowded keys would be due by then.
    await skipTime(20_000);
    await ada.store.set('wake', 1);
    expect(await siblings(ada, 'title')).toHaveLength(200);
  });

  it('name the last writer, also after one whose clock is ahead, and also for a removal', async () => {
    const { ada, ben, sync } = await two();
    await skipTime(86_400_000);
    await ada.cards.update('r', { notes: 'tomorrow' });
    vi.restoreAllMocks();
    await sync();
    const before = (await ben.cards.get('r')) as Row<Card>;
    await ben.cards.update('r', { title: undefined });
    const after = (await ben.cards.get('r')) as Row<Card>;
    expect([after.updatedBy, after.updatedAt >= before.updatedAt]).toEqual([ben.store.me, true]);
  });
});

describe.each(['with a subscriber', 'with a view', 'without a view'])('calls that are not awaited, %s,', (mode) => {
  async function start() {
    const ada = await person();
    if (mode === 'with a subscriber') ada.cards.view().subscribe(() => {});
    if (mode !== 'without a view') await ada.cards.view().ready;
    ada.cards.insert({ id: 'r', title: 'a', likes: 0 });
    return { ada, cards: ada.cards };
  }

  it('erase no field', async () => {
    const { ada, cards } = await start();
    const editor = cards.edit((await cards.get('r')) as Row<Card>, 'title');
    editor.set('ab');
    void cards.update('r', { done: true });
    for (let n = 0; n < 10; n += 1) void cards.update('r', ({ likes }) => ({ likes: likes + 1 }));
    editor.set('abc');
    expect(await card(ada)).toEqual({ title: 'abc', done: true, likes: 10 });
  });

  it('do not bring a deleted row back', async () => {
    const { ada, cards } = await start();
    await Promise.all([
      cards.update('r', { done: true }),
      cards.update('r', ({ title }) => ({ notes: title })),
      cards.delete('r'),
    ]);
    expect([await card(ada), await cards.conflicts()]).toEqual([undefined, []]);
  });

  it('store their arguments as they were at the call', async () => {
    const { ada, cards } = await start();
    const list = [1];
    void cards.update('r', ({ likes }) => ({ likes }));
    void cards.update('r', { any: list, style: assign({ list }) });
    list.push(2);
    expect(await card(ada)).toMatchObject({ any: [1], style: { list: [1] } });
  });

  it('fail alone', async () => {
    const { ada, cards } = await start();
    const calls = [
      cards.update('missing', { done: true }),
      cards.update('r', { done: true }),
      cards.update('r', { title: increment(1) as never }),
    ];
    const codes = await Promise.all(calls.map((call) => call.catch(({ code }) => code)));
    expect([codes, await card(ada)]).toEqual([
      ['NoSuchRow', undefined, 'NotACounter'],
      { title: 'a', likes: 0, done: true },
    ]);
  });

  it('are one call of the engine', async () => {
    const { ada, cards } = await start();
    await cards.get('r');
    const calls = vi.spyOn(engineOf(ada.store), 'call');
    await Promise.all(Array.from({ length: 20 }, (_, n) => cards.update('r', { title: `${n}`, likes: increment(1) })));
    expect(calls.mock.calls.map(([{ call }]) => call)).toEqual(['write']);
    expect(await card(ada)).toEqual({ title: '19', likes: 20 });
  });
});

it('never replaces a stored row by an insert, also while the store is loading', async () => {
  const options = { storage: lastingStorage() };
  const first = await member(options, 'settings');
  await first.collection('settings').insertMany([{ id: 'main', theme: 'dark', name: 'Ada' }]);
  await first.close();
  const settings = (await member(options, 'settings')).collection('settings');
  const view = settings.row('main');
  settings.insert({ id: 'main', theme: 'light' }, { ifMissing: true });
  expect(fieldsOf(await settings.get('main'))).toEqual({ theme: 'dark', name: 'Ada' });
  expect(fieldsOf(await view.ready)).toEqual({ theme: 'dark', name: 'Ada' });
});

it('counts from the value of the field, and sets a counter like any field', async () => {
  const { ada } = await two({ likes: 10 });
  await ada.cards.update('r', { likes: increment(-1) });
  expect(await card(ada)).toEqual({ likes: 9 });
  await ada.cards.update('r', { likes: 50 });
  expect(await card(ada)).toEqual({ likes: 50 });
});

it('keeps rows and plain keys apart', async () => {
  const { ada } = await two();
  await ada.store.set('cards/r/title', Uint8Array.of(1));
  expect([await card(ada), await collect(ada.store.keys()), ada.store.size]).toEqual([
    { title: 'milk' },
    ['cards/r/title'],
    1,
  ]);
  await expect(ada.store.set('\0cards\0r', 1)).rejects.toThrow(/U\+0000/);
  await ada.store.clear({ everywhere: true });
  expect(await ada.cards.count()).toBe(0);
});

it('stores any name of a field, an empty row, and a copy of a row', async () => {
  const { cards } = await person();
  const odd = JSON.parse('{ "__proto__": 1, "constructor": 2, "a/b": 3, "é🙂": 4 }');
  cards.insert({ id: 'a/b' });
  await cards.update('a/b', odd);
  await cards.update('a/b', (row) => ({ ...row, done: true }));
  cards.insert({ ...(await cards.get('a/b')), id: 'copy' });
  const expected = Object.entries({ ...odd, done: true }).sort();
  for (const row of await cards.find()) expect(Object.entries(fieldsOf(row) as object).sort()).toEqual(expected);
});

it('writes rows of several collections and keys in one transaction, or none of them', async () => {
  const { ada } = await two();
  const { store, cards } = ada;
  const lists = store.collection<{ count: number }>('lists');
  const move = (hasFailed: boolean) =>
    store.transaction(async (tx) => {
      tx.set('last', (await tx.collection('cards').get('r'))?.title);
      tx.collection('cards').delete('r');
      void tx.collection('lists').upsert('done', { count: increment(1) });
      if (hasFailed) void tx.collection('cards').update('r', { done: true });
    });
  const state = async () => [await store.get('last'), await cards.count(), (await lists.get('done'))?.count];
  await failure('NoSuchRow', () => move(true));
  await failure('InvalidOptions', () => store.transaction(() => cards.delete('r')));
  expect(await state()).toEqual([undefined, 1, undefined]);
  await move(false);
  expect(await state()).toEqual(['milk', 0, 1]);
});

it('writes many rows with progress, checks them first, and goes on after a missing one', async () => {
  const { cards } = await person();
  const progress: number[] = [];
  const rows = Array.from({ length: 5_000 }, (_, likes) => ({ likes, notes: 'x'.repeat(100) }));
  await failure('ValueNotStorable', () => cards.insertMany([...rows, { any: Symbol() }]));
  const ids = await cards.insertMany(rows, { onProgress: (done) => progress.push(done) });
  expect([progress.length > 1, progress.at(-1), await cards.count()]).toEqual([true, 5_000, 5_000]);
  await failure('NoSuchRow', () => cards.updateMany(['missing', ...ids].map((id) => [id, { likes: increment(1) }])));
  await cards.deleteMany(ids.slice(2));
  await cards.updateMany(ids.slice(0, 2).map((id) => [id, ({ likes }) => ({ likes: likes * 10 })]));
  expect((await cards.find()).map(({ likes }) => likes)).toEqual([10, 20]);
});

it.each<[string, (cards: Awaited<ReturnType<typeof person>>['cards']) => unknown]>([
  ['an empty id', (cards) => cards.insert({ id: '' })],
  ['an id with U+0000', (cards) => cards.get('a\0')],
  ['an id that is a number', (cards) => cards.delete(1 as never)],
  ['an unknown option', (cards) => cards.insert({}, { key: 'a' } as never)],
  ['another id as a field', (cards) => cards.update('r', { id: 'mine' } as never)],
  ['a reserved field', (cards) => cards.insert({ updatedAt: 1 } as never)],
  ['fields that are no object', (cards) => cards.update('r', [1] as never)],
  ['a fraction as an increment', (cards) => cards.update('r', { likes: increment(0.5) })],
  ['an object as an element', (cards) => cards.update('r', { tags: add({} as never) })],
])('refuses %s', async (_, call) => {
  const { ada } = await two();
  await failure('InvalidOptions', () => call(ada.cards));
  expect(await ada.cards.find()).toMatchObject([{ title: 'milk' }]);
});

it.each(['chosen', 'default'])('an upsert of the %s value wins over a later seed', async (title) => {
  const { ada, ben, sync } = await two({}, { defaults: { title: 'default' } });
  await ada.cards.upsert('settings', { title });
  await skipTime();
  await ben.cards.insertMany([{ id: 'settings', title: 'seed', done: true }], { ifMissing: true });
  await sync();
  const row = await ben.cards.get('settings');
  expect([row?.title, row?.done, row?.conflicts]).toEqual([title, true, {}]);
});
