/** The needs of a list: the engine tests its conditions, and counts, groups and skips its rows. */
import { readFileSync } from 'node:fs';
import { add, type Collection, defineCollection, type GossipStore, type Query, typed } from '@gossipstore/core';
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { engineOf } from './cards.js';
import { failure, lastingStorage, meet, member, open, withRows } from './store.js';

type Issue = { title: string; state: string; rank: number; labels: Set<string>; due?: Date };

const ROWS = 600;
const STATES = ['open', 'started', 'done'];
const ISSUES = Array.from({ length: ROWS }, (_, n) => ({
  id: `i${String(n).padStart(3, '0')}`,
  title: `${['Zebra', 'apple', 'Äther'][n % 3]} ${(n * 7) % ROWS}`,
  state: STATES[n % 3] as string,
  rank: (n * 37) % ROWS,
  labels: new Set([`l${n % 4}`, `m${n % 5}`]),
}));
type Stored = (typeof ISSUES)[number];

const idsOf = (rows: readonly { readonly id: string }[]) => rows.map(({ id }) => id);
const byRank = (a: Stored, b: Stored) => a.rank - b.rank;

async function tracker(options?: Parameters<typeof member>[0]) {
  const store = await member(options);
  const issues = store.collection<Issue>('rows');
  await issues.insertMany(ISSUES);
  return { store, issues };
}

/**
 * Returns the queries of the rows that reach the engine during a call, and the rows that they
 * return.
 */
async function crossing(store: Pick<GossipStore, 'me'>, call: () => Promise<unknown>) {
  const engine = engineOf(store);
  const original = engine.call.bind(engine);
  const crossed = { rows: 0, queries: 0 };
  const spy = vi.spyOn(engine, 'call').mockImplementation(async (request) => {
    const reply = await original(request);
    if (request.call !== 'query' || request.collection !== 'rows') return reply;
    crossed.queries += 1;
    crossed.rows += (reply as { rows: unknown[] }).rows.length;
    return reply;
  });
  await call().finally(() => spy.mockRestore());
  return crossed;
}

it('selects the values that the command line does', async () => {
  const revive = (_: string, value: { $tag?: number; value: never }) =>
    value?.$tag === 1 ? new Date(value.value * 1_000) : value?.$tag ? new Set(value.value) : value;
  const { values, conditions } = JSON.parse(
    readFileSync(new URL('vectors/conditions.json', import.meta.url), 'utf8'),
    revive,
  );
  const rows = (await open()).collection('rows');
  const accepted = (conditions as [unknown, string | null][]).filter(([, expected]) => expected !== null);
  // These views test the rows in the tab, and `count` in the engine.
  const views = accepted.map(([any]) => rows.view({ where: { any } }));
  await Promise.all(views.map(({ ready }) => ready));
  await rows.insertMany(Object.entries(values).map(([id, any]) => ({ id, any })));
  for (const [at, [any, expected]] of accepted.entries()) {
    const found = [idsOf(views[at]?.current ?? []).join(''), idsOf(await rows.find({ where: { any } })).join('')];
    expect([any, ...found, await rows.count({ where: { any } })]).toEqual([any, expected, expected, expected?.length]);
  }
  for (const [any, expected] of conditions)
    if (expected === null) await failure('InvalidOptions', () => rows.find({ where: { any } }));
});

describe.each<[string, Query<Issue>['where'], (issue: Stored) => boolean]>([
  ['a range', { rank: { gt: 300 } }, ({ rank }) => rank > 300],
  ['a prefix', { title: { startsWith: 'Zebra 5' } }, ({ title }) => title.startsWith('Zebra 5')],
  ['`not`', { state: { not: 'done' } }, ({ state }) => state !== 'done'],
  ['`has`', { labels: { has: { in: ['l1', 'm1'] } } }, ({ labels }) => labels.has('l1') || labels.has('m1')],
  [
    'alternatives',
    [{ state: 'open', rank: { lt: 99 } }, { labels: { has: 'm2' } }],
    (one) => (one.state === 'open' && one.rank < 99) || one.labels.has('m2'),
  ],
  ['no alternative', [], () => false],
])('%s', (_, where, test) => {
  it('brings only the rows of a page into JavaScript, and none for a count or groups', async () => {
    const { store, issues } = await tracker();
    const expected = ISSUES.filter(test).sort(byRank);
    // The later rounds use an index.
    for (const offset of [0, 10, 0, 20]) {
      const query = { where, orderBy: 'rank', offset, limit: 50 } as const;
      const page = idsOf(expected.slice(offset, offset + 50));
      const found = await crossing(store, async () => expect(idsOf(await issues.find(query))).toEqual(page));
      const shown = await crossing(store, async () => expect(idsOf(await issues.view(query).ready)).toEqual(page));
      expect(Math.max(found.rows, shown.rows)).toBeLessThan(100);
    }
    const counted = await crossing(store, async () => {
      expect(await issues.count({ where })).toBe(expected.length);
      const counts = STATES.map((state) => [state, expected.filter((one) => one.state === state).length]);
      const groups = counts.filter(([, count]) => count !== 0);
      expect([...(await issues.groups('state', { where }).ready)]).toEqual(groups.sort());
    });
    expect(counted.rows).toBe(0);
  });

  it('is answered while the store loads', async () => {
    const storage = lastingStorage();
    const { store } = await tracker({ storage });
    await store.close();
    const issues = (await member({ storage }, store.name)).collection<Issue>('rows');
    const [found, count] = await Promise.all([
      issues.find({ where, orderBy: '-rank', limit: 5 }),
      issues.count({ where }),
    ]);
    const expected = ISSUES.filter(test).sort(byRank).reverse();
    expect([idsOf(found), count]).toEqual([idsOf(expected.slice(0, 5)), expected.length]);
  });
});

