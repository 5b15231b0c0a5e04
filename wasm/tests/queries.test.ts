/** Queries and views of rows: their order, their ranges, and their contents and reports. */
import { readFileSync } from 'node:fs';
import { defineCollection, increment, type Query, typed } from '@gossipstore/core';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Environment } from '../ts/basics/platform/environment.js';
import { decodeValue } from '../ts/data/codec/codec.js';
import { sortKey } from '../ts/queries/sort-key.js';
import { type Card, engineOf, person, two } from './cards.js';
import { fromHex } from './codec.js';
import { errorsOf, failure, lastingStorage, meet, member, open, withRows } from './store.js';

const ids = (rows: readonly { readonly id: string }[]) => rows.map(({ id }) => id).join('');

/** Returns cards with the ids `a`, `b`, … and these values. */
const lettered = (values: readonly unknown[]) => values.map((any, i) => ({ id: String.fromCharCode(97 + i), any }));

it('has the sort keys of the engine', () => {
  const vectors = JSON.parse(readFileSync(new URL('../../core/tests/vectors/sort-keys.json', import.meta.url), 'utf8'));
  const keyOf = (value: string) => Buffer.from(sortKey(decodeValue(fromHex(value))), 'latin1').toString('hex');
  expect(Object.keys(vectors).map(keyOf)).toEqual(Object.values(vectors));
});

it('sorts all values in one order, in a view that places them and in the engine, with ties by id', async () => {
  const { cards } = await person();
  const dates = [new Date(1), new Date(1), new Date(Number.NaN)];
  const values = [undefined, null, undefined, false, true, -1, 0, -0, 2.5, Number.NaN, -(2n ** 70n), 1n, ...dates];
  const rows = lettered([...values, '', 'Z', 'a', '\uffff', '🙂', [1], { valueOf: 0, toString: 0 }]);
  const view = cards.view({ orderBy: 'any' });
  await view.ready;
  for (const { id, any } of rows.toReversed()) cards.insert({ id, any });
  expect([ids(view.current), ids(await cards.find({ orderBy: 'any' }))]).toEqual([ids(rows), ids(rows)]);
  expect(ids(await cards.find({ orderBy: '-any' }))).toEqual(ids(rows.toReversed()));
});

it.each<[Query<Card>['where'], string]>([
  [{ any: 5n }, 'a'],
  [{ any: 5 }, 'b'],
  [{ any: new Set(['x']) }, 'c'],
  [{ any: { aa: 1, b: 2 } }, 'e'],
  [{ any: new Date(7) }, 'f'],
  [{ any: null }, 'gh'],
  [{ any: null, done: false }, 'gh'],
  [{ done: true }, ''],
  [{ any: { has: 'y' } }, 'd'],
  [{ any: { has: { in: ['x', 'y'] } } }, 'cd'],
  [{ any: { has: { gt: 'x' } } }, 'd'],
  [{ updatedAt: { lt: new Date('2020-01-01') } }, ''],
  [{ updatedAt: { gt: new Date('2020-01-01'), lt: Number.POSITIVE_INFINITY } }, 'abcdefgh'],
  [{ id: { startsWith: 'c' } }, 'c'],
  [{ id: { gt: 'b', lte: 'd' } }, 'cd'],
  [{ any: { in: [null, 5, 5, new Date(7)] } }, 'bfgh'],
  [{ any: { in: new Set([5n, 5]), gt: 4n }, done: { in: [true, false] } }, 'a'],
  [{ any: { in: [] } }, ''],
  [{ id: { in: ['h', 'a', 'none'] }, any: null }, 'h'],
  [{ any: { not: null } }, 'abcdef'],
  [{ any: { not: { in: [5, null] } }, id: { not: 'a' } }, 'cdef'],
  [{ any: { not: { has: 'x' } }, done: { not: true } }, 'abdefgh'],
])('selects by %o', async (where, expected) => {
  const { cards } = await person({ defaults: { done: false } });
  const view = cards.view({ where });
  await view.ready;
  await cards.insertMany(
    lettered([5n, 5, new Set(['x']), new Set(['y']), { b: 2, aa: 1 }, new Date(7), null, undefined]),
  );
  expect([ids(view.current), ids(await cards.find({ where })), await cards.count({ where })]).toEqual([
    expected,
    expected,
    expected.length,
  ]);
});

