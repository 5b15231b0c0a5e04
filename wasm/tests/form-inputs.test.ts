/** An untouched input is no change, whenever the change of another member arrives. */
import { assign, type Collection, confirmed, defineCollection, increment, typed } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { card, fieldsOf, skipTime, two } from './cards.js';
import { meet, member, withRows } from './store.js';

const NOON = new Date(2027, 0, 5, 12, 34, 56, 789);
const EMPTY_FILE = new File([], '', { type: 'application/octet-stream' });
const ADDRESS = { city: 'Bonn', zip: '53111' };

const UNTOUCHED: [name: string, stored: unknown, input: unknown][] = [
  ['a text input of a missing field', undefined, ''],
  ['a checkbox of a missing field', undefined, false],
  ['`valueAsNumber` of a missing field', undefined, Number.NaN],
  ['`valueAsDate` of a missing field', undefined, null],
  ['a parsed date of a missing field', undefined, new Date('')],
  ['checkboxes of a missing set', undefined, new Set()],
  ['a select of a missing array', undefined, []],
  ['the inputs of a missing object', undefined, { city: '', isHome: false }],
  ['a text input of `null`', null, ''],
  ['the inputs of `null`', null, { city: '' }],
  ['a file input', 'any value', EMPTY_FILE],
  ['a text input of line breaks', 'Lunch\r\nfor two\n', 'Lunchfor two'],
  ['a textarea of CRLF', 'Lunch\r\nfor two\r', 'Lunch\nfor two\n'],
  ['a submitted textarea', 'Lunch\nfor two', 'Lunch\r\nfor two'],
  ['a date input in UTC', NOON, new Date(NOON.toISOString().slice(0, 10))],
  ['a date input in local time', NOON, new Date(2027, 0, 5)],
  ['an input of minutes', NOON, new Date(2027, 0, 5, 12, 34)],
  ['an input of seconds', NOON, new Date(2027, 0, 5, 12, 34, 56)],
  ['the inputs of an object', { city: 'Bonn\n' }, { city: 'Bonn', zip: '' }],
  ['the inputs of an array', [{ text: 'a\n' }], [{ text: 'a', isDone: false }]],
];

const CHANGED: typeof UNTOUCHED = [
  ['a cleared text', 'Lunch', ''],
  ['a cleared checkbox', true, false],
  ['the answer "no"', null, false],
  ['0 for a missing field', undefined, 0],
  ['0 for `null`', null, 0],
  ['a new line break', 'ab', 'a\nb'],
  ['one line break less', 'a\nb\nc', 'a\nbc'],
  ['the day before', NOON, new Date(2027, 0, 4)],
  ['a cleared set', new Set(['a']), new Set()],
  ['a removed property', { isHome: false }, {}],
  ['one input of a missing object', undefined, { city: 'Bonn', zip: '' }],
  ['0 beside an input of a missing object', undefined, { h: 1, w: 0 }],
  ['only 0 in a missing object', undefined, { w: 0 }],
  ['one input of `null`', null, { city: 'Bonn', zip: '' }],
];

async function alone(field: unknown) {
  const rows = (await member()).collection('rows');
  await rows.insert({ id: 'r', field });
  return { form: rows.form((await rows.get('r')) as never), read: async () => (await rows.get('r'))?.field };
}

it.each(UNTOUCHED)('%s is not saved while it is untouched', async (_, stored, field) => {
  const { form, read } = await alone(stored);
  await Promise.all([form.save({ field, other: 1 }), form.save({ field, other: 2 })]);
  expect(await read()).toEqual(stored);
});

it.each(CHANGED)('%s is saved', async (_, stored, field) => {
  const { form, read } = await alone(stored);
  await form.save({ field });
  expect(await read()).toEqual(field);
});

it.each([
  [undefined, 'a\n', 'a'],
  [undefined, 'a', ''],
  [undefined, true, false],
  [undefined, 0, undefined],
  [undefined, { city: 'Bonn', zip: '' }, { city: '', zip: '1' }],
])('a later save compares exactly: %j, %j, %j', async (stored, first, second) => {
  const { form, read } = await alone(stored);
  for (const field of [first, second]) await form.save({ field });
  expect(await read()).toEqual(second);
});

