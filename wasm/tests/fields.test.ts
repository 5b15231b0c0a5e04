/** A field has one meaning over all its keys: for reads, writes, undo and restore. */
import { add, assign, confirmed, defineCollection, increment, remove, typed } from '@gossipstore/core';
import { connect, createNetwork } from '@gossipstore/core/testing';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { type Card, card, type Member, person, siblings, skipTime, two } from './cards.js';
import { failure, meet, member, withRows } from './store.js';

const DAY_MS = 24 * 3_600_000;
const LONG = 'long '.repeat(60);
const STYLE = { color: 'black', font: 'serif' };

const conflictsOf = async ({ cards }: Member) => (await cards.get('r'))?.conflicts;

describe('two inserts of one id', () => {
  const WAYS: Record<string, (member: Member, title: string) => Promise<unknown>> = {
    inserted: ({ cards }, title) => cards.insert({ id: 'r', title }),
    edited: ({ cards }, title) =>
      Promise.all([cards.insert({ id: 'r', title: 'draft' }), cards.update('r', { title })]),
    upserted: ({ cards }, title) => cards.upsert('r', { title }),
  };
  const cases = Object.keys(WAYS).flatMap((way) => ['short', LONG].map((title) => ({ way, title })));

  it.each(
    cases.flatMap((one) =>
      cases.map((other) => [one.way, one.title.length, other.way, other.title.length, one, other] as const),
    ),
  )('keep both texts: %s with %i characters, then %s with %i', async (_a, _b, _c, _d, one, other) => {
    const [ada, ben] = [await person(), await person()];
    await WAYS[one.way]?.(ada, `Ada ${one.title}`);
    await skipTime();
    await WAYS[other.way]?.(ben, `Ben ${other.title}`);
    await meet(ada.store, ben.store);
    const [listed] = await ada.cards.conflicts();
    expect(listed?.fields.title?.map(({ value }) => value)).toEqual([`Ben ${other.title}`, `Ada ${one.title}`]);
    await ada.cards.update('r', { title: 'both' });
    expect([await card(ada), await conflictsOf(ada)]).toEqual([{ title: 'both' }, {}]);
  });

  it('keep a text that was inserted while the other was removed', async () => {
    const [ada, ben] = [await person(), await person()];
    await Promise.all([ada.cards.insert({ id: 'r', title: 'Ada' }), ada.cards.update('r', { title: undefined })]);
    await ben.cards.insert({ id: 'r', title: 'Ben' });
    await meet(ada.store, ben.store);
    expect(await card(ada)).toEqual({ title: 'Ben' });
  });

  it('are no conflict if one has edited the value that both have inserted', async () => {
    const [ada, ben] = [await person(), await person()];
    await Promise.all([ada.cards.insert({ id: 'r', title: '' }), ada.cards.update('r', { title: 'Ada' })]);
    await skipTime();
    await ben.cards.insert({ id: 'r', title: '', done: true });
    await meet(ada.store, ben.store);
    expect([await card(ada), await conflictsOf(ada)]).toEqual([{ title: 'Ada', done: true }, {}]);
  });

  it('keep the unread text when the shown one is overwritten', async () => {
    const [ada, ben] = [await person(), await person()];
    await ben.cards.insert({ id: 'r', title: 'Ben' });
    await skipTime();
    await ada.cards.insert({ id: 'r', title: 'Ada' });
    await meet(ada.store, ben.store);
    await ada.cards.update('r', { title: 'unread' });
    expect(await siblings(ada, 'title')).toEqual(['Ben', 'unread']);
  });
});