it.each<[condition: object, expected: string]>([
  [{ lt: 3 }, 'ef'],
  [{ gt: 2 }, 'gh'],
  [{ lte: Number.POSITIVE_INFINITY }, 'efgh'],
  [{ lt: new Date(5) }, 'l'],
  [{ gte: new Date(0) }, 'lm'],
  [{ gte: false }, 'cd'],
  [{ lt: true }, 'c'],
  [{ lt: 2n }, 'jk'],
  [{ gt: -5n }, 'jk'],
  [{ lte: 'a' }, 'op'],
  [{ gt: '' }, 'p'],
  [{ gt: null, lt: 3 }, 'ef'],
  [{ gte: null, lt: 3 }, 'abef'],
  [{ gte: null, lt: 3, in: [null, 2, 3] }, 'abf'],
  [{ gt: null }, 'cdefghijklmnopq'],
  [{ gt: 3, lt: 2 }, ''],
  [{ not: { lt: 3 } }, 'abcdghijklmnopq'],
])('selects only values of its type by the range %o, with and without an index', async (any, expected) => {
  const { cards } = await person();
  const queries = (['id', 'any', '-any'] as const).map((orderBy) => ({ where: { any }, orderBy }));
  const placing = queries.map((query) => cards.view(query));
  await Promise.all(placing.map(({ ready }) => ready));
  const numbers = [Number.NEGATIVE_INFINITY, 2, 3, Number.POSITIVE_INFINITY, Number.NaN];
  const dates = [new Date(1), new Date(9), new Date(Number.NaN)];
  await cards.insertMany(lettered([undefined, null, false, true, ...numbers, -1n, 1n, ...dates, '', 'a', [1]]));
  for (const [i, query] of queries.entries()) {
    const sorted = query.orderBy === '-any' ? [...expected].reverse().join('') : expected;
    const loading = cards.view({ ...query, limit: 1, count: true });
    await loading.ready;
    expect([ids(await cards.find(query)), ids(placing[i]?.current ?? [])]).toEqual([sorted, sorted]);
    expect([await cards.count(query), loading.total]).toEqual([expected.length, expected.length]);
  }
});

it.each<[where: object, remedy: string]>([
  [{ likes: {} }, 'leave the field out'],
  [{ likes: { not: {} } }, 'leave the field out'],
  [{ any: { has: {} } }, 'leave the field out'],
  [{ any: { gt: null, lt: new Date('') } }, 'invalid date'],
  [{ any: { gte: new Date('') } }, 'invalid date'],
  [{ any: { not: new Date('') } }, 'invalid date'],
  [{ likes: { lt: Number.NaN } }, 'other than NaN'],
  [{ likes: { lt: null } }, 'leave that out'],
  [{ likes: { lte: null } }, 'leave that out'],
  [{ likes: { gt: [1] } }, 'pass a number'],
  [{ likes: { gte: 1, lt: '5' } }, 'two types'],
  [{ any: { startsWith: 'a', lt: 5 } }, 'two types'],
  [{ any: { has: ['x'] } }, '{ has: { in: [a, b] } }'],
  [{ id: { has: 'x' } }, 'no set or array'],
  [{ id: { gt: null } }, 'a text'],
  [{ updatedAt: { lt: '2020-01-01' } }, 'milliseconds'],
  [{ updatedBy: { not: { id: 'ada' } } }, 'store.me'],
  [{ OR: [{ likes: 1 }, { likes: 2 }] }, 'filter'],
  [{ NOT: { likes: 1 } }, 'filter'],
  [{ 'address.city': 'Bonn' }, 'filter'],
  [{ tags: 'x' }, '{ has: … }'],
  [{ tags: { in: ['x'] } }, '{ has: … }'],
  [{ tags: { not: 'x' } }, '{ has: … }'],
])('refuses %o, and names the remedy', async (where, remedy) => {
  const { cards } = await person({ defaults: { tags: new Set() } });
  for (const method of ['view', 'find', 'count'] as const)
    expect((await failure('InvalidOptions', () => cards[method]({ where }))).message).toContain(remedy);
});

