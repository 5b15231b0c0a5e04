/** The options of a collection: defaults, schemas, renamed and computed fields. */
import { add, defineCollection, defineSchema, increment, typed } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { fieldsOf, skipTime } from './cards.js';
import { errorsOf, failure, lastingStorage, meet, member, withRows } from './store.js';

it('gives defaults to functions, operators, queries and schemas', async () => {
  const store = await member();
  store.collection('rows').insert({ id: 'old' });
  const schema = z.object({
    visits: z.number(),
    likes: z.number(),
    list: z.array(z.string()),
    tags: z.set(z.string()),
  });
  const { rows } = await withRows(
    store,
    defineCollection(schema, { defaults: { visits: 0, likes: 5, list: [], tags: new Set(['a']) } }),
  );
  expect(await rows.count({ where: { likes: 5 } })).toBe(1);
  await rows.update('old', ({ visits, list }) => ({ visits: visits + 1, list: [...list, 'x'] }));
  await rows.update('old', { likes: increment(1), tags: add('b') });
  expect(fieldsOf(await rows.get('old'))).toEqual({ visits: 1, likes: 6, list: ['x'], tags: new Set(['a', 'b']) });
  const fresh = await rows.get(rows.insert({}).id);
  expect(() => Array.prototype.push.call(fresh?.list, 'y')).toThrow(TypeError);
  Set.prototype.add.call(fresh?.tags, 'z');
  expect((await rows.get(rows.insert({}).id))?.tags).toEqual(new Set(['a']));
});

it.each([
  ['multiplies', z.number().transform((n) => n * 100), 5],
  ['changes the type', z.string().transform((text) => new Date(text)), '2026-01-01'],
])('refuses a write whose schema %s', async (_, type, value) => {
  const { rows } = await withRows(await member(), defineCollection(z.object({ value: type })));
  await failure('InvalidRow', () => rows.insert({ value } as never));
  await failure('InvalidRow', () => rows.upsert('r', { value } as never));
  expect(await rows.count()).toBe(0);
});

it('stores the output of a schema, and undoes that', async () => {
  const { store, rows } = await withRows(
    await member(),
    defineCollection(z.object({ text: z.string().trim(), at: z.coerce.date().optional() })),
  );
  await rows.upsert('r', { text: ' a' });
  await skipTime();
  await rows.update('r', { text: 'b ', at: 0 as never });
  expect(fieldsOf(await rows.get('r'))).toEqual({ text: 'b', at: new Date(0) });
  await store.undo();
  expect(fieldsOf(await rows.get('r'))).toEqual({ text: 'a' });
});

describe.each(['old', 'new', 'neither'])('beside a view of the list %s, an update to an untrimmed text', (list) => {
  const ignored = { id: 'r', list: 'new', text: 'b' };

  async function storedUntrimmed() {
    const store = await member();
    await store.collection('rows').insert({ id: 'r', list: 'old', text: ' a' });
    const { rows } = await withRows(store, defineCollection(z.object({ list: z.string(), text: z.string().trim() })));
    const view = rows.view({ where: { list } });
    view.subscribe(() => {});
    await view.ready;
    const expectText = async (text: string) => {
      expect(view.current.map(fieldsOf)).toEqual(list === 'old' ? [{ list, text }] : []);
      expect(fieldsOf(await rows.get('r'))).toEqual({ list: 'old', text });
    };
    return { rows, view, expectText };
  }

  it.each([true, false])(
    'keeps the stored one after an insert that does nothing (ifMissing: %s)',
    async (ifMissing) => {
      const { rows, expectText } = await storedUntrimmed();
      rows.insert(ignored, { ifMissing }).catch(() => {});
      await rows.update('r', { text: ' a' });
      await expectText(' a');
    },
  );

  it('is trimmed after a function has replaced the stored one', async () => {
    const { rows, expectText } = await storedUntrimmed();
    void rows.update('r', () => ({ text: 'b' }));
    await rows.update('r', { text: ' a' });
    await expectText('a');
  });

  it('is shown at once in a new row', async () => {
    const { rows, view } = await storedUntrimmed();
    rows.insert({ id: 's', list, text: 'b' });
    const updated = rows.update('s', { text: ' c' });
    expect(view.current.at(-1)?.text).toBe('c');
    await updated;
    expect([view.current.at(-1)?.text, (await rows.get('s'))?.text]).toEqual(['c', 'c']);
  });
});

