/** A save writes the person's changes, and keeps the concurrent changes of others. */
import {
  add,
  assign,
  type Collection,
  confirmed,
  defineCollection,
  increment,
  type Row,
  remove,
  typed,
} from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { reactive } from 'vue';
import { z } from 'zod';
import { fieldsOf, skipTime, two } from './cards.js';
import { failure, meet, member, withRows } from './store.js';

const EXPENSE = z.object({ title: z.string(), cents: z.number(), tags: z.set(z.string()), due: z.date().optional() });

type Expense = z.infer<typeof EXPENSE>;
type Expenses = Collection<Expense>;

const FIRST = { title: 'Lunch', cents: 6000, tags: new Set(['food']), due: new Date(0) };

describe.each([
  { isValidated: false, hasView: false },
  { isValidated: false, hasView: true },
  { isValidated: true, hasView: false },
  { isValidated: true, hasView: true },
])('with a validator: $isValidated, with a view: $hasView', ({ isValidated, hasView }) => {
  /** Ben has inserted a row, and Ada has opened a form for it. */
  async function openForm() {
    const [ada, ben] = [await member(), await member()];
    const { store, rows } = await withRows(ada, defineCollection(isValidated ? EXPENSE : typed<Expense>()));
    const mine = rows as unknown as Expenses;
    const theirs = ben.collection<Expense>('rows');
    await theirs.insertMany([{ id: 'r', ...FIRST }]);
    await meet(ada, ben);
    if (hasView) mine.view().subscribe(() => {});
    const row = (hasView ? (await mine.view().ready)[0] : await mine.get('r')) as Row<Expense>;
    await skipTime();
    const change = async (changes: Parameters<Expenses['update']>[1]) => {
      await theirs.update('r', changes as never);
      await meet(ada, ben);
      await skipTime();
    };
    /** Checks the row on both devices, and the values of its conflicts. */
    const expectRow = async (fields: Partial<Expense>, conflicts: Record<string, unknown[]> = {}) => {
      await meet(ada, ben);
      for (const row of [await mine.get('r'), await theirs.get('r')]) {
        const values = Object.entries(row?.conflicts ?? {}).map(([name, all]) => [name, all.map(({ value }) => value)]);
        expect([fieldsOf(row), Object.fromEntries(values)]).toEqual([{ ...FIRST, ...fields }, conflicts]);
      }
    };
    return { store, form: mine.form(row), mine, theirs, row, change, expectRow, sync: () => meet(ada, ben) };
  }

  it.each([
    ['the inputs', () => ({ ...FIRST })],
    ['a spread', (row: Row<Expense>) => ({ ...row })],
    ['a deep copy', (row: Row<Expense>) => structuredClone(row)],
    ['a proxy, as of Svelte', (row: Row<Expense>) => new Proxy({ ...row, conflicts: new Proxy({}, {}) }, {})],
    ['reactive state of Vue', (row: Row<Expense>) => reactive({ ...row })],
  ])('a save of %s keeps the other fields of another member', async (_, copy) => {
    const { form, row, change, expectRow } = await openForm();
    await change({ cents: 7500, tags: remove('food'), due: undefined });
    await change({ cents: increment(1) });
    await form.save(Object.assign(copy(row), { title: 'Dinner' }));
    await expectRow({ title: 'Dinner', cents: 7501, tags: new Set(), due: undefined });
  });

  it('a save keeps both values of one field', async () => {
    const { form, change, expectRow } = await openForm();
    await change({ cents: 7500 });
    await form.save({ ...FIRST, cents: 5000 });
    await expectRow({ cents: 5000 }, { cents: [5000, 7500] });
  });

  it('a confirmed value is in conflict with a later change, although the person has kept it', async () => {
    const { form, change, expectRow } = await openForm();
    await change({ title: 'Supper' });
    await form.save({ title: confirmed('Lunch') });
    await expectRow({}, { title: ['Lunch', 'Supper'] });
  });

  it('a save keeps the changes that this tab has made beside the form', async () => {
    const { form, mine, expectRow } = await openForm();
    await mine.update('r', { cents: increment(1), tags: add('trip') });
    await form.save({ ...FIRST, title: 'Dinner' });
    await expectRow({ title: 'Dinner', cents: 6001, tags: new Set(['food', 'trip']) });
  });

  it.each([true, false])(
    'a second save returns to the first value, and changes another (awaited: %s)',
    async (waits) => {
      const { form, expectRow } = await openForm();
      const first = form.save({ ...FIRST, title: 'Dinner' });
      if (waits) await first;
      await form.save({ ...FIRST, cents: 5000 });
      await expectRow({ cents: 5000 });
    },
  );

  it('an update by a function follows the saves before it, although none is awaited', async () => {
    const { form, mine, expectRow } = await openForm();
    await Promise.all([
      form.save({ title: 'Dinner' }),
      form.save({ cents: 10 }),
      mine.update('r', ({ cents }) => ({ cents: cents + 1 })),
    ]);
    await expectRow({ title: 'Dinner', cents: 11 });
  });

  it('an update replaces the shown set below a save that is not awaited', async () => {
    const { form, mine, change, expectRow } = await openForm();
    await change({ tags: new Set(['z']) });
    await Promise.all([form.save({ tags: add('trip') }), mine.update('r', { tags: new Set(['last']) })]);
    await expectRow({ tags: new Set(['last']) });
  });

  it('a second save does not repeat the first', async () => {
    const { form, change, expectRow, sync } = await openForm();
    await form.save({ ...FIRST, cents: 10 });
    await sync();
    await change({ cents: increment(2) });
    await form.save({ ...FIRST, cents: 10, title: 'Dinner' });
    await expectRow({ title: 'Dinner', cents: 12 });
  });

  it('a typed number keeps the increments since the opening, at each save', async () => {
    const { form, change, expectRow } = await openForm();
    for (const count of [1, 2]) {
      await change({ cents: increment(2) });
      await form.save({ cents: 10 * count });
      await expectRow({ cents: 12 * count });
    }
  });

  it('two forms of one row keep the saves of each other', async () => {
    const { form, mine, row, expectRow } = await openForm();
    const other = mine.form(row);
    await form.save({ ...row, title: 'Dinner' });
    await other.save({ ...row });
    await expectRow({ title: 'Dinner' });
  });

  it.each([true, false])('a save compares with the outcome of earlier calls (awaited: %s)', async (waits) => {
    const { store, form, mine, change, expectRow } = await openForm();
    const made = (call: Promise<unknown>) => (waits ? call.catch(() => {}) : void call.catch(() => {}));
    await change({ cents: increment(5) });
    await made(form.save({ cents: 1, title: add('refused') as never }));
    await form.save({ ...FIRST, title: 'Brunch' });
    await expectRow({ title: 'Brunch', cents: 6005 });

    await made(form.save({ cents: 10 }));
    await made(mine.update('r', { cents: increment(1) }));
    await form.save({ cents: 10, title: 'Dinner' });
    await expectRow({ title: 'Dinner', cents: 16 });

    await skipTime();
    await mine.insert({ ...FIRST, id: 'unrelated' });
    await made(store.undo());
    await form.save({ cents: 10, title: 'Supper' });
    await expectRow({ title: 'Supper', cents: 16 });
  });

  it('a save that has changed nothing does not count after an undo', async () => {
    const { store, form, mine, expectRow } = await openForm();
    await mine.update('r', { title: 'Dinner' });
    await skipTime();
    await form.save({ title: 'Dinner' });
    await store.undo();
    await form.save({ title: 'Dinner' });
    await expectRow({ title: 'Dinner' });
  });

  it.each([
    ['the undo of another step', {}],
    ['its own undo', { cents: 1 }],
  ])('a field returns to its first value after a save that has not changed it, and %s', async (_, others) => {
    const { store, form, mine, change, expectRow } = await openForm();
    await mine.insert({ ...FIRST, id: 'unrelated' });
    await change({ title: 'Dinner' });
    await form.save({ title: 'Dinner', ...others });
    await store.undo();
    await form.save({ title: 'Lunch' });
    await expectRow({}, { title: ['Lunch', 'Dinner'] });
  });

  it('a set in another order is no change', async () => {
    const { form, change, expectRow, sync } = await openForm();
    await form.save({ tags: new Set(['a', 'b']) });
    await sync();
    await change({ tags: new Set(['z']) });
    await form.save({ tags: new Set(['b', 'a']) });
    await expectRow({ tags: new Set(['z']) });
  });

  it('a double click saves once', async () => {
    const { store, form, change, expectRow } = await openForm();
    await change({ cents: 7500 });
    await Promise.all([1, 2].map(() => form.save({ ...FIRST, title: 'Dinner' })));
    await expectRow({ title: 'Dinner', cents: 7500 });
    await store.undo();
    await expectRow({ cents: 7500 });
  });

  it.each([true, false])('a save that was undone is written again (undo awaited: %s)', async (waits) => {
    const { store, form, expectRow } = await openForm();
    await form.save({ title: 'Dinner' });
    const undone = store.undo();
    if (waits) await undone;
    await form.save({ title: 'Dinner' });
    await expectRow({ title: 'Dinner' });
  });

  it('a save counts again after a redo, and after the undo of another step', async () => {
    const { store, form, mine, change, expectRow, sync } = await openForm();
    await form.save({ title: 'Dinner' });
    await Promise.all([store.undo(), store.redo()]);
    await mine.update('r', { cents: 1 });
    await store.undo();
    await sync();
    await change({ title: 'Supper' });
    await form.save({ title: 'Dinner' });
    await expectRow({ title: 'Supper' });
  });

  it('a save that has failed does not count, and can be repeated', async () => {
    const { form, change, expectRow } = await openForm();
    await change({ cents: 7500 });
    await failure('InvalidRow', () => form.save({ cents: 1, title: add('x') as never }));
    await form.save({ ...FIRST, title: 'Dinner' });
    await expectRow({ title: 'Dinner', cents: 7500 });
  });

  it('a save writes a set and a date that were changed in place', async () => {
    const { form, row, change, expectRow } = await openForm();
    (row.tags as Set<string>).add('trip');
    (row.due as Date).setTime(5);
    await change({ cents: 7500 });
    await form.save({ ...row });
    await expectRow({ cents: 7500, tags: new Set(['food', 'trip']), due: new Date(5) });
  });

  it('a row that was deleted meanwhile refuses a save, and returns by an insert', async () => {
    const { form, mine, theirs, row, sync, expectRow } = await openForm();
    await theirs.delete('r');
    await sync();
    await failure('NoSuchRow', () => form.save({ ...row }));
    await mine.insert({ ...row, title: 'Dinner' });
    await expectRow({ title: 'Dinner' });
  });

  it('every other write refuses a copy of its own row, and names `form`', async () => {
    const { store, mine, row, change, expectRow } = await openForm();
    await change({ cents: 7500 });
    const { id: _, ...withoutId } = row;
    const others = Array.from({ length: 200 }, () => ['r', { title: 'x'.repeat(10_000) }] as const);
    for (const copy of [row, { ...row }, withoutId, structuredClone(row), reactive({ ...row })] as never[]) {
      for (const write of [
        () => mine.update('r', copy),
        () => mine.upsert('r', copy),
        () => mine.update('r', () => copy),
        () => mine.updateMany([...others, ['r', copy]]),
        () => store.transaction((tx) => tx.collection('rows').update('r', copy)),
      ])
        expect((await failure('InvalidOptions', write)).message).toContain('`form(row)`');
    }
    await expectRow({ cents: 7500 });
  });

  it('a function may return a copy of its row, which writes only the changes', async () => {
    const { mine, theirs, sync, expectRow } = await openForm();
    await theirs.update('r', { title: 'Supper' });
    await skipTime();
    await mine.update('r', { title: 'Dinner' });
    await sync();
    await mine.update('r', (row) => ({ ...row, tags: (row.tags as Set<string>).add('trip') }));
    await expectRow({ title: 'Dinner', tags: new Set(['food', 'trip']) }, { title: ['Dinner', 'Supper'] });
  });

  it('a copy of another row sets all fields', async () => {
    const { mine, row } = await openForm();
    await mine.insert({ id: 'other', title: '', cents: 0, tags: new Set() });
    await mine.update('other', row as never);
    expect(fieldsOf(await mine.get('other'))).toEqual(FIRST);
  });

  it('a form takes only a row of its collection, and only values of that row', async () => {
    const { form, mine, theirs, row } = await openForm();
    for (const other of [structuredClone(row), await theirs.get('r'), undefined])
      await failure('InvalidOptions', () => mine.form(other as never));
    await failure('InvalidOptions', () => form.save({ ...row, id: 'other' }));
  });
});