it('selects the values that look like mistakes by the remedies', async () => {
  const rows = defineCollection(typed<{ any: unknown; or: number; city: string }>(), { storedAs: { city: 'a.city' } });
  const { rows: odd } = await withRows(await member(), rows);
  await odd.insertMany(lettered([{}, [['x']], Number.NaN]).map((row, or) => ({ ...row, or, city: row.id })));
  const wheres = [
    { any: { in: [{}] } },
    { any: { has: { in: [['x']] } } },
    { any: Number.NaN },
    { or: 1 },
    { city: 'c' },
  ];
  expect((await Promise.all(wheres.map((where) => odd.find({ where })))).map(ids)).toEqual([...'abcbc']);
});

it.each([
  ['sv', 'cbda'],
  ['de', 'cabd'],
  [undefined, 'bdca'],
])('sorts names for the locale %s', async (locale, expected) => {
  const { cards } = await person();
  await cards.insertMany(lettered(['Ärna', 'Ben', 'ada', 'Zoe']));
  const query = { orderBy: 'any', locale, limit: 3 } as const;
  const page = await cards.view(query).ready;
  expect(ids([...page, ...(await cards.find({ ...query, after: page.at(-1) }))])).toBe(expected);
});

it('pages through a range, also after a row that has been deleted', async () => {
  const { cards } = await person();
  await cards.insertMany(lettered([1, 2, 2, 2, 3, 4]));
  const query = { where: { any: { gt: 1, lt: 4 } }, orderBy: 'any', limit: 2 } as const;
  const page = await cards.find(query);
  await cards.delete('c');
  const next = await cards.find({ ...query, after: page.at(-1) });
  const back = await cards.find({ ...query, after: next.at(-1), orderBy: '-any', filter: ({ id }) => id !== 'd' });
  expect([page, next, back].map(ids)).toEqual(['bc', 'de', 'b']);
});

it.each([
  { where: () => true },
  { where: { likes: undefined } },
  { where: { likes: { $gt: 2 } } },
  { where: { title: { startsWith: 2 } } },
  { where: { likes: { gt: 2, ne: 3 } }, orderBy: 'likes' },
  { where: { notes: 'x'.repeat(2_000) } },
  { orderBy: [1] },
  { order: 'likes' },
  { limit: -1 },
  { limit: Number.NaN },
  { locale: 'no language' },
  { after: 'r' },
  { after: { id: 'r' }, orderBy: 'any' },
  { after: { id: 'r', any: new Date(0).toJSON() }, orderBy: 'any' },
  { filter: {} },
  { filter: async () => false },
  { where: { likes: { in: 1 } } },
  { where: { likes: { in: [undefined] } } },
  { where: { likes: { not: { $gt: 1 } } } },
  { where: { $or: [{ likes: 1 }] } },
])('refuses the query %#', async (query) => {
  const { cards } = await person();
  for (const method of ['view', 'find', 'count'] as const)
    await failure('InvalidOptions', () => cards[method](query as never));
});