it('validates an update with the earlier calls that a view does not show yet', async () => {
  const { store, rows } = await withRows(
    await member(),
    defineCollection(z.object({ n: z.number().max(2), a: z.string() })),
  );
  const view = rows.view();
  view.subscribe(() => {});
  await rows.insert({ id: 'r', n: 0, a: '' });
  await Promise.all([
    rows.update('r', ({ n }) => ({ n: n + 2 })),
    failure('InvalidRow', () => rows.update('r', { n: increment(1) })),
  ]);
  expect(view.current.map(({ n }) => n)).toEqual([2]);
  await Promise.all([
    store.transaction((tx) => [tx.collection('rows').get('r'), tx.collection('rows').delete('r')]),
    failure('InvalidRow', () => rows.upsert('r', { n: 1 } as never)),
  ]);
  expect(view.current).toEqual([]);
});

it('keeps the fields and properties that an older schema does not know', async () => {
  const store = await member();
  const newer = store.collection('rows');
  const stored = { name: 'a', snooze: 1, style: { color: 'red', font: 'serif' } };
  await newer.insertMany([{ id: 'r', ...stored }]);
  const { store: olderStore, rows: older } = await withRows(
    store,
    defineCollection(z.object({ name: z.string(), style: z.object({ color: z.string() }) })),
  );
  await older.update(
    'r',
    (row) => ({ ...row, name: 'b', style: { ...row.style, color: 'blue' }, title: 'new' }) as typeof row,
  );
  await skipTime();
  await older.delete('r');
  await olderStore.undo();
  expect(fieldsOf(await newer.get('r'))).toEqual({
    name: 'b',
    snooze: 1,
    style: { color: 'blue', font: 'serif' },
    title: 'new',
  });
});

it('leaves out and reports a row that does not fit, until an update repairs it', async () => {
  const store = await member();
  await store.collection('rows').insertMany([
    { id: 'bad', title: 1 },
    { id: 'good', title: 'milk' },
  ]);
  const { store: strict, rows } = await withRows(
    store,
    defineCollection(z.object({ title: z.string(), done: z.boolean().default(false) })),
  );
  const errors = errorsOf(strict);
  const view = rows.view({ limit: 1 });
  expect([(await view.ready).map(fieldsOf), await rows.count()]).toEqual([[{ title: 'milk', done: false }], 1]);
  expect(errors).toMatchObject([{ code: 'InvalidRow', message: expect.stringContaining('title') }]);
  await failure('InvalidRow', () => rows.update('good', { title: undefined } as never));
  await rows.update('bad', { title: 'mended' });
  expect(view.current).toMatchObject([{ id: 'bad' }]);
});

it('lets an old and a new version of an app share rows with a renamed and a computed field', async () => {
  const store = await member();
  const older = store.collection<{ text: string; name: string }>('rows');
  const { rows: newer } = await withRows(
    store,
    defineCollection(typed<{ title: string; names: string[] }>(), {
      storedAs: { title: 'text' },
      upgrade: { names: { name: (name: string) => [name] } },
    }),
  );
  older.insert({ id: 'r', text: 'old', name: 'Ada' });
  expect(await newer.find({ where: { title: 'old' } })).toMatchObject([{ title: 'old', names: ['Ada'] }]);
  await newer.update('r', { title: 'new' });
  expect(fieldsOf(await older.get('r'))).toEqual({ text: 'new', name: 'Ada' });
  await failure('InvalidOptions', () => newer.update('r', { text: 'x' } as never));
});