it('saves an empty value that is confirmed', async () => {
  const { form, read } = await alone(undefined);
  await form.save({ field: confirmed(false) });
  expect(await read()).toBe(false);
});

it('saves a file in an object that was missing', async () => {
  const { form, read } = await alone(undefined);
  await form.save({ field: { caption: '', front: new Blob(['a']), back: EMPTY_FILE } });
  expect(await read()).toEqual({ caption: '', front: expect.objectContaining({ size: 1 }) });
});

it.each([
  ['a select that lacks the option', 'gone', 'first', 'first', 'gone'],
  ['a rounded number', 1.234, 1.2, 1.2, 1.234],
  ['an empty number input', undefined, 0, 0, undefined],
  ['a deleted line break', 'a\nb', 'a\nb', 'ab', 'ab'],
  ['the answer "no"', undefined, undefined, false, false],
  ['checkboxes for some elements', new Set(['a', 'z']), new Set(['a']), new Set(['b']), new Set(['b', 'z'])],
  ['nested checkboxes', [new Set('az')], [new Set('a')], [new Set('b')], [new Set('bz')]],
  [
    'a preset property',
    undefined,
    { city: '', land: 'PT' },
    { city: 'Faro', land: 'PT' },
    { city: 'Faro', land: 'PT' },
  ],
])('compares with the first values of `initialize`: %s', async (_, stored, initial, field, expected) => {
  const { form, read } = await alone(stored);
  form.initialize({ field: initial });
  form.initialize({ field });
  await form.save({ field });
  expect(await read()).toEqual(expected);
});

describe.each([false, true])('untouched parts keep their values, with `initialize`: %s', (isInitialized) => {
  const STORED = { n: 1, at: NOON, text: 'a\nb' };
  const INPUTS = { n: 1, at: new Date(2027, 0, 5), text: 'ab', note: '' };

  it.each([
    ['a nested object', (part: object) => ({ geo: part })],
    ['an array', (part: object) => [part]],
  ])('in %s, over several saves', async (_, wrap) => {
    const { form, read } = await alone(wrap(STORED));
    if (isInitialized) form.initialize({ field: wrap(INPUTS) });
    for (const n of [2, 3]) {
      await form.save({ field: wrap({ ...INPUTS, n }) });
      expect(await read()).toEqual(wrap({ ...STORED, n }));
    }
  });

  it.each([
    ['added', (a: object, b: object) => [{ n: 9 }, a, b]],
    ['removed', (_: object, b: object) => [b]],
    ['moved', (a: object, b: object) => [b, a]],
    ['moved and edited', (a: object, b: object) => [{ ...b, n: 9 }, { n: 8 }, a]],
  ])('in an array whose items are %s', async (_, change) => {
    const other = {
      stored: { n: 2, at: new Date(2027, 5, 1, 9), text: 'c\n' },
      input: { n: 2, at: new Date(2027, 5, 1), text: 'c' },
    };
    const { form, read } = await alone([STORED, other.stored]);
    if (isInitialized) form.initialize({ field: [INPUTS, other.input] });
    await form.save({ field: change(INPUTS, other.input) });
    expect(await read()).toEqual(change(STORED, other.stored));
  });

  it('in an object that is in conflict', async () => {
    const { ada, ben, sync } = await two({ style: STORED });
    await ada.cards.update('r', { style: assign({ n: 2 }) });
    await ben.cards.update('r', { style: assign({ n: 3 }) });
    await sync();
    const form = ada.cards.form((await ada.cards.get('r')) as never);
    if (isInitialized) form.initialize({ style: INPUTS });
    await form.save({ style: { ...INPUTS, n: 9 } });
    const row = await ada.cards.get('r');
    expect([row?.style, row?.conflicts]).toEqual([{ ...STORED, n: 9 }, {}]);
  });
});