describe.each([
  { isValidated: false, hasView: false },
  { isValidated: false, hasView: true },
  { isValidated: true, hasView: false },
  { isValidated: true, hasView: true },
])('a set or an object, with a validator: $isValidated, with a view: $hasView', ({ isValidated, hasView }) => {
  const RANGE = z.object({ start: z.number(), end: z.number(), unit: z.string().optional() });
  const ITEMS = z.object({
    tags: z.set(z.string().trim()).nullish(),
    range: RANGE.refine(({ start, end }) => start <= end).nullish(),
  });
  const VALUES = { tags: new Set(['a', 'b']), range: { start: 1, end: 10, unit: 'h' } };
  const BEGINNINGS = {
    'an insert': (rows: Collection) => rows.insert({ id: 'r', ...VALUES }),
    'a seed': (rows: Collection) => rows.insert({ id: 'r', ...VALUES }, { ifMissing: true }),
    'a default': (rows: Collection) => rows.insert({ id: 'r' }),
    operators: (rows: Collection) => rows.upsert('r', { tags: add('a', 'b'), range: assign(VALUES.range) }),
  };
  const beginnings = Object.keys(BEGINNINGS) as (keyof typeof BEGINNINGS)[];

  /** Ben has made a row with `VALUES`. `open` gives Ada a form for it. */
  async function begin(beginning: keyof typeof BEGINNINGS = 'an insert') {
    const [ada, ben] = [await member(), await member()];
    const options = beginning === 'a default' ? { defaults: VALUES } : {};
    const define = (fields: object) => defineCollection(fields as never, options as never);
    const { store, rows } = await withRows(ada, define(isValidated ? ITEMS : typed()));
    const mine = rows as unknown as Collection;
    const theirs = (await withRows(ben, define(typed()))).rows as unknown as Collection;
    const sync = () => meet(ada, ben).then(() => skipTime());
    await BEGINNINGS[beginning](theirs);
    await sync();
    if (hasView) await mine.view().ready.then(() => mine.view().subscribe(() => {}));
    /** Checks all values of a field on both devices, the shown one first. */
    const expectValues = async (field: string, ...values: unknown[]) => {
      await sync();
      for (const row of [await mine.get('r'), await theirs.get('r')])
        expect(row?.conflicts[field]?.map(({ value }) => value) ?? [row?.[field]]).toEqual(values);
    };
    const open = async () => mine.form((await mine.get('r')) as never);
    const change = (changes: object) => theirs.update('r', changes as never).then(sync);
    return { store, mine, theirs, open, change, sync, expectValues };
  }

  it.each(beginnings)('from %s keeps the items that another member has changed', async (beginning) => {
    const { store, open, change, expectValues } = await begin(beginning);
    const form = await open();
    await change({ tags: remove('a'), range: assign({ end: 20, unit: undefined }) });
    await form.save({ tags: new Set(['a', 'c']), range: { ...VALUES.range, start: 5 } });
    await expectValues('tags', new Set(['c']));
    await expectValues('range', { start: 5, end: 20 });
    await store.undo();
    await expectValues('tags', new Set(['b']));
    await expectValues('range', { start: 1, end: 20 });
  });

  it.each(beginnings)('from %s merges with changes that arrive after the save', async (beginning) => {
    const { mine, theirs, open, expectValues } = await begin(beginning);
    await theirs.update('r', { tags: add('x'), range: assign({ end: 20 }) });
    const saved = (await open()).save({ tags: new Set(['a', 'c']), range: { start: 5, end: 10 } });
    if (hasView) expect(mine.view().current[0]?.tags).toEqual(new Set(['a', 'c']));
    await saved;
    await expectValues('tags', new Set(['a', 'c', 'x']));
    await expectValues('range', { start: 5, end: 20 });
  });

  it('returns to an item that another member has changed', async () => {
    const { open, change, expectValues } = await begin();
    const form = await open();
    await change({ tags: remove('a'), range: assign({ start: 2 }) });
    await form.save({ tags: new Set(['b']), range: { ...VALUES.range, start: 3 } });
    await form.save(VALUES);
    await expectValues('tags', VALUES.tags);
    await expectValues('range', VALUES.range, { ...VALUES.range, start: 2 });
  });

  it.each([null, undefined])('stays whole if another member has set the field to %s', async (cleared) => {
    const { open, change, expectValues } = await begin();
    const form = await open();
    await change({ range: cleared });
    const range = { start: 5, end: 10 };
    await form.save({ range });
    await expectValues('range', ...(cleared === null ? [null] : []), range);
  });

  it('merges with the item of another form if the field was removed before the save', async () => {
    const { mine, theirs, open, change, expectValues } = await begin();
    const [form, theirForm] = [await open(), theirs.form((await theirs.get('r')) as never)];
    await change({ range: undefined });
    await theirForm.save({ range: { ...VALUES.range, end: 20 } });
    const saved = form.save({ range: { ...VALUES.range, start: 5 } });
    if (hasView) expect(mine.view().current[0]?.range).toEqual({ ...VALUES.range, start: 5 });
    await saved;
    await expectValues('range', { ...VALUES.range, start: 5, end: 20 });
  });

  it('resolves the conflict that the form has opened with', async () => {
    const { mine, theirs, open, change, sync, expectValues } = await begin();
    await theirs.update('r', { tags: new Set(['z']) });
    await skipTime();
    await mine.update('r', { tags: new Set(['a', 'b', 'c']) });
    await sync();
    const form = await open();
    await change({ tags: remove('a') });
    await form.save({ tags: new Set(['a', 'b', 'z']) });
    await expectValues('tags', new Set(['b', 'z']));
  });

  it.runIf(isValidated)('is refused if it does not fit beside the change of another member', async () => {
    const { open, change, expectValues } = await begin();
    const form = await open();
    await change({ range: assign({ end: 3 }) });
    await failure('InvalidRow', () => form.save({ range: { ...VALUES.range, start: 5 } }));
    await expectValues('range', { ...VALUES.range, end: 3 });
  });

  it.runIf(isValidated)('is stored as the validator returns it', async () => {
    const { open, change, expectValues } = await begin('operators');
    const form = await open();
    await change({ tags: remove('a') });
    await form.save({ tags: new Set(['a', ' c ']) });
    await expectValues('tags', new Set(['c']));
  });
});

