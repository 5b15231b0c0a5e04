/** `search` in queries, over strings and documents. */
import { defineCollection, defineSchema, type OpenOptions, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { describe, expect, it, vi } from 'vitest';
import { Doc } from 'yjs';
import { engineOf, skipTime } from './cards.js';
import { failure, lastingStorage, meet, member, open } from './store.js';

type Note = { title?: string | null; state?: string; rank?: number };

const notes = defineCollection(typed<Note>(), { docs: { body: yjs }, search: ['title', 'body'] });
const schema = defineSchema({ collections: { notes } });

const idsOf = (rows: readonly { readonly id: string }[]) => rows.map(({ id }) => id);

function body(text: string) {
  const doc = new Doc();
  doc.getText().insert(0, text);
  return doc as never;
}

async function notebook(options?: Omit<OpenOptions, 'schema'>, name?: string) {
  const store = await member({ ...options, schema }, name);
  const rows = store.collection('notes');
  const find = async (search: string) => idsOf(await rows.find({ search }));
  const edit = async (id: string, change: (text: ReturnType<Doc['getText']>) => void) => {
    const { doc, close } = await ((await rows.get(id)) as typeof notes.$row).body.open();
    change(doc.getText());
    await close();
  };
  return { store, rows, find, edit };
}

describe.each(['title', 'body'])('in a %s', (field) => {
  const rowWith = (text: string) => ({ id: 'r', [field]: field === 'body' ? body(text) : text });

  it.each([
    ['A Memory Leak', 'memory lea'],
    ['A Memory Leak', '  LEAK\temo '],
    ['Crème brûlée', 'CREME brulee'],
    ['Creme', 'crème'],
    ['Cre\u0300me', 'crème'],
    ['Straße', 'STRASSE'],
    ['Łódź, Ærø', 'lodz aero'],
    ['İstanbul ırmak', 'istanbul IRMAK'],
    ['ΟΔΥΣΣΕΎΣ', 'οδυσσευς'],
    ['明日は東京タワーへ行く', '東京\u3000ﾀﾜｰ'],
    ['한국어를 배운다', '국어'],
    ['مَرْحَبًا', 'مرحبا'],
    ['ﬁle №１', 'file no1'],
    ['hy\u00adphen', 'hyphen'],
    ['It’s 100 % 👍🏽', "it's % 👍"],
    ['anything', ' '],
  ])('%s has %s', async (text, search) => {
    const { rows, find } = await notebook();
    await rows.insert(rowWith(text));
    expect(await find(search)).toEqual(['r']);
  });

  it.each([
    ['A Memory Leak', 'memory leaks'],
    ['がき', 'かき'],
    ['दिन', 'दान'],
    ['abc', '.*'],
  ])('%s lacks %s', async (text, search) => {
    const { rows, find } = await notebook();
    await rows.insert(rowWith(text));
    expect(await find(search)).toEqual([]);
  });
});

it('finds words in different fields, but no word across two, and ignores other values', async () => {
  const { rows, find } = await notebook();
  await rows.insertMany([
    { id: 'a', title: 'Lisbon', body: body('Tram') },
    { id: 'b', title: null, state: 'tram' },
    { id: 'c', title: 'half \ud83d tram' },
  ]);
  expect([await find('tram lis'), await find('bontram'), await find('tram'), await find('null')]).toEqual([
    ['a'],
    [],
    ['a', 'c'],
    [],
  ]);
});

it('works beside conditions, orders, offsets, counts and groups, also with an index', async () => {
  const { rows } = await notebook();
  const all = Array.from({ length: 90 }, (_, rank) => ({ id: `n${rank}`, rank, state: rank % 2 ? 'open' : 'done' }));
  await rows.insertMany(
    all.map((row) => ({ ...row, title: `T${row.rank}`, body: body(row.rank % 3 ? 'tea' : 'soup') })),
  );
  const expected = idsOf(all.filter(({ rank }) => rank % 6 === 3).reverse());
  const query = { search: 'soup', where: { state: 'open' }, orderBy: '-rank' } as const;
  for (const offset of [0, 2, 0, 0, 3])
    expect(idsOf(await rows.find({ ...query, offset, limit: 4 }))).toEqual(expected.slice(offset, offset + 4));
  expect(idsOf(await rows.find({ search: 'soup t8', orderBy: 'title', locale: 'en', limit: 2 }))).toEqual([
    'n81',
    'n84',
  ]);
  const view = rows.view({ ...query, limit: 2, count: true });
  await view.ready;
  await view.loadMore(20);
  expect([idsOf(view.current), view.total, await rows.count(query)]).toEqual([expected, 15, 15]);
  expect(Object.fromEntries(await rows.groups('state', { search: 'soup' }).ready)).toEqual({ done: 15, open: 15 });
});

it('keeps a view up to date with the edits of all members', async () => {
  const [ada, ben] = [await notebook(), await notebook()];
  const view = ada.rows.view({ search: 'tram' });
  const shown: string[][] = [];
  await view.ready;
  view.subscribe((rows) => shown.push(idsOf(rows)));
  await ada.rows.insertMany([{ id: 'a', title: 'Bus' }, { id: 'b' }]);
  await ada.rows.update('a', { title: 'Tram' });
  expect(idsOf(view.current)).toEqual(['a']);
  await meet(ada.store, ben.store);
  await ben.edit('b', (text) => text.insert(0, 'The tram'));
  await meet(ada.store, ben.store);
  await expect.poll(() => idsOf(view.current)).toEqual(['a', 'b']);
  await ada.rows.delete('a');
  await ada.edit('b', (text) => text.delete(5, 1));
  await expect.poll(() => shown.at(-1)).toEqual([]);
  expect(shown.slice(0, 3)).toEqual([[], ['a'], ['a', 'b']]);
});

it('finds the strings of a set or an array', async () => {
  const { rows, find } = await notebook();
  await rows.insertMany([new Set(['Tram', 'Bus']), ['Tram', 5]].map((title, n) => ({ id: `${n}`, title }) as never));
  expect([await find('tram'), await find('bus tram'), await find('bustram')]).toEqual([['0', '1'], ['0'], []]);
});

it('finds a document that had expired, after a concurrent insert has brought it back', async () => {
  const [ada, ben] = [await notebook(), await notebook()];
  await ada.rows.insert({ id: 'a', body: body('walrus') }, { ttl: 10_000 });
  await ben.rows.insert({ id: 'a' });
  await skipTime(20_000);
  await ada.rows.insert({ id: 'b' });
  await expect.poll(() => ada.rows.get('a')).toBeUndefined();
  expect(await ada.find('walrus')).toEqual([]);
  await meet(ada.store, ben.store);
  expect([await (await ada.rows.get('a'))?.body.text(), await ada.find('walrus')]).toEqual(['walrus', ['a']]);
});

it('finds what an open document has just got', async () => {
  const { rows, find } = await notebook();
  await rows.insert({ id: 'a' });
  const { doc } = await ((await rows.get('a')) as typeof notes.$row).body.open();
  doc.getText().insert(0, 'tram');
  expect(await find('tram')).toEqual(['a']);
});

it('shows the progress of the first search, and no result before that has ended', async () => {
  const { rows } = await notebook();
  await rows.insertMany(Array.from({ length: 200 }, () => ({ body: body('tram') })));
  const view = rows.view({ search: 'tram' });
  const steps: [number | undefined, boolean][] = [];
  rows.searchProgress.subscribe((share) => steps.push([share, view.loaded]));
  expect(await view.ready).toHaveLength(200);
  expect(steps.map(([share]) => share)).toEqual([undefined, 0, 0.32, 0.64, 0.96, 1, undefined]);
  expect(steps.some(([, isLoaded]) => isLoaded)).toBe(false);
});

it('reads only the documents that have changed since the last visit', async () => {
  const storage = lastingStorage();
  const [first, ben] = [await notebook({ storage }), await notebook()];
  await first.rows.insertMany(['a', 'b', 'c'].map((id) => ({ id, body: body(`tram ${id}${id}`) })));
  expect(await first.find('tram')).toEqual(['a', 'b', 'c']);
  await meet(first.store, ben.store);
  await first.store.close();
  await ben.edit('b', (text) => text.insert(0, 'bus '));
  const between = await notebook({ storage }, first.store.name);
  await meet(between.store, ben.store);
  await Promise.all([between.store.close(), ben.store.close()]);

  const { store, find } = await notebook({ storage }, first.store.name);
  const calls = engineOf(store) && vi.spyOn(engineOf(store), 'call');
  expect([await find('bus'), await find('aa')]).toEqual([['b'], ['a']]);
  const read = calls?.mock.calls.flatMap(([request]) => (request.call === 'document' ? [request.id] : []));
  expect(read ?? ['b']).toEqual(['b']);
});

it('refuses a wrong declaration or search with the remedy', async () => {
  const define = (options: object) => () => defineCollection(typed<Note>(), options);
  expect(define({ search: 'title' })).toThrow("a list of fields, such as ['title']");
  expect(define({ search: ['id'] })).toThrow('every row has its own');
  expect(define({ search: ['title'], upgrade: { title: { name: String } } })).toThrow('leave it out');
  const { rows } = await notebook();
  for (const search of [null, 5, ['a'], 'x'.repeat(1_001)])
    await failure('InvalidOptions', () => rows.find({ search } as never));
  const undeclared = (await open()).collection('notes');
  await expect(async () => undeclared.count({ search: '' })).rejects.toThrow("search: ['title']");
});