describe('items', () => {
  it('are all replaced by a whole value, also those that have lost a conflict', async () => {
    const { ada, ben, sync } = await two({});
    await ben.cards.update('r', { style: assign({ color: 'red' }) });
    await skipTime();
    await ada.cards.update('r', { style: assign({ color: 'blue' }) });
    await sync();
    await ada.cards.update('r', { style: { color: 'green' } });
    expect([await card(ada), await conflictsOf(ada)]).toEqual([{ style: { color: 'green' } }, {}]);
  });

  it.each([
    [
      'another value of their property',
      { ...STYLE, color: 'green' },
      [
        { ...STYLE, color: 'green' },
        { ...STYLE, color: 'red' },
      ],
    ],
    ['a value of another type', 'none', ['none', { color: 'red' }]],
    ['another property', { ...STYLE, font: 'mono' }, undefined],
  ])('beside a concurrent whole with %s', async (_, style, values) => {
    const { ada, ben, sync } = await two({ style: STYLE });
    await ben.cards.update('r', { style: assign({ color: 'red' }) });
    await skipTime();
    await ada.cards.update('r', { style: style as never });
    await sync();
    expect((await conflictsOf(ada))?.style?.map(({ value }) => value)).toEqual(values);
    expect(await card(ada)).toEqual({ style: values?.[0] ?? { color: 'red', font: 'mono' } });
  });

  it('stay removed when a value that had lost becomes the winner', async () => {
    const { ada, ben, sync } = await two();
    await ada.cards.update('r', { tags: new Set(['x']) });
    await skipTime();
    await ben.cards.update('r', { tags: new Set(['y']) });
    await sync();
    for (const tags of [add('x'), remove('x')]) await ada.cards.update('r', { tags });
    await ben.store.undo();
    await sync();
    expect(await card(ada)).toMatchObject({ tags: new Set() });
  });

  it('take a file only by `assign`', async () => {
    const { cards } = (await two()).ada;
    const style = { caption: 'dog', photo: new Blob(['dog']) };
    for (const write of [
      () => cards.insert({ style }),
      () => cards.insertMany([{ style }]),
      () => cards.update('r', { style }),
      () => cards.upsert('r', { style: confirmed(style) }),
    ])
      expect((await failure('ValueNotStorable', write)).message).toContain('`assign({ … })`');
    await cards.update('r', { style: assign(style) });
  });

  it('have names that fit into a key, in every write', async () => {
    const { cards } = (await two()).ada;
    const long = 'x'.repeat(1_100);
    for (const write of [
      () => cards.insert({ tags: new Set([long]) }),
      () => cards.update('r', { tags: new Set([long]) }),
      () => cards.update('r', { tags: add(long) }),
      () => cards.update('r', { tags: remove(long) }),
      () => cards.update('r', { style: { [long]: 1 } }),
    ])
      await failure('InvalidKey', write);
    await cards.update('r', { tags: new Set([long.slice(120)]) });
    await cards.update('r', { tags: remove(long.slice(120)) });
  });
});

describe('an undo', () => {
  it('leaves a row alone that somebody has inserted again', async () => {
    const { ada, ben, sync } = await two({ title: 'old', likes: 0 });
    await ada.cards.update('r', { title: 'edited', likes: increment(5) });
    await skipTime();
    await ada.cards.delete('r');
    await sync();
    await ben.cards.insert({ id: 'r', title: 'Ben', likes: 1 });
    await sync();
    await Promise.all([ada.store.undo(), ada.store.undo()]);
    expect([await card(ada), await conflictsOf(ada)]).toEqual([{ title: 'Ben', likes: 1 }, {}]);
  });

  it.each([
    ['default', {}],
    ['initial value', { style: STYLE }],
  ])('puts a later property onto the %s', async (_, fields) => {
    const { ada, ben, sync } = await two(fields, { defaults: { style: STYLE } });
    await ada.cards.update('r', { style: { color: 'red', font: 'sans' } });
    await sync();
    await ben.cards.update('r', { style: assign({ font: 'mono' }) });
    await sync();
    await ada.store.undo();
    expect([await card(ada), await conflictsOf(ada)]).toEqual([{ style: { color: 'black', font: 'mono' } }, {}]);
  });

  it('of an insert leaves only the updates that an earlier delete had left', async () => {
    const { ada, ben, sync } = await two();
    await Promise.all([ada.cards.delete('r'), ben.cards.update('r', { notes: 'late' })]);
    await sync();
    await skipTime();
    const before = await ada.cards.conflicts();
    await ada.cards.insert({ id: 'r', title: 'again' });
    await ada.store.undo();
    expect([await card(ada), await ada.cards.conflicts()]).toEqual([undefined, before]);
  });

  it('keeps the default for a concurrent operator', async () => {
    const { ada, ben, sync } = await two({}, { defaults: { style: STYLE } });
    await ada.cards.update('r', { style: assign({ color: 'red' }) });
    await sync();
    await Promise.all([ada.store.undo(), ben.cards.update('r', { style: assign({ font: 'mono' }) })]);
    await sync();
    expect(await card(ada)).toEqual({ style: { color: 'black', font: 'mono' } });
  });

  it.each([
    ['later', true, { tags: new Set(['x']) }],
    ['later', true, {}],
    ['meanwhile', false, { tags: new Set(['x']) }],
    ['meanwhile', false, {}],
  ] as [string, boolean, Partial<Card>][])('leaves a set that somebody has replaced %s', async (_, isSeen, fields) => {
    const { ada, ben, sync } = await two(fields);
    await ada.cards.updateMany([['r', { tags: add('x') }]]);
    await sync();
    await ada.cards.update('r', { tags: remove('x') });
    if (isSeen) await sync();
    await ben.cards.update('r', { tags: new Set(['z']) });
    await sync();
    await ada.store.undo();
    expect(await card(ada)).toEqual({ tags: new Set(['z']) });
  });

  it('gives each value of a deleted row its own time back', async () => {
    const { ada, ben, sync } = await two();
    await ada.cards.update('r', { title: 'old' });
    await sync();
    await skipTime();
    await ben.cards.update('r', { title: 'Ben' });
    for (const step of [() => ada.cards.update('r', { done: true }), () => ada.cards.delete('r')]) {
      await skipTime();
      await step();
    }
    await ada.store.undo();
    await sync();
    expect(await card(ada)).toEqual({ title: 'Ben', done: true });
  });
});