describe('a view', () => {
  it('shows own writes when the call returns, and the same objects until they change', async () => {
    const { cards } = await person({ defaults: { done: false } });
    const [open, done] = [
      cards.view({ where: { done: false }, orderBy: 'title' }),
      cards.view({ where: { done: true } }),
    ];
    await Promise.all([open.ready, done.ready]);
    for (const title of 'bac') cards.insert({ id: title, title });
    const before = open.current;
    const changed = cards.update('b', { title: 'd', likes: increment(1) });
    const after = open.current;
    expect([ids(before), ids(after), after[2]?.likes]).toEqual(['abc', 'acb', 1]);
    expect(after[0]).toBe(before[0]);
    await changed;
    expect(open.current[0]).toBe(before[0]);
    const calls = [cards.update('a', { done: true }), cards.delete('c')];
    expect([ids(open.current), ids(done.current), open.current[0]?.likes]).toEqual(['b', 'a', 1]);
    expect(() => Object.assign(done.current[0] as object, { done: false })).toThrow(TypeError);
    await Promise.all(calls);
  });

  it('tells subscribers what has changed, and nothing about rows beyond its limit', async () => {
    const { cards } = await person();
    await cards.insertMany(Array.from({ length: 100 }, (_, likes) => ({ id: `${likes},`, likes })));
    const view = cards.view({ orderBy: 'likes', limit: 2, count: true });
    await view.ready;
    const calls: unknown[] = [];
    view.subscribe((_, { changed, removed }) => calls.push([ids(changed), removed.join(''), view.total]));
    for (const id of ['3,', '50,', '1,']) await cards.update(id, { title: 'changed' });
    await cards.update('50,', { likes: -1 });
    expect(calls).toEqual([
      ['0,1,', '', 100],
      ['1,', '', 100],
      ['50,', '1,', 100],
    ]);
    await cards.deleteMany(Array.from({ length: 98 }, (_, n) => `${n},`));
    expect([ids(view.current), view.hasMore, view.total]).toEqual(['98,99,', false, 2]);
  });

  it('decodes little more than its result', async () => {
    const seen = new Set<string>();
    const { cards } = await person();
    await cards.insertMany(Array.from({ length: 3_000 }, (_, likes) => ({ likes })));
    const view = cards.view({ orderBy: '-likes', limit: 10, filter: ({ id }) => seen.add(id) });
    expect([(await view.ready)[0]?.likes, view.hasMore, seen.size]).toEqual([2_999, true, 10 + 16]);
  });

  it.each([{ any: { in: [1, 5, 7] } }, { id: { in: ['17', '2001', '2995'] } }])(
    'reads only the rows of %o',
    async (where) => {
      const seen = new Set<string>();
      const { cards } = await person();
      const all = Array.from({ length: 3_000 }, (_, likes) => ({ id: `${likes}`, likes, any: likes % 10 }));
      await cards.insertMany(all);
      const selected = all.filter((row) => (where.id ? where.id.in.includes(row.id) : where.any.in.includes(row.any)));
      const view = cards.view({ where, orderBy: '-likes', limit: 10, filter: ({ id }) => seen.add(id) });
      expect(ids(await view.ready)).toBe(ids(selected.toReversed().slice(0, 10)));
      expect([seen.size <= 10 + 16, await cards.count({ where })]).toEqual([true, selected.length]);
      expect(ids(await cards.find({ where, orderBy: 'likes' }))).toBe(ids(selected));
    },
  );

  it('grows without losing a row, and passes its growth only to those who share it meanwhile', async () => {
    const { store, cards } = await person();
    await cards.insertMany(Array.from({ length: 2_500 }, (_, likes) => ({ likes })));
    const query = { orderBy: '-likes', limit: 50 } as const;
    const view = cards.view(query);
    let shown = await view.ready;
    const stop = view.subscribe((rows) => {
      expect(shown.every((row, i) => row === rows[i])).toBe(true);
      shown = rows;
    });
    await Promise.all([view.loadMore(50), view.loadMore(1_500)]);
    expect([ids(shown), view.hasMore]).toEqual([ids(await cards.find({ ...query, limit: 1_600 })), true]);
    expect(cards.view(query)).toBe(view);
    stop();
    expect([(await cards.view(query).ready).length, view.current.length]).toEqual([50, 1_600]);
    await failure('InvalidOptions', () => view.loadMore({} as never));
    await view.loadMore(Number.POSITIVE_INFINITY);
    expect([view.current.length, view.hasMore]).toEqual([2_500, false]);

    const closed = cards.view(query);
    await store.close();
    await failure('Closed', () => closed.loadMore(100));
  });

  it('follows rows whose values the cache has evicted', async () => {
    const ada = await person();
    const ben = await member({ storage: lastingStorage(), cache: { maxItems: 10 } });
    const ids = await ada.cards.insertMany(
      Array.from({ length: 500 }, (_, likes) => ({ likes, notes: 'x'.repeat(200) })),
    );
    await meet(ada.store, ben);
    const view = ben.collection<Card>('cards').view({ orderBy: 'likes', limit: 2 });
    await view.ready;
    await ada.cards.update(ids[400] as string, { likes: increment(-500) });
    await meet(ada.store, ben);
    expect(view.current).toMatchObject([{ likes: -100, notes: 'x'.repeat(200) }, { likes: 0 }]);
  });

  it('never goes back when several changes arrive at once', async () => {
    const { ada, ben, sync } = await two({ likes: 0 });
    const cy = await person();
    const shown: unknown[] = [];
    await ben.cards.update('r', { likes: 1 });
    await meet(ben.store, cy.store);
    const view = cy.cards.row('r');
    await view.ready;
    view.subscribe((row) => shown.push(row?.likes));
    await ada.cards.update('r', { done: true });
    await ben.cards.update('r', { likes: 2 });
    await sync();
    await meet(ada.store, cy.store);
    expect(shown).toEqual([1, 2]);
  });

  it('leaves out only the row for which a filter throws', async () => {
    const { store, cards } = await person();
    const errors = errorsOf(store);
    await cards.insertMany(lettered([1, { valueOf: 0, toString: 0 }, 'text']));
    expect(ids(await cards.view({ filter: ({ any }) => `${any}` }).ready)).toBe('ac');
    expect(new Set(errors.map(({ code }) => code))).toEqual(new Set(['InvalidOptions']));
  });

  it.each([
    ['an unknown tag', 'd9ffff00'],
    ['invalid UTF-8', '62c328'],
    ['100,000 levels of arrays', `${'81'.repeat(100_000)}00`],
    ['a map with a repeated key', 'a2616100616101'],
    ['a date that is a text', 'c16161'],
    ['a set that is a number', 'd9010201'],
  ])('shows the other rows beside one with %s', async (_, value) => {
    const { store, cards } = await person();
    const errors = errorsOf(store);
    const views = [cards.view(), cards.view({ orderBy: 'any', limit: 2 })];
    await Promise.all(views.map(({ ready }) => ready));
    await cards.insertMany(lettered([new Float64Array(1), new Map()]));
    // As a member with another program could write it.
    const operations = [{ insert: ['cards', 'hostile', fromHex(`a163616e79${value}`), undefined, false, []] }] as never;
    await engineOf(store).call({ call: 'write', operations, isAtomic: true, isUndoable: false, time: 0 });
    const found = [await cards.find(), await cards.find({ orderBy: 'any', limit: 2 })];
    for (const rows of [...found, ...views.map(({ current }) => current)]) expect(ids(rows)).toBe('ab');
    expect(errors).toMatchObject([{ code: 'InvalidRow', message: expect.stringContaining('hostile') }]);
    await cards.update('hostile', { any: 'mended' });
    expect(ids(await cards.find())).toBe('abhostile');
  });

  it('of plain keys has a limit, too', async () => {
    const { store } = await person();
    await store.setMany(Array.from({ length: 100 }, (_, n) => [`k${100 + n}`, n]));
    const view = store.view({ prefix: 'k', reverse: true, limit: 2 });
    await view.ready;
    await store.deleteMany(Array.from({ length: 50 }, (_, n) => `k${150 + n}`));
    expect([[...view.current.values()], view.hasMore]).toEqual([[49, 48], true]);
  });
});