it('saves a set of values that `add` does not take', async () => {
  const rows = (await member()).collection('rows');
  await rows.insert({ id: 'r', days: new Set([new Date(1)]) });
  const days = new Set([new Date(2)]);
  await rows.form((await rows.get('r')) as never).save({ days });
  expect((await rows.get('r'))?.days).toEqual(days);
});

it.each([true, false])('replaces the values below a pending write of its row (subscriber: %s)', async (subscribes) => {
  const { ada, ben } = await two({ likes: 5, tags: new Set(['a']) });
  const view = ben.cards.row('r');
  if (subscribes) view.subscribe(() => {});
  await view.ready;
  const updated = ben.cards.update('r', { likes: increment(1), tags: add('b') });
  const form = ben.cards.form(view.current as never);
  await updated;
  await form.save({ likes: 9, tags: confirmed(new Set(['b'])) });
  await meet(ada.store, ben.store);
  const row = await ada.cards.get('r');
  expect([fieldsOf(row), row?.conflicts]).toEqual([{ likes: 9, tags: new Set(['b']) }, {}]);
});

it('has values that inputs may change in place, without changing the row', async () => {
  const rows = (await member()).collection<{ address: { city: string }; tags: Set<string>; photo: Blob }>('rows');
  await rows.insert({ id: 'r', address: { city: 'Faro' }, tags: new Set(['a']), photo: new Blob(['photo']) });
  const view = rows.row('r');
  view.subscribe(() => {});
  const row = (await view.ready) as NonNullable<typeof view.current>;
  reactive(rows.form(row).values).tags.add('cancelled');
  expect(row.tags).toEqual(new Set(['a']));

  const form = rows.form(row);
  const values = reactive(form.values) as typeof form.values;
  values.address.city = 'Porto';
  values.tags.add('b');
  await form.save(values);
  expect(view.current).toMatchObject({ address: { city: 'Porto' }, tags: new Set(['a', 'b']) });
  expect(await (await view.current?.photo.blob())?.text()).toBe('photo');
});