it('an insert is not changed by a removal that was concurrent with a delete', async () => {
  const fields = { notes: 'note', tags: new Set(['x']), style: STYLE };
  const { ada, ben, sync } = await two(fields);
  await ben.cards.update('r', { notes: undefined, tags: remove('x'), style: assign({ font: undefined }) });
  await ada.cards.delete('r');
  await sync();
  await ada.cards.insert({ id: 'r', ...fields });
  expect(await card(ada)).toEqual(fields);
});

it('lists an edit of a deleted row that was offline for 31 days, also two days after it arrives', async () => {
  const network = createNetwork({ seed: 1 });
  onTestFinished(() => network.close());
  const [ada, ben] = [await network.add('Ada'), await network.add('Ben')];
  await ada.collection('cards').insert({ id: 'r', title: 'Lisbon' });
  await network.settle();
  network.cut(ada, ben);
  await Promise.all([ada.collection('cards').delete('r'), ben.collection('cards').update('r', { title: 'Faro' })]);
  await network.advance(31 * DAY_MS);
  network.heal();
  for (const days of [0, 2]) {
    await network.advance(days * DAY_MS);
    await network.settle();
    for (const store of [ada, ben]) {
      const listed = await store.collection('cards').conflicts();
      expect(listed).toMatchObject([{ id: 'r', deleted: true, fields: { title: [{ value: 'Faro' }] } }]);
    }
  }
});