describe.each([
  { arrives: 'before', hasView: false },
  { arrives: 'before', hasView: true },
  { arrives: 'after', hasView: false },
  { arrives: 'after', hasView: true },
])('another save arrives $arrives this one, with a view: $hasView', ({ arrives, hasView }) => {
  const SCHEMA = z.object({
    title: z.string().optional(),
    cents: z.number().optional(),
    tags: z.set(z.string()).nullish(),
    size: z.object({ h: z.number(), w: z.number() }).optional(),
    box: z.object({ h: z.number(), w: z.number().optional() }).optional(),
    name: z.object({ last: z.string(), first: z.string().optional() }).optional(),
    address: z.object({ city: z.string(), zip: z.string() }).nullish(),
  });

  /**
   * Ben and then Ada save forms of one row. Returns its fields, and the values of its conflicts.
   */
  async function saveBoth(row: object, bens: object, adas: object) {
    const [ada, ben] = [await member(), await member()];
    const mine = (await withRows(ada, defineCollection(SCHEMA))).rows as unknown as Collection;
    const theirs = (await withRows(ben, defineCollection(typed<object>()))).rows as unknown as Collection;
    await mine.insert({ id: 'r', ...row });
    await meet(ada, ben);
    if (hasView) await mine.view().ready.then(() => mine.view().subscribe(() => {}));
    const form = mine.form((await mine.get('r')) as never);
    await theirs.form((await theirs.get('r')) as never).save(bens as never);
    if (arrives === 'before') await meet(ada, ben);
    await skipTime();
    await form.save(adas as never);
    await meet(ada, ben);
    const result = await mine.get('r');
    const conflicts = Object.entries(result?.conflicts ?? {}).map(([name, all]) => [name, all?.map((v) => v.value)]);
    return [fieldsOf(result), Object.fromEntries(conflicts)];
  }

  it.each([
    ['a missing text', {}, { title: 'No nuts!' }, { title: '' }, { title: 'No nuts!' }],
    ['a missing number', {}, { cents: 5 }, { cents: 0 }, { cents: 5 }],
    ['a missing counter', {}, { cents: increment(5) }, { cents: 0 }, { cents: 5 }],
    ['a number beside an increment', { cents: 10 }, { cents: increment(-3) }, { cents: 20 }, { cents: 17 }],
    ['a number of a missing object', {}, { size: { h: 1, w: 5 } }, { size: { h: 1, w: 0 } }, { size: { h: 1, w: 5 } }],
    [
      'a missing property',
      { box: { h: 1 } },
      { box: { h: 1, w: 5 } },
      { box: { h: 2, w: 0 } },
      { box: { h: 2, w: 5 } },
    ],
    ['a missing fraction', {}, { cents: 0.5 }, { cents: 0 }, { cents: 0.5 }],
    ['a line break', { title: 'Lunch\n' }, { title: 'Dinner' }, { title: 'Lunch' }, { title: 'Dinner' }],
    ['a missing set', {}, { tags: new Set(['red']) }, { tags: new Set(['blue']) }, { tags: new Set(['blue', 'red']) }],
    ['a removed set', { tags: new Set('a') }, { tags: undefined }, { tags: new Set('ab') }, { tags: new Set('b') }],
    [
      'a set that both remove from',
      { tags: new Set('ab') },
      { tags: undefined },
      { tags: new Set('a') },
      { tags: new Set() },
    ],
    [
      'an object that loses a property',
      { box: { h: 1, w: 2 } },
      { box: undefined },
      { box: { h: 1 } },
      { box: { h: 1 } },
    ],
    [
      'a removed object',
      { address: ADDRESS },
      { address: undefined },
      { address: { ...ADDRESS, city: 'Beuel' } },
      { address: { ...ADDRESS, city: 'Beuel' } },
    ],
    [
      'a missing object',
      {},
      { address: { ...ADDRESS, city: '' } },
      { address: { ...ADDRESS, zip: '' } },
      { address: ADDRESS },
    ],
    [
      'a missing object with the same change',
      {},
      { name: { last: 'Lee' } },
      { name: { last: 'Lee', first: '' } },
      { name: { last: 'Lee', first: '' } },
    ],
  ])('%s merges without a conflict', async (_, row, bens, adas, expected) => {
    expect(await saveBoth(row, bens, adas)).toEqual([expected, {}]);
  });

  it('an object is in conflict with `null`', async () => {
    const address = { ...ADDRESS, city: 'Beuel' };
    const result = await saveBoth({ address: ADDRESS }, { address: null }, { address });
    expect(result).toEqual([{ address: null }, { address: [null, address] }]);
  });

  it.each([
    ['gains an element', new Set('abc')],
    ['loses an element', new Set('a')],
    ['does both', new Set('bc')],
    ['is emptied', new Set()],
  ])('a set that %s is in conflict with `null`', async (_, tags) => {
    const result = await saveBoth({ tags: new Set('ab') }, { tags: null }, { tags });
    expect(result).toEqual([{ tags: null }, { tags: [null, tags] }]);
  });

  it('an untouched 0 gives way to the old field of an upgrade', async () => {
    const [ada, ben] = [await member(), await member()];
    const upgrade = { cents: { euros: (euros: number) => euros * 100 } };
    const { rows } = await withRows(ada, defineCollection(typed<{ cents?: number }>(), { upgrade }));
    await rows.insert({ id: 'r' });
    await meet(ada, ben);
    if (hasView) await rows.view().ready.then(() => rows.view().subscribe(() => {}));
    const form = rows.form((await rows.get('r')) as never);
    await ben.collection('rows').update('r', { euros: 5 });
    if (arrives === 'before') await meet(ada, ben);
    await form.save({ cents: 0 });
    expect((await rows.get('r'))?.cents).toBe(arrives === 'before' ? 500 : 0);
    await meet(ada, ben);
    await rows.update('r', { cents: increment(1) });
    const row = await rows.get('r');
    expect([row?.cents, row?.conflicts]).toEqual([501, {}]);
  });
});