it.each([
  { default: {} },
  { docs: { body: {} } },
  { indexes: ['done'] },
  { upgrade: { tags: { tag: 1 } } },
  { upgrade: { tags: { tags: String } } },
  { storedAs: { a: 'c', b: 'c' } },
  { defaults: { id: 1 } },
])('refuses the options %j', async (options) => {
  await failure('InvalidOptions', () => defineCollection(typed<object>(), options as never));
});

it('puts stripped properties back into their own items, also if the schema sorts or changes them', async () => {
  const person = z.object({ name: z.string().trim(), admin: z.boolean().optional() });
  const sorted = z.array(person).transform((all) => all.toSorted((a, b) => a.name.localeCompare(b.name)));
  const store = await member();
  const { rows } = await withRows(store, defineCollection(z.object({ sorted, trimmed: z.array(person) })));
  const [zoe, ben] = [
    { name: 'Zoe', admin: true, age: 1 },
    { name: 'Ben', age: 2 },
  ];
  await store.collection('rows').insertMany([{ id: 'unsorted', sorted: [zoe, ben], trimmed: [] }]);
  rows.insert({ id: 'written', sorted: [zoe, ben], trimmed: [{ ...zoe, name: 'Zoe ' }, ben] });
  expect((await rows.find()).map(fieldsOf)).toEqual([
    { sorted: [zoe, ben], trimmed: [] },
    { sorted: [ben, zoe], trimmed: [zoe, ben] },
  ]);
});

it('stores no value that the schema turns into `undefined`', async () => {
  const age = z.preprocess((value) => (value === '' ? undefined : value), z.number().optional());
  const { rows } = await withRows(await member(), defineCollection(z.object({ age })));
  rows.insert({ id: 'inserted', age: '' as never });
  rows.insert({ id: 'updated', age: 1 });
  await rows.update('updated', { age: '' as never });
  expect((await rows.find()).map(fieldsOf)).toStrictEqual([{}, {}]);
});

it('lets the fields of an upsert win over those that the schema fills into a concurrent one', async () => {
  const schema = z.object({ theme: z.string().default('light'), size: z.number().default(14) });
  const [ada, ben] = [await member(), await member()];
  await (await withRows(ada, defineCollection(schema))).rows.upsert('r', { theme: 'dark' });
  await (await withRows(ben, defineCollection(schema))).rows.upsert('r', { size: 20 });
  await meet(ada, ben);
  const rows = ada.collection('rows');
  expect([fieldsOf(await rows.get('r')), await rows.conflicts()]).toEqual([{ theme: 'dark', size: 20 }, []]);
});

it('keeps a transaction without `await` in its place, although the schema makes it read', async () => {
  const options = { storage: lastingStorage() };
  const store = await member(
    { ...options, schema: defineSchema({ collections: { rows: defineCollection(z.object({ text: z.string() })) } }) },
    'ordered',
  );
  const rows = store.collection('rows');
  const write = (id: string, text: string) =>
    store.transaction((tx) => void tx.collection('rows').upsert(id, { text }));
  await Promise.all([write('a', 'first'), rows.update('a', { text: 'second' }), write('b', 'last'), store.close()]);
  expect(await (await member(options, 'ordered')).collection('rows').find()).toMatchObject([
    { text: 'second' },
    { text: 'last' },
  ]);
});

it('takes no validator for plain keys, because it would not run', async () => {
  await failure('InvalidOptions', async () => defineSchema({ keys: z.object({ theme: z.string() }) as never }));
});

it('checks a bounded number of conflicts in one row', async () => {
  const [ada, ben] = [await member(), await member()];
  const fields = (value: number) => Object.fromEntries(Array.from({ length: 1_000 }, (_, i) => [`f${i}`, value]));
  for (const [i, store] of [ada, ben].entries()) await store.collection('rows').upsert('r', fields(i));
  await meet(ada, ben);
  let calls = 0;
  await (await withRows(ada, defineCollection(z.object({}).refine(() => ++calls)))).rows.find();
  expect(calls).toBeLessThan(500);
});