describe('a counted field', () => {
  it('has its default after two restores', async () => {
    const { ada } = await two({}, { defaults: { likes: 7 } });
    const first = await ada.store.export();
    await ada.cards.update('r', { likes: 3 });
    const second = await ada.store.export();
    await ada.cards.update('r', { likes: increment(1) });
    for (const [backup, likes] of [
      [second, 3],
      [first, 7],
    ] as const) {
      await ada.store.restore(backup);
      expect(await card(ada)).toEqual({ likes });
    }
    await ada.cards.update('r', { likes: increment(1) });
    expect(await card(ada)).toEqual({ likes: 8 });
  });

  it('is missing after a removal, until an increment that this had not seen', async () => {
    const { ada, ben, sync } = await two({});
    await ben.cards.update('r', { likes: increment(100) });
    await sync();
    await ada.cards.update('r', { likes: undefined });
    expect(await card(ada)).toEqual({});
    await ben.cards.update('r', { likes: increment(1) });
    await sync();
    expect(await card(ada)).toEqual({ likes: 1 });
  });

  it('is restored after its increment was undone', async () => {
    const { ada } = await two({});
    await ada.cards.update('r', { likes: increment(5) });
    const backup = await ada.store.export();
    await ada.store.undo();
    await ada.store.restore(backup);
    expect(await card(ada)).toEqual({ likes: 5 });
    await ada.cards.update('r', { likes: increment(1) });
    expect(await card(ada)).toEqual({ likes: 6 });
  });

  it('stays removed if an increment is undone at the same time', async () => {
    const { ada, ben, sync } = await two({});
    await Promise.all([ada, ben].map(({ cards }) => cards.update('r', { likes: increment(100) })));
    await sync();
    await Promise.all([ada.cards.update('r', { likes: undefined }), ben.store.undo()]);
    await sync();
    expect(await card(ada)).toEqual({});
  });

  it.each([
    [undefined, 1, [1]],
    [undefined, undefined, [undefined]],
    [3, 1, [1, 3]],
    [3, undefined, [3]],
  ])('is set to %s during a delete, and inserted with %s: %j', async (set, inserted, expected) => {
    const { ada, ben, sync } = await two({ likes: 0 });
    await ben.cards.update('r', { likes: increment(100) });
    await sync();
    await Promise.all([ada.cards.delete('r'), ben.cards.update('r', { likes: set })]);
    await sync();
    expect((await ada.cards.conflicts())[0]?.fields.likes?.[0]?.value).toBe(set);
    await ada.cards.insert({ id: 'r', likes: inserted as number });
    expect((await siblings(ada, 'likes')) ?? [(await ada.cards.get('r'))?.likes]).toEqual(expected);
  });

  it.each(['undo', 'restore'])('adds increments that begin anew to those that %s brings back', async (how) => {
    const { ada, ben, sync } = await two({});
    // With a link, Ben keeps his author id.
    await connect(ben.store, await member());
    for (const amount of [100, 1, 2]) await ben.cards.update('r', { likes: increment(amount) });
    await sync();
    const backup = await ada.store.export();
    await ada.cards.delete('r');
    await sync();
    await (how === 'undo' ? ada.store.undo() : ada.store.restore(backup));
    await ben.cards.upsert('r', { likes: increment(1) });
    await sync();
    expect(await card(ada)).toEqual({ likes: 104 });
  });

  it.each([1, -1])('rejects an increment of %i beyond the safe integers of JavaScript', async (sign) => {
    const limit = sign * Number.MAX_SAFE_INTEGER;
    const { ada } = await two({ likes: limit - sign });
    await ada.cards.update('r', { likes: increment(sign) });
    await failure('TooLarge', () => ada.cards.update('r', { likes: increment(sign) }));
    expect(await card(ada)).toEqual({ likes: limit });
  });

  it('may be -0', async () => {
    const { ada } = await two({ likes: -0 });
    await ada.cards.update('r', { likes: increment(2) });
    expect(await card(ada)).toEqual({ likes: 2 });
  });
});

describe.each(['no view', 'a subscriber', 'a validator'])('with %s, an equal value', (mode) => {
  async function shelf() {
    const schema = z.object({ state: z.string(), qty: z.number() });
    const [ada, ben] = [await member(), await member()];
    const rowsOf = async (store: typeof ada) =>
      mode === 'a validator'
        ? (await withRows(store, defineCollection(schema))).rows
        : store.collection<z.infer<typeof schema>>('rows');
    const [adas, bens] = [await rowsOf(ada), await rowsOf(ben)];
    if (mode === 'a subscriber') for (const rows of [adas, bens]) rows.view().subscribe(() => {});
    await adas.insert({ id: 'r', state: 'faulty', qty: 100 });
    await meet(ada, ben);
    const values = async (field: 'state' | 'qty') => {
      await meet(ada, ben);
      const row = await adas.get('r');
      return row?.conflicts[field]?.map(({ value }) => value) ?? [row?.[field]];
    };
    return { adas, bens, values };
  }

  it.each([
    ['is skipped', 'faulty', ['ok']],
    ['is written if it is confirmed', confirmed('faulty'), ['faulty', 'ok']],
  ])('%s', async (_, state, expected) => {
    const { adas, bens, values } = await shelf();
    await bens.update('r', { state: 'ok' });
    await skipTime();
    await adas.update('r', { state });
    expect(await values('state')).toEqual(expected);
  });

  it('is written if it is a number beside increments', async () => {
    const { adas, bens, values } = await shelf();
    await adas.update('r', { qty: 97 });
    await skipTime();
    await bens.update('r', { qty: increment(-3) });
    await bens.update('r', { qty: 97 });
    expect(await values('qty')).toEqual([97, 94]);
  });

  it('is written if it is a number beside increments, and another member sets it later', async () => {
    const { adas, bens, values } = await shelf();
    await bens.update('r', { qty: increment(-3) });
    await bens.update('r', { qty: 97 });
    await skipTime();
    await adas.update('r', { qty: 97 });
    // Ada has not seen the increment, so it is added to her number.
    expect(await values('qty')).toEqual([94, 97]);
  });
});