describe.each([false, true])('another member undoes a change, which has arrived: %s', (hasArrived) => {
  it.each([
    ['a text', 'a', 'Z', 'X'],
    ['a removal', 'a', 'Z', undefined],
  ])('and %s that a form has saved replaces the initial value', async (_, stored, other, saved) => {
    const { ada, ben, sync } = await two({ title: stored });
    const form = ada.cards.form((await ada.cards.get('r')) as never);
    await ben.cards.update('r', { title: other });
    if (hasArrived) await sync();
    await form.save({ title: saved });
    await ben.store.undo();
    await sync();
    const row = await ada.cards.get('r');
    expect([row?.title, row?.conflicts]).toEqual([saved, {}]);
  });

  it('and a form that has saved the same property keeps it beside the redo', async () => {
    const { ada, ben, sync } = await two({ style: ADDRESS });
    await ben.cards.update('r', { style: assign({ city: 'Faro' }) });
    await sync();
    const form = ada.cards.form((await ada.cards.get('r')) as never);
    await ben.store.undo();
    if (hasArrived) await sync();
    await form.save({ style: ADDRESS });
    await ben.store.redo();
    await sync();
    const values = (await ada.cards.get('r'))?.conflicts.style?.map(({ value }) => value);
    expect(values).toEqual([ADDRESS, { ...ADDRESS, city: 'Faro' }]);
  });
});

it('an object that is saved beside its removal has the properties of earlier saves', async () => {
  const { ada, ben, sync } = await two({ style: ADDRESS });
  const save = async (style: Record<string, unknown>) =>
    ada.cards.form((await ada.cards.get('r')) as never).save({ style });
  await save({ ...ADDRESS, city: 'Beuel' });
  await sync();
  await ben.cards.update('r', { style: undefined });
  await save({ city: 'Beuel', zip: '53225' });
  await sync();
  expect(await card(ben)).toEqual({ style: { city: 'Beuel', zip: '53225' } });
});