it.each([1, 9])('finds the rows that another opening moves backwards between the pages, %i times', async (moves) => {
  const store = await member();
  const other = (await member({}, store.name)).collection('rows');
  const count = 2_500;
  await other.insertMany(Array.from({ length: count }, (_, rank) => ({ id: `r${rank}`, rank })));
  let moved = 0;
  let limit = moves;
  // It is called for each row of a page, so the move comes before the next page.
  const filter = ({ id }: { id: string }) => {
    if (id === 'r0' && moved < limit) void other.update(`r${count - ++moved}`, { rank: -1 });
    return true;
  };
  expect(await store.collection('rows').find({ orderBy: 'rank', filter })).toHaveLength(count);
  limit += moves;
  expect(await store.collection('rows').count({ orderBy: 'rank', filter })).toBe(count);
});

it.each(['C', 'en-US@posix'])('sorts by the default locale if the browser reports %s', async (language) => {
  const spy = vi.spyOn(navigator, 'language', 'get').mockReturnValue(language);
  onTestFinished(() => spy.mockRestore());
  const rows = (await open()).collection<{ name: string }>('names');
  await rows.insertMany([{ name: 'Zebra' }, { name: 'apple' }]);
  expect(await rows.find({ orderBy: 'name', locale: language })).toMatchObject([{ name: 'apple' }, { name: 'Zebra' }]);
});