it('counts no row that a merge has made too large to be found', async () => {
  const { ada, ben, sync } = await two();
  await ada.cards.update('r', { notes: 'a'.repeat(9 << 20) });
  await ben.cards.update('r', { any: 'b'.repeat(9 << 20) });
  await sync();
  expect([await ada.cards.find(), await ada.cards.count()]).toEqual([[], 0]);
});

it('lists no concurrent value that the validator refuses', async () => {
  const [ada, ben, cy] = [await member(), await member(), await member()];
  const { rows } = await withRows(ada, defineCollection(z.object({ title: z.string(), notes: z.string() })));
  await ben.collection('rows').insert({ id: 'r', title: { evil: true }, notes: 1 });
  await cy.collection('rows').insert({ id: 'r', title: 'Cy' });
  await skipTime();
  await rows.insert({ id: 'r', title: 'Ada', notes: '' });
  for (const other of [ben, cy]) await meet(ada, other);
  const expected = { title: [{ value: 'Ada' }, { value: 'Cy' }] };
  for (const conflicts of [(await rows.get('r'))?.conflicts, (await rows.conflicts())[0]?.fields])
    expect([conflicts, Object.keys(conflicts ?? {})]).toMatchObject([expected, ['title']]);
});

it('lists a valid value beside an invalid winner, and one that only a rule for two fields refuses', async () => {
  const range = z.object({ start: z.number(), end: z.number() });
  const schema = range.refine(({ start, end }) => start <= end, { path: ['start'] });
  const [ada, ben] = [await member(), await member()];
  const { rows } = await withRows(ada, defineCollection(schema));
  await rows.insertMany([{ id: 'invalid', start: 1, end: 9 }]);
  await ben.collection('rows').insertMany([{ id: 'rule', start: 20, end: 30 }]);
  await skipTime();
  await ben.collection('rows').insertMany([{ id: 'invalid', start: {}, end: 9 }]);
  await rows.insertMany([{ id: 'rule', start: 2, end: 5 }]);
  await meet(ada, ben);
  const starts = (await rows.conflicts()).map(({ fields }) => fields.start?.map(({ value }) => value));
  expect(starts).toEqual([[1], [2, 20]]);
});

describe('every concurrent value is listed, and as unverified unless the validator accepts it:', () => {
  const NOTE = z.object({ title: z.string(), notes: z.string() });
  const RANGE = z.object({ start: z.number(), end: z.number().nullable() });
  const valuesOf = (lists: Record<string, readonly { value: unknown }[] | undefined> = {}) =>
    Object.fromEntries(Object.entries(lists).map(([name, list]) => [name, list?.map(({ value }) => value)]));

  it.each([
    {
      name: 'a value that only a rule refuses, beside one of another type',
      schema: RANGE.refine(({ start, end }) => end === null || start <= end, { path: ['end'] }),
      mine: { start: 10, end: null },
      theirs: { end: 5 },
      fields: { end: [null, 5] },
      unverified: {},
    },
    ...Object.entries({ 'an object': NOTE, 'a union': z.union([NOTE, NOTE.extend({ n: z.number() })]) }).map(
      ([name, schema]) => ({
        name: `a value of the wrong type, in ${name}`,
        schema,
        mine: { title: 'Ada', notes: '' },
        theirs: { title: { evil: true } },
        fields: {},
        unverified: { title: [{ evil: true }] },
      }),
    ),
  ])('$name', async ({ schema, mine, theirs, fields, unverified }) => {
    const [ada, ben] = [await member(), await member()];
    const { rows } = await withRows(ada, defineCollection(schema as z.ZodType<object, object>));
    await ben.collection('rows').insert({ id: 'r', ...theirs });
    await skipTime();
    await rows.insert({ id: 'r', ...mine });
    await meet(ada, ben);
    const [listed] = await rows.conflicts();
    const lists = [(await rows.get('r'))?.conflicts, listed?.fields, listed?.unverified];
    expect(lists.map((list) => valuesOf(list))).toEqual([fields, fields, unverified]);

    await rows.update('r', mine as never);
    expect(await rows.conflicts()).toEqual([]);
  });

  it('the update of a deleted row, for which the validator throws', async () => {
    const [ada, ben] = [await member(), await member()];
    const schema = z.preprocess((row: z.infer<typeof NOTE>) => ({ ...row, title: row.title.trim() }), NOTE);
    const { rows } = await withRows(ada, defineCollection(schema));
    await rows.insert({ id: 'r', title: 'a', notes: '' });
    await meet(ada, ben);
    await Promise.all([rows.delete('r'), ben.collection('rows').update('r', { notes: 'work' })]);
    await meet(ada, ben);
    expect(await rows.conflicts()).toMatchObject([{ deleted: true, unverified: { notes: [{ value: 'work' }] } }]);
  });
});

