/** No version of an app gets a row that contradicts its type, and each can find those left out. */
import { add, assign, defineCollection, defineSchema, increment, typed } from '@gossipstore/core';
import { createNetwork } from '@gossipstore/core/testing';
import { expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { fieldsOf } from './cards.js';
import { collect, errorsOf, meet, member, withRows } from './store.js';

const OLD = defineCollection(typed<{ title: string; tag: string }>());
const NEW = defineCollection(typed<{ title: string; tags: Set<string> }>(), {
  defaults: { tags: new Set() },
  upgrade: { tags: { tag: (tag: string) => new Set([tag.toLowerCase()]) } },
});

async function twoVersions<A extends { $row: unknown }, B extends { $row: unknown }>(first: A, second: B) {
  const network = createNetwork({ seed: 1 });
  onTestFinished(() => network.close());
  const ada = await network.add('Ada', { schema: defineSchema({ collections: { rows: first } }) });
  const ben = await network.add('Ben', { schema: defineSchema({ collections: { rows: second } }) });
  await network.settle();
  return { network, ada, ben, adas: ada.collection('rows'), bens: ben.collection('rows') };
}

it.each(['insert', 'insert without the field', 'upsert', 'upsert without the field'])(
  'the old version leaves out and lists a row of the new one: %s',
  async (call) => {
    const { network, ben, adas, bens } = await twoVersions(NEW, OLD);
    const fields = { title: 'Salad', ...(!call.includes('without') && { tags: new Set(['food']) }) };
    await (call.startsWith('insert') ? adas.insert({ id: 'b', ...fields }) : adas.upsert('b', fields));
    await network.settle();
    expect([await bens.get('b'), await bens.find(), await bens.view().ready, await bens.count()]).toEqual([
      undefined,
      [],
      [],
      0,
    ]);
    expect(ben.status.outdated).toBe(true);
    expect(await bens.conflicts()).toMatchObject([{ id: 'b', deleted: false, invalid: { values: fields } }]);
    await bens.update('b', { tag: 'repaired' });
    expect(await bens.get('b')).toMatchObject({ title: 'Salad', tag: 'repaired' });
  },
);

it('an old version with a default shows the row', async () => {
  const withDefault = defineCollection(typed<{ title: string; tag: string }>(), { defaults: { tag: '' } });
  const { network, adas, bens } = await twoVersions(NEW, withDefault);
  await adas.insert({ id: 'b', title: 'Salad' });
  await network.settle();
  expect(fieldsOf(await bens.get('b'))).toEqual({ title: 'Salad', tag: '' });
});

it('an old version learns of a row that its view does not select', async () => {
  const { network, ben, adas, bens } = await twoVersions(NEW, OLD);
  bens.view({ where: { tag: 'food' } }).subscribe(() => {});
  await adas.insert({ title: 'Salad', tags: new Set(['food']) });
  await network.settle();
  expect(ben.status.outdated).toBe(true);
});

const tags = new Set(['food']);
const withNewRows = (store: Parameters<typeof withRows>[0]) => withRows(store, NEW);
type NewRows = Awaited<ReturnType<typeof withNewRows>>;

it.each<[string, (app: NewRows) => Promise<unknown>]>([
  ['an update', ({ rows }) => rows.update('a', { tags })],
  ['an operator', ({ rows }) => rows.update('a', { tags: add('x') })],
  ['an insert', ({ rows }) => rows.insert({ title: 'Salad' })],
  ['an upsert', ({ rows }) => rows.upsert('b', { title: 'Salad' })],
  ['a batch', ({ rows }) => rows.insertMany([{ title: 'Salad' }])],
  ['a transaction', ({ store }) => store.transaction((tx) => void tx.collection('rows').insert({ title: 'Salad' }))],
  ['an insert before `close`', ({ store, rows }) => Promise.all([rows.insert({ title: 'Salad' }), store.close()])],
  [
    'an insert after an undone one',
    async ({ store, rows }) => {
      await rows.insert({ title: 'Stew' });
      await store.undo();
      await rows.insert({ title: 'Salad' });
    },
  ],
])('an old script that reads nothing is outdated after %s of the new version', async (_, write) => {
  const ada = await member();
  await ada.collection('rows').insert({ id: 'a', title: 'Soup', tag: 'soup' });
  const script = await member({ schema: defineSchema({ collections: { rows: OLD } }) });
  const other = await member({ schema: defineSchema({ collections: { other: OLD } }) });
  const app = await withNewRows(ada);
  await app.rows.find();
  await meet(ada, script);
  expect(script.status.outdated).toBe(false);
  await write(app);
  for (const store of [script, other]) await meet(ada, store);
  expect([script, other, app.store].map(({ status }) => status.outdated)).toEqual([true, false, false]);
});

it('an old version counts no row that it leaves out, also as its first call', async () => {
  const ada = await member();
  await (await withRows(ada, NEW)).rows.insert({ title: 'Salad' });
  const { store, rows } = await withRows(ada, OLD);
  expect([await rows.count(), store.status.outdated]).toEqual([0, true]);
});

it('counts no row whose upgrade throws', async () => {
  const ada = await member();
  await ada.collection('rows').insertMany([{ tag: 'food' }, { tag: null }]);
  const upgrade = { tags: { tag: (tag: string) => new Set([tag.toLowerCase()]) } };
  const { rows } = await withRows(ada, defineCollection(typed<{ tags: Set<string> }>(), { upgrade }));
  expect([await rows.count(), (await rows.find()).length]).toEqual([1, 1]);
});

it('an import tells the old version', async () => {
  const ada = await member();
  await (await withRows(ada, NEW)).rows.insert({ title: 'Salad' });
  const { store, rows } = await withRows(await member(), OLD);
  await store.import(await ada.export());
  expect([await rows.count(), store.status.outdated]).toEqual([0, true]);
});

it('a writer that reads an upgrade which is not listed tells the old version', async () => {
  const ada = await member();
  await (await withRows(ada, NEW)).rows.insert({ title: 'Salad' });
  // Like data of an earlier release, a restore brings no metadata.
  const ben = await member();
  await ben.restore(await ada.export());
  await (await withRows(ben, NEW)).rows.find();
  const script = await member({ schema: defineSchema({ collections: { rows: OLD } }) });
  await meet(ben, script);
  expect(script.status.outdated).toBe(true);
});

it('concurrent operators merge in a row that the new version has inserted', async () => {
  const { network, ada, ben, adas, bens } = await twoVersions(NEW, NEW);
  await adas.insert({ id: 'b', title: 'Salad' });
  await network.settle();
  network.cut(ada, ben);
  await Promise.all([adas.update('b', { tags: add('a') }), bens.update('b', { tags: add('b') })]);
  network.heal();
  await network.settle();
  expect(await adas.get('b')).toMatchObject({ tags: new Set(['a', 'b']), conflicts: {} });
  expect(await adas.conflicts()).toEqual([]);
});

it.each(['the new', 'the old'])(
  'concurrent increments of a converted value add up, if %s version inserts',
  async (by) => {
    const old = defineCollection(typed<{ likes?: number }>());
    const votes = defineCollection(typed<{ votes?: number }>(), { upgrade: { votes: { likes: (n: number) => n } } });
    const { network, ada, ben, adas, bens } = await twoVersions(votes, votes);
    const olds = (await network.add('Old', { schema: defineSchema({ collections: { rows: old } }) })).collection(
      'rows',
    );
    await (by === 'the new' ? adas : olds).insert({ id: 'r' });
    await network.settle();
    await olds.update('r', { likes: 5 });
    await network.settle();
    network.cut(ada, ben);
    await Promise.all([adas, bens].map((rows) => rows.update('r', { votes: increment(1) })));
    network.heal();
    await network.settle();
    expect([(await adas.get('r'))?.votes, await adas.conflicts()]).toEqual([7, []]);
  },
);

it('an old version edits a converted value again after an increment of it was undone', async () => {
  const votes = defineCollection(typed<{ votes?: number }>(), { upgrade: { votes: { likes: (n: number) => n } } });
  const { network, ada, adas, bens } = await twoVersions(votes, defineCollection(typed<{ likes?: number }>()));
  await bens.insert({ id: 'r', likes: 5 });
  await network.settle();
  await adas.update('r', { votes: increment(1) });
  await ada.undo();
  await bens.update('r', { likes: 9 });
  await network.settle();
  expect([(await adas.get('r'))?.votes, await adas.conflicts()]).toEqual([9, []]);
});

it('an operator keeps the files of a converted object', async () => {
  type Photos = Record<string, Blob>;
  const renamed = defineCollection(typed<{ photos?: Photos }>(), {
    upgrade: { photos: { images: (all: Photos) => all } },
  });
  const { network, adas, bens } = await twoVersions(renamed, defineCollection(typed<{ images?: Photos }>()));
  await bens.upsert('r', { images: assign({ front: new Blob(['front']) }) });
  await network.settle();
  await adas.update('r', { photos: assign({ back: new Blob(['back']) }) });
  expect(Object.keys((await adas.get('r'))?.photos ?? {}).sort()).toEqual(['back', 'front']);
});

it('a conflict between versions names the author of each value', async () => {
  const { network, ada, ben, adas, bens } = await twoVersions(NEW, OLD);
  await bens.insert({ id: 'a', title: 'Soup', tag: 'food' });
  await network.settle();
  await adas.update('a', { tags: new Set(['dinner']) });
  await network.advance(1_000);
  await bens.update('a', { tag: 'lunch' });
  await network.advance(1_000);
  await adas.update('a', { title: 'Leek soup' });
  const [first, second] = (await adas.get('a'))?.conflicts.tags ?? [];
  expect([first?.by, second?.by]).toEqual([ada.me, ben.me]);
  expect(first?.at).toBeLessThan(second?.at ?? 0);
});

it('a form of the new version keeps a concurrent edit of the old field', async () => {
  const { network, adas, bens } = await twoVersions(NEW, OLD);
  await bens.insert({ id: 'a', title: 'Soup', tag: 'food' });
  await network.settle();
  const row = (await adas.get('a')) as typeof NEW.$row;
  await bens.update('a', { tag: 'lunch' });
  await network.settle();
  await adas.form(row).save({ ...row, tags: new Set(['dinner']) });
  expect((await adas.get('a'))?.conflicts.tags?.map(({ value }) => [...value])).toEqual([['dinner'], ['lunch']]);
});

it.each([
  ['before', { tag: 'a' }, 'a'],
  ['after', { tag: 'a' }, 'a'],
  ['after', {}, ''],
])('forms merge an upgraded set if one save arrives %s the other: %j', async (arrives, old, start) => {
  const [ada, ben] = [await member(), await member()];
  await ada.collection('rows').insert({ id: 'r', ...old });
  await meet(ada, ben);
  const upgraded = defineCollection(typed<{ tags: Set<string> }>(), {
    upgrade: { tags: { tag: (tag: string) => new Set([tag]) } },
  });
  const [adas, bens] = [(await withRows(ada, upgraded)).rows, (await withRows(ben, upgraded)).rows];
  const form = adas.form((await adas.get('r')) as never);
  await bens.form((await bens.get('r')) as never).save({ tags: new Set(`${start}b`) });
  if (arrives === 'before') await meet(ada, ben);
  await form.save({ tags: new Set(`${start}c`) });
  await meet(ada, ben);
  const row = await bens.get('r');
  expect([row?.tags, row?.conflicts]).toEqual([new Set(`${start}bc`), {}]);
});

it('sorts by a field with an upgrade', async () => {
  const store = await member();
  await store.collection('rows').insertMany(['10', '9', '100'].map((text) => ({ text })));
  const { rows } = await withRows(
    store,
    defineCollection(typed<{ n: number }>(), { upgrade: { n: { text: Number } } }),
  );
  await rows.insert({ n: 50 });
  const numbers = (all: readonly { n: number }[]) => all.map(({ n }) => n);
  expect(numbers(await rows.find({ orderBy: '-n', limit: 3 }))).toEqual([100, 50, 10]);
  expect(numbers(await rows.view({ orderBy: 'n', limit: 2 }).ready)).toEqual([9, 10]);
});

it('leaves out a row whose only value an upgrade cannot convert', async () => {
  const store = await member();
  await store.collection('rows').insert({ id: 'r', tag: 5 });
  const upgrade = { tags: { tag: (tag: string) => [tag.trim()] } };
  const { rows } = await withRows(store, defineCollection(typed<{ tags: string[] }>(), { upgrade }));
  expect([await rows.find(), await rows.conflicts()]).toMatchObject([
    [],
    [{ id: 'r', invalid: { values: { tag: 5 } } }],
  ]);
});

it('lists a row that two valid edits have made invalid', async () => {
  const span = defineCollection(
    z.object({ start: z.number(), end: z.number() }).refine(({ start, end }) => start <= end),
  );
  const { network, ada, ben, adas, bens } = await twoVersions(span, span);
  await adas.insert({ id: 'r', start: 9, end: 12 });
  await network.settle();
  network.cut(ada, ben);
  await Promise.all([adas.update('r', { start: 11 }), bens.update('r', { end: 10 })]);
  network.heal();
  await network.settle();
  expect(await adas.conflicts()).toMatchObject([{ id: 'r', invalid: { values: { start: 11, end: 10 } } }]);
  await adas.update('r', { end: 12 });
  expect([await adas.count(), await adas.conflicts()]).toEqual([1, []]);
});

it('shows the output of a validator that accepts a stored value of another type', async () => {
  const store = await member();
  await store.collection('rows').insert({ id: 'r', title: { a: 1 }, dates: [0] });
  const lenient = z.object({ title: z.string().catch(''), dates: z.array(z.coerce.date()) });
  const { rows } = await withRows(store, defineCollection(lenient));
  expect(fieldsOf(await rows.get('r'))).toEqual({ title: '', dates: [new Date(0)] });
});

it('keeps the list of upgrades out of the keys, and reports no error for it at `close`', async () => {
  const ada = await member();
  const errors = errorsOf(ada);
  const { store, rows } = await withRows(ada, NEW);
  await rows.insert({ id: 'a', title: 'Salad' });
  await rows.delete('a');
  expect([store.size, await collect(store.keys())]).toEqual([0, []]);
  const closed = ada.close();
  ada.collection('rows');
  await closed;
  expect(errors).toEqual([]);
});