it('does not multiply long lists of `in` beside an empty one', async () => {
  const rows = (await open()).collection('rows');
  const many = { in: Array.from({ length: 2_000 }, (_, n) => n) };
  expect(await rows.find({ where: { a: { in: [] }, b: many, c: many, d: many }, orderBy: 'a' })).toEqual([]);
});

it('shares the request for unsent rows until a call or an event, and keeps its answer after `close`', async () => {
  const store = await member();
  const rows = store.collection('rows');
  const unsent = rows.unsent();
  expect(unsent.ready).toBe(unsent.ready);
  void rows.insert({ id: 'new' });
  expect(await unsent.ready).toEqual(new Set(['new']));
  await store.close();
  expect(await unsent.ready).toEqual(new Set(['new']));
});

it('follows thousands of views of keys', async () => {
  const store = await member();
  const views = Array.from({ length: 2_000 }, (_, n) => store.view(`key ${n};`));
  await Promise.all(views.map(({ ready }) => ready));
  await store.setMany(views.map((_, n) => [`key ${n};`, n]));
  expect(views.map(({ current }) => current)).toEqual(views.map((_, n) => n));
});

it('sorts a later row of another device after a large batch', async () => {
  const [ada, ben] = [await member(), await member()];
  using clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now());
  const batch = await ada.collection('rows').insertMany(Array.from({ length: 2_000 }, () => ({})));
  clock.mockReturnValue(Date.now() + 1);
  const { id } = await ben.collection('rows').insert({});
  expect([...new Set([id, ...batch])].sort()).toEqual([...batch, id]);
  expect(new Set(batch.map((id) => id.slice(0, 10))).size).toBe(1);
});

it.each([0, 0.999_999])('makes ids that follow the clock, from the random number %d', (random) => {
  let now = 4_000_000_000_000;
  const environment = new Environment(
    () => now,
    () => random,
  );
  const early = Array.from({ length: 40 }, () => environment.newId());
  expect([...new Set(early)].sort()).toEqual(early);
  expect(new Set(early.map((id) => id.slice(0, 10)))).toEqual(new Set(['03MD998G00']));
  // The clock was a year ahead, and is corrected.
  now -= 365 * 86_400_000;
  expect(environment.newId() < (early[0] as string)).toBe(true);
});