it.each([
  [ADDRESS, { ...ADDRESS, city: 'Beuel' }],
  [new Set('ab'), new Set('bc')],
])('a save replaces the `null` that this device has written since: %o', async (stored, saved) => {
  const rows = (await member()).collection('rows');
  await rows.insert({ id: 'r', field: stored });
  const form = rows.form((await rows.get('r')) as never);
  await rows.update('r', { field: null });
  await form.save({ field: saved });
  const row = await rows.get('r');
  expect([row?.field, row?.conflicts]).toEqual([saved, {}]);
});

describe('an item of an array keeps what has no input', () => {
  const [nine, midnight] = [new Date(2027, 5, 1, 9), new Date(2027, 5, 1)];
  const [ann, bob] = [
    { name: 'Ann', amount: 1, unit: 'kg' },
    { name: 'Bob', amount: 2, unit: 'g' },
  ];
  const cyd = { name: 'Cyd', amount: 5, unit: 'kg' };
  const withId = (id: number, item: object) => ({ ...item, id });

  it.each([
    ['the first is removed', [nine, midnight], [midnight], [midnight]],
    ['`null` is removed', [null, ''], [''], ['']],
    ['one is appended', [nine, midnight], [midnight, midnight, 1], [nine, midnight, 1]],
    ['one is prepended', [nine, midnight], [1, midnight, midnight], [1, nine, midnight]],
    ['both ends are removed', [1, nine, midnight, 2], [midnight], [midnight]],
  ])('among items that read alike, if %s', async (_, stored, field, expected) => {
    const { form, read } = await alone(stored);
    await form.save({ field });
    expect(await read()).toEqual(expected);
  });

  it.each([
    [
      'it is edited to be like its neighbour',
      [
        { ...bob, name: 'Ann' },
        { ...bob, amount: 3 },
      ],
      [withId(1, { ...bob, name: 'Ann' }), withId(2, { ...bob, amount: 3 })],
    ],
    [
      'it is edited behind a new one',
      [cyd, { ...ann, amount: 7 }, bob],
      [cyd, withId(1, { ...ann, amount: 7 }), withId(2, bob)],
    ],
    ['it is removed beside a new one', [bob, cyd], [withId(2, bob), cyd]],
  ])('and gives it to no other, if %s', async (_, field, expected) => {
    const { form, read } = await alone([withId(1, ann), withId(2, bob)]);
    form.initialize({ field: [ann, bob] });
    await form.save({ field });
    expect(await read()).toEqual(expected);
  });
});

it.each([7, 2.5])('an untouched 0 is the same whether or not %d has arrived before the save', async (arrived) => {
  const results = [];
  for (const hasArrived of [false, true]) {
    const [ada, ben] = [await member(), await member()];
    const [mine, theirs] = [ada.collection('rows'), ben.collection('rows')];
    await mine.insert({ id: 'r' });
    await meet(ada, ben);
    const form = mine.form((await mine.get('r')) as never);
    const theirForm = theirs.form((await theirs.get('r')) as never);
    await theirForm.save({ cents: arrived });
    if (hasArrived) await meet(ada, ben);
    await form.save({ cents: 0 });
    await meet(ada, ben);
    expect((await mine.get('r'))?.cents).toBe(arrived);
    await theirForm.save({ cents: undefined });
    await meet(ada, ben);
    results.push((await mine.get('r'))?.cents);
  }
  expect(results[1]).toBe(results[0]);
});

it('an untouched 0 does not bring back the old field of a value that was removed', async () => {
  const store = await member();
  const upgrade = { cents: { euros: (euros: number) => euros * 100 } };
  const { rows } = await withRows(store, defineCollection(typed<{ cents?: number }>(), { upgrade }));
  const old = await member();
  await old.collection('rows').insert({ id: 'r', euros: 5 });
  await meet(store, old);
  await rows.update('r', { cents: undefined });
  await rows.form((await rows.get('r')) as never).save({ cents: 0 });
  expect((await rows.get('r'))?.cents).toBe(0);
});
