/** A save writes the person's changes, and keeps the concurrent changes of others. */
import { add, type Collection, defineCollection, increment, type Row, remove, typed } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { fieldsOf, skipTime } from './cards.js';
import { failure, meet, member, withRows } from './store.js';

const EXPENSE = z.object({ title: z.string(), cents: z.number(), tags: z.set(z.string()), due: z.date().optional() });

type Expense = z.infer<typeof EXPENSE>;
type Expenses = Collection<Expense>;

const FIRST = { title: 'Lunch', cents: 6000, tags: new Set(['food']), due: new Date(0) };

const SAVES: Record<
  string,
  (rows: Expenses, fields: Row<Expense>, store: Awaited<ReturnType<typeof member>>) => Promise<unknown>
> = {
  update: (rows, fields) => rows.update('r', fields),
  upsert: (rows, fields) => rows.upsert('r', fields),
  updateMany: (rows, fields) => rows.updateMany([['r', fields]]),
  'a function': (rows, fields) => rows.update('r', () => fields),
  'a transaction': (_, fields, store) => store.transaction((tx) => tx.collection<Expense>('rows').update('r', fields)),
};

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
    return { store: store as never, mine, theirs, row, change, expectRow, sync: () => meet(ada, ben) };
  }

  it.each(Object.keys(SAVES))('a save by %s keeps the other fields of another member', async (save) => {
    const { store, mine, row, change, expectRow } = await openForm();
    await change({ cents: 7500, tags: remove('food'), due: undefined });
    await SAVES[save]?.(mine, { ...row, title: 'Dinner' }, store);
    await expectRow({ title: 'Dinner', cents: 7500, tags: new Set(), due: undefined });
  });

  it.each(Object.keys(SAVES))('a save by %s keeps both values of one field', async (save) => {
    const { store, mine, row, change, expectRow } = await openForm();
    await change({ cents: 7500 });
    await SAVES[save]?.(mine, { ...row, cents: 5000 }, store);
    await expectRow({ cents: 5000 }, { cents: [5000, 7500] });
  });

  it('a save keeps the changes that this tab has made beside the form', async () => {
    const { mine, row, expectRow } = await openForm();
    await mine.update('r', { cents: increment(1), tags: add('trip') });
    await mine.update('r', { ...row, title: 'Dinner', tags: new Set(row.tags), due: new Date(0) });
    await expectRow({ title: 'Dinner', cents: 6001, tags: new Set(['food', 'trip']) });
  });

  it('a second save can return to the first value', async () => {
    const { mine, row, change, expectRow } = await openForm();
    await mine.update('r', { ...row, title: 'Dinner' });
    await change({ cents: 7500 });
    await mine.update('r', { ...row });
    await expectRow({ cents: 7500 });
  });

  it.each(Object.keys(SAVES))('a second save by %s does not repeat the first', async (save) => {
    const { store, mine, row, change, expectRow, sync } = await openForm();
    await SAVES[save]?.(mine, { ...row, cents: 10 }, store);
    await sync();
    await change({ cents: increment(2) });
    await SAVES[save]?.(mine, { ...row, cents: 10, title: 'Dinner' }, store);
    await expectRow({ title: 'Dinner', cents: 12 });
    await SAVES[save]?.(mine, { ...row, cents: 10 }, store);
    await expectRow({ cents: 12 });
  });

  it('a save keeps the increments that came while the form was open', async () => {
    const { mine, row, change, expectRow } = await openForm();
    await change({ cents: increment(2) });
    await mine.update('r', { ...row, cents: 10 });
    await expectRow({ cents: 12 });
  });

  it('two places that copy one row keep the saves of each other', async () => {
    const { mine, row, expectRow } = await openForm();
    void mine.update('r', { ...row, cents: 1 });
    await mine.update('r', { ...row, title: 'Dinner' });
    await mine.update('r', { ...row, title: 'Supper' });
    await expectRow({ title: 'Supper', cents: 1 });
  });

  it('a save that has failed does not count, and can be repeated', async () => {
    const { store, mine, row, change, expectRow } = await openForm();
    await change({ cents: 7500 });
    await failure('InvalidRow', () => mine.update('r', { ...row, cents: 1, title: add('x') as never }));
    const aborted = (store as Awaited<ReturnType<typeof member>>).transaction((tx) => {
      tx.collection<Expense>('rows').update('r', { ...row, cents: 1, title: 'Dinner' });
      throw new Error('no');
    });
    await expect(aborted).rejects.toThrow('no');
    await mine.update('r', { ...row, title: 'Dinner' });
    await expectRow({ title: 'Dinner', cents: 7500 });
  });

  it('a save writes a set and a date that were changed in place', async () => {
    const { mine, row, change, expectRow } = await openForm();
    (row.tags as Set<string>).add('trip');
    (row.due as Date).setTime(5);
    await change({ cents: 7500 });
    await mine.update('r', { ...row });
    await expectRow({ cents: 7500, tags: new Set(['food', 'trip']), due: new Date(5) });
  });

  it('a deep copy replaces the values that it has seen, and keeps later ones as conflicts', async () => {
    const { mine, row, change, expectRow } = await openForm();
    await change({ title: 'Supper' });
    await change({ cents: 7500 });
    const copy = structuredClone((await mine.get('r')) ?? row);
    await change({ cents: 8000 });
    await mine.update('r', { ...copy, title: 'Dinner' });
    await expectRow({ title: 'Dinner', cents: 7500 }, { cents: [7500, 8000] });
  });

  it('a row that was deleted meanwhile refuses an update, and returns whole by an upsert', async () => {
    const { mine, theirs, row, sync, expectRow } = await openForm();
    await theirs.delete('r');
    await sync();
    await failure('NoSuchRow', () => mine.update('r', { ...row }));
    await mine.upsert('r', { ...row, title: 'Dinner' });
    await expectRow({ title: 'Dinner' });
  });

  it('a copy of another row sets all fields', async () => {
    const { mine, row } = await openForm();
    await mine.insert({ id: 'other', title: '', cents: 0, tags: new Set() });
    await mine.update('other', row);
    expect(fieldsOf(await mine.get('other'))).toEqual(FIRST);
  });
});

it('refuses a deep copy of a file, which would replace its content', async () => {
  const rows = (await member()).collection('rows');
  await rows.insert({ id: 'r', photo: new Blob(['a']), more: { b: new Blob(['b']) } });
  const row = (await rows.get('r')) as Row<Record<string, unknown>>;
  for (const { photo, more } of [structuredClone(row), JSON.parse(JSON.stringify(row))]) {
    await failure('ValueNotStorable', () => rows.update('r', { ...row, photo }));
    await failure('ValueNotStorable', () => rows.insert({ more }));
  }
});