it('sorts by a locale without bringing all rows into JavaScript', async () => {
  const { store, issues } = await tracker();
  const expected = idsOf(ISSUES.toSorted((a, b) => a.title.localeCompare(b.title, 'de')));
  const query = { orderBy: 'title', locale: 'de', limit: 20 } as const;
  const view = issues.view(query);
  await view.ready;
  const { rows } = await crossing(store, async () => {
    expect(idsOf(await issues.find({ ...query, offset: 300 }))).toEqual(expected.slice(300, 320));
    await view.loadMore(30);
  });
  expect([idsOf(view.current), rows < 100]).toEqual([expected.slice(0, 50), true]);
  await issues.deleteMany(expected.slice(0, 60));
  await view.loadMore(Number.POSITIVE_INFINITY);
  expect(idsOf(view.current)).toEqual(expected.slice(60));
});

it('pages by a locale through more rows than are sorted at once', async () => {
  const rows = (await open()).collection<{ name: string }>('rows');
  const all = Array.from({ length: 5_000 }, (_, n) => ({ id: `r${n}`, name: `${'aÄb'[n % 3]}${(n * 7_919) % 5_000}` }));
  await rows.insertMany(all);
  const { compare } = new Intl.Collator('de');
  const expected = idsOf(all.toSorted((a, b) => compare(b.name, a.name)));
  const query = { orderBy: '-name', locale: 'de', limit: 20 } as const;
  expect(idsOf(await rows.find({ ...query, offset: 4_000 }))).toEqual(expected.slice(4_000, 4_020));
  const view = rows.view(query);
  await view.ready;
  await view.loadMore(3_000);
  expect(idsOf(view.current)).toEqual(expected.slice(0, 3_020));
});

it('scans the disk for values that do not fit the cache, beside changed and long ones', async () => {
  const storage = lastingStorage();
  const all = Array.from({ length: 2_000 }, (_, n) => ({
    id: `r${n}`,
    rank: (n * 37) % 2_000,
    note: 'x'.repeat(n % 97 ? 200 : 5_000),
  }));
  const first = await member({ storage });
  await first.collection('rows').insertMany(all);
  await first.close();
  const rows = (await member({ storage, cache: { maxMemoryBytes: 50_000 } }, first.name)).collection('rows');
  // The later rounds build an index.
  for (const changed of all.slice(0, 5)) {
    changed.rank += 3_000;
    await rows.update(changed.id, { rank: changed.rank });
    const sorted = all.toSorted((a, b) => b.rank - a.rank);
    expect(idsOf(await rows.find({ orderBy: '-rank', limit: 30 }))).toEqual(idsOf(sorted.slice(0, 30)));
    const where = { note: { startsWith: 'x'.repeat(201) }, rank: { gt: changed.rank - 3_000 } };
    const long = idsOf(all.filter(({ note, rank }) => note.length > 200 && rank > where.rank.gt)).sort();
    expect([idsOf(await rows.find({ where })), await rows.count({ where })]).toEqual([long, long.length]);
  }
});

it('counts each member of a set, and follows the changes of all members', async () => {
  const [ada, ben] = [await member(), await member()];
  const issues = ada.collection<Partial<Issue>>('rows');
  const labels = issues.groups('labels', { where: { state: 'open' } });
  const shown: unknown[] = [];
  await labels.ready;
  labels.subscribe((groups) => shown.push(Object.fromEntries(groups)));
  await issues.insert({ id: 'a', state: 'open', labels: new Set(['ui', 'bug']) });
  await issues.insert({ id: 'b', state: 'open' });
  await issues.update('a', { title: 'No other group' });
  await meet(ada, ben);
  await ben.collection('rows').update('b', { labels: add('ui') });
  await ben.collection('rows').update('a', { state: 'done' });
  await meet(ada, ben);
  await expect.poll(() => shown).toEqual([{}, { bug: 1, ui: 1 }, { null: 1, bug: 1, ui: 1 }, { ui: 1 }]);
});