it('saves a chosen file once', async () => {
  const store = await member();
  const rows = store.collection('rows');
  await rows.insert({ id: 'r' });
  const [form, photo] = [rows.form((await rows.get('r')) as never), new Blob(['a'])];
  await form.save({ photo });
  await rows.update('r', { photo: 'replaced' });
  await form.save({ photo });
  expect((await rows.get('r'))?.photo).toBe('replaced');
});

it('supersedes every editor of a field that is written in another way, and no other', async () => {
  const rows = (await member()).collection('rows');
  await rows.insert({ id: 'r' });
  const row = (await rows.get('r')) as never;
  const editors = ['a', 'a', 'b', 'c'].map((field) => rows.edit(row, field));
  editors[0]?.set('typed');
  await rows.update('r', { b: 1 });
  expect(editors.map(({ isSuperseded }) => isSuperseded)).toEqual([false, true, true, false]);
});

it.each([true, false])('an update supersedes no editor that is made after it (subscriber: %s)', async (subscribes) => {
  const { rows } = await withRows(await member(), defineCollection(z.object({ title: z.string() })));
  await rows.insert({ id: 'r', title: 'a' });
  if (subscribes) rows.view().subscribe(() => {});
  const row = (await rows.view().ready)[0] as never;
  const earlier = rows.edit(row, 'title');
  const updated = rows.update('r', { title: 'b' });
  const later = rows.edit(row, 'title');
  await updated;
  expect([earlier.isSuperseded, later.isSuperseded]).toEqual([true, false]);
});

it('refuses a deep copy of a file, which would replace its content', async () => {
  const rows = (await member()).collection('rows');
  await rows.insert({ id: 'r', photo: new Blob(['a']) });
  await rows.update('r', { more: assign({ b: new Blob(['b']) }) });
  const row = (await rows.get('r')) as Row<Record<string, unknown>>;
  for (const { photo, more } of [structuredClone(row), JSON.parse(JSON.stringify(row))]) {
    await failure('ValueNotStorable', () => rows.form(row).save({ ...row, photo }));
    await failure('ValueNotStorable', () => rows.insert({ more }));
  }
});

it('saves an object that has a file', async () => {
  const rows = (await member()).collection<{ cover: { caption: string; photo: Blob } }>('rows');
  await rows.upsert('r', { cover: assign({ caption: 'a', photo: new Blob(['x']) }) });
  const form = rows.form((await rows.get('r')) as never);
  await form.save({ cover: { ...form.values.cover, caption: 'b' } });
  expect((await rows.get('r'))?.cover.caption).toBe('b');
});