it('writes a set that was changed in place, although the validator has filled it in', async () => {
  const store = await member();
  await store.collection('rows').insert({ id: 'r' });
  const { rows } = await withRows(
    store,
    defineCollection(z.object({ tags: z.set(z.string()).default(() => new Set<string>()) })),
  );
  await rows.update('r', ({ tags }) => ({ tags: (tags as Set<string>).add('new') }));
  expect(await store.collection('rows').get('r')).toMatchObject({ tags: new Set(['new']) });
});

it('updates many rows from a generator that changes one object', async () => {
  const { cards } = await person();
  const ids = await cards.insertMany([{ id: 'a' }, { id: 'b' }]);
  const changes = { title: '' };
  function* entries() {
    for (const id of ids) yield [id, Object.assign(changes, { title: id })] as const;
  }
  await cards.updateMany(entries());
  expect((await cards.find()).map(({ title }) => title)).toEqual(ids);
});

describe('the error of a batch names its row', () => {
  const rows = (length: number) => Array.from({ length }, (_, n) => ({ id: `r${n}`, name: `${n}`, n: 0 }));

  it('for a value in a map that cannot be stored', async () => {
    const { cards } = await person();
    const updates = new Map([['a', { any: new (class Money {})() }]]);
    expect((await failure('ValueNotStorable', () => cards.updateMany(updates))).message).toContain('(at index 0, "a")');
  });

  it.each([3, 4_711])('at index %i, for a validator', async (at) => {
    const { rows: articles } = await withRows(await member(), defineCollection(z.object({ name: z.string().min(1) })));
    const given = rows(5_000).map((row, n) => ({ ...row, name: n === at ? '' : row.name.padEnd(100) }));
    const named = `(at index ${at}, "r${at}")`;
    expect((await failure('InvalidRow', () => articles.insertMany(given))).message).toContain(named);
    await articles.insertMany(rows(5_000));
    const updates = given.map(({ id, name }) => [id, { name }] as const);
    expect((await failure('InvalidRow', () => articles.updateMany(updates))).message).toContain(named);
  });

  it.each([
    ['without a validator', typed<{ name: string }>()],
    ['with a validator', z.object({ name: z.string() })],
  ])('if it is missing, %s', async (_, type) => {
    const { rows: articles } = await withRows(
      await member(),
      defineCollection<{ name: string }, { name: string }>(type),
    );
    const given = rows(2_000);
    await articles.insertMany(given.filter(({ id }) => id !== 'r1711'));
    const updates = given.map(({ id }) => [id, { name: 'new' }] as const);
    expect((await failure('NoSuchRow', () => articles.updateMany(updates))).message).toContain(
      '(at index 1711, "r1711")',
    );
    expect(await articles.count({ where: { name: 'new' } })).toBe(1_999);
  });

  it('for the engine, and for a value that cannot be stored', async () => {
    const store = await member();
    const articles = store.collection('rows');
    await articles.insertMany(rows(3));
    for (const [code, write] of [
      [
        'NotACounter',
        () =>
          articles.updateMany([
            ['r0', { n: increment(1) }],
            ['r1', { name: increment(1) }],
          ]),
      ],
      ['ValueNotStorable', () => articles.insertMany([{}, { id: 'r1', name: Symbol() }])],
      [
        'ValueNotStorable',
        () =>
          store.setMany([
            ['r0', 1],
            ['r1', Symbol()],
          ]),
      ],
    ] as const)
      expect((await failure(code, write)).message).toContain('(at index 1, "r1")');
  });
});