it('makes one group of equal dates, and one of an item that an array repeats', async () => {
  const rows = (await open()).collection('rows');
  await rows.insertMany([{ any: new Date(5) }, { any: new Date(5) }, { any: [0, 0, -0] }, { any: null }, {}]);
  expect([...(await rows.groups('any').ready)]).toEqual([
    [null, 2],
    [0, 1],
    [new Date(5), 2],
  ]);
});

it('keeps a view at its offset while rows before it come and go', async () => {
  const { issues } = await tracker();
  const view = issues.view({ orderBy: 'rank', offset: 500, limit: 2, count: true });
  const ranks = () => [view.current.map(({ rank }) => rank), view.total, view.hasMore];
  await view.ready;
  expect(ranks()).toEqual([[500, 501], ROWS, true]);
  await issues.insert({ ...(ISSUES[0] as Stored), id: 'first', rank: -1 });
  expect(ranks()).toEqual([[499, 500], ROWS + 1, true]);
  await issues.deleteMany(idsOf(ISSUES.slice(0, 150)));
  expect(ranks()).toEqual([[], ROWS - 149, false]);
  const inserted = issues.insert({ ...(ISSUES[0] as Stored), id: 'last', rank: 9_999 });
  expect(view.current).toEqual([]);
  await inserted;
});

it('skips by an offset only the rows that fit the schema', async () => {
  const store = await member();
  await store.collection('rows').insertMany([
    { id: 'a', n: 'no number' },
    { id: 'b', n: 1 },
    { id: 'c', n: 2 },
  ]);
  const { rows } = await withRows(store, defineCollection(z.object({ n: z.number() })));
  expect([idsOf(await rows.find({ offset: 1 })), await rows.count({ offset: 1 })]).toEqual([['c'], 1]);
});

it.each([-1, 1.5, '1', Number.POSITIVE_INFINITY])('refuses the offset %o', async (offset) => {
  const rows = (await open()).collection('rows');
  await failure('InvalidOptions', () => rows.find({ offset: offset as never }));
});

it('brings only the rows that an upgrade converts into JavaScript', async () => {
  const store = await member();
  await store.collection('rows').insertMany(['Ada', 'Ben', null].map((owner, n) => ({ id: `old${n}`, owner })));
  const upgrade = { owners: { owner: (owner: string | null) => new Set([owner ?? 'nobody']) } };
  const { rows } = await withRows(store, defineCollection(typed<{ owners: Set<string> }>(), { upgrade }));
  await rows.insertMany(ISSUES.map(({ id }, n) => ({ id, owners: new Set([n < 2 ? 'Ada' : 'Cy']) })));
  const groups = rows.groups('owners');
  const where = { owners: { has: 'Ada' } };
  const crossed = await crossing(store, async () => {
    expect([idsOf(await rows.find({ where })), await rows.count({ where })]).toEqual([['i000', 'i001', 'old0'], 3]);
    expect(Object.fromEntries(await groups.ready)).toEqual({ Ada: 3, Ben: 1, Cy: ROWS - 2, nobody: 1 });
  });
  expect(crossed.rows).toBeLessThan(20);
  await rows.update('old1', { owners: add('Ada') });
  expect(Object.fromEntries(groups.current)).toEqual({ Ada: 4, Ben: 1, Cy: ROWS - 2, nobody: 1 });
});

it('counts again only the views that a changed row may concern', async () => {
  const { store, issues } = await tracker();
  const views = STATES.map((state) => issues.view({ where: { state }, limit: 1, count: true }));
  await Promise.all(views.map(({ ready }) => ready));
  expect((await crossing(store, () => issues.update('i300', { rank: 1 }))).queries).toBe(1);
  await issues.update('i300', { state: 'done' });
  await issues.delete('i301');
  expect(views.map(({ total }) => total)).toEqual([199, 199, 201]);
});

it('reads the rows of updates by a function together, and lists conflicts without reading rows', async () => {
  const { store, issues } = await tracker();
  const raise = ({ rank }: { rank: number }) => ({ rank: rank + 1 });
  expect((await crossing(store, () => issues.updateMany(ISSUES.map(({ id }) => [id, raise])))).queries).toBe(3);
  expect((await issues.get('i001'))?.rank).toBe(38);
  expect((await crossing(store, () => issues.conflicts())).rows).toBe(0);
});

it('fails only the operator that is refused, among others on the same set', async () => {
  const rows = (await open()).collection('rows') as Collection;
  await rows.insert({ id: 'r' });
  const results = await Promise.allSettled(
    ['a', 'x'.repeat(2_000), 'b'].map((tag) => rows.update('r', { tags: add(tag) })),
  );
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect((await rows.get('r'))?.tags).toEqual(new Set('ab'));
});
