/**
 * Undo and redo remove only the writes of this device, and put back all that these had replaced.
 */
import { add, assign, defineCollection, defineSchema, increment, remove, typed } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { card, type Member, person, refuseWrite, siblings, skipTime, two } from './cards.js';
import { failure, lastingStorage, meet, member, open } from './store.js';

describe('the steps', () => {
  it('begins a new step where one transaction could not undo it', async () => {
    const { store, cards } = await person();
    await skipTime();
    await cards.insert({});
    await store.transaction((tx) => {
      for (let n = 0; n < 65_536; n += 1) tx.collection('cards').insert({ id: `${n}` });
    });
    await store.undo();
    expect(await cards.count()).toBe(1);
    await store.undo();
    expect(await cards.count()).toBe(0);
  });

  it('groups changes without a pause, and forgets undone steps after the next change', async () => {
    const ada = await person();
    const { store, cards } = ada;
    await skipTime();
    await cards.upsert('r', { title: 'a' });
    await skipTime();
    await store.transaction((tx) => tx.collection('cards').update('r', { title: 'b', notes: 'b' }));
    await skipTime(400);
    await cards.update('r', { likes: increment(5) });
    await skipTime(400);
    await cards.update('r', { title: undefined });
    await store.undo();
    expect(await card(ada)).toEqual({ title: 'a' });
    await store.redo();
    expect(await card(ada)).toEqual({ notes: 'b', likes: 5 });
    await cards.updateMany([['r', { notes: 'cannot be undone' }]], { undoable: false });
    await Promise.all([store.undo(), store.undo(), store.undo()]);
    expect([await card(ada), store.canUndo, store.canRedo]).toEqual([
      { title: 'a', notes: 'cannot be undone' },
      false,
      true,
    ]);
    await cards.update('r', { done: true });
    expect([store.canUndo, store.canRedo]).toEqual([true, false]);
  });

  it('includes the plain keys of a transaction with rows, also for views and loops', async () => {
    const { store, cards } = await person();
    await store.setMany(Object.entries({ a: 0, draft: 'milk' }));
    const view = store.view({ prefix: '' });
    await view.ready;
    await store.transaction((tx) => {
      tx.delete('draft');
      tx.set('last', 'r');
      tx.collection('cards').insert({ id: 'r' });
    });
    for await (const key of store.keys()) expect([key, (await store.undo()).outcome]).toEqual(['a', 'complete']);
    expect([Object.fromEntries(view.current), await cards.count()]).toEqual([{ a: 0, draft: 'milk' }, 0]);
    await store.redo();
    expect([Object.fromEntries(view.current), await cards.count()]).toEqual([{ a: 0, last: 'r' }, 1]);
  });

  it('includes no other write of a plain key, also in the same turn', async () => {
    const ada = await person();
    const { store, cards } = ada;
    await Promise.all([
      cards.insert({ id: 'r' }),
      store.set('set', 1),
      cards.update('r', { title: 'a' }),
      store.increment('increment'),
      cards.update('r', () => ({ title: 'b' })),
      store.update('update', () => 1),
      cards.update('r', () => ({ title: 'c' })),
      store.transaction((tx) => tx.set('transaction', 1)),
      store.setMany([['setMany', 1]]),
    ]);
    await store.undo();
    expect([await card(ada), store.size, store.canUndo]).toEqual([undefined, 5, false]);
  });

  it.each([
    ['deletes', 31, true],
    ['deletes', 33, false],
    ['updates', 33, false],
  ])('after %s of %i rows of 1 MiB in one turn, can undo: %s', async (kind, count, canUndo) => {
    const store = await open({ storage: lastingStorage(), cache: { maxMemoryBytes: 1 << 22 } });
    const rows = store.collection('rows');
    const ids = await rows.insertMany(Array.from({ length: count }, (_, n) => ({ text: `${n}`.padEnd(1 << 20) })));
    await rows.insert({ id: 'earlier' });
    await skipTime();
    await Promise.all(ids.map((id) => (kind === 'deletes' ? rows.delete(id) : rows.update(id, { text: '' }))));
    expect(store.canUndo).toBe(canUndo);
    await store.undo();
    expect(store.canRedo).toBe(canUndo);
    expect(await rows.count({ filter: ({ text }) => text !== '' })).toBe(canUndo ? count + 1 : 1);
  });
});

describe('the result', () => {
  it('names the fields, rows and keys that have stayed, each once', async () => {
    const { ada, ben, sync } = await two();
    await ada.cards.insertMany([{ id: 'gone' }], { undoable: false });
    await skipTime();
    await ada.cards.update('r', { title: 'rice' });
    await ada.store.transaction((tx) => {
      const cards = tx.collection('cards');
      void cards.update('r', { title: 'oat', done: true });
      void cards.update('gone', { done: true });
      cards.insert({ id: 'new' });
      tx.set('k', 'Ada');
    });
    await sync();
    await skipTime();
    await ben.cards.updateMany(['r', 'new'].map((id) => [id, { title: 'soy' }]));
    await Promise.all([ben.cards.delete('gone'), ben.store.set('k', 'Ben')]);
    await sync();
    const { outcome, kept } = await ada.store.undo();
    expect([outcome, await card(ada)]).toEqual(['partial', { title: 'soy' }]);
    expect(kept.toSorted((one, other) => one.id.localeCompare(other.id))).toEqual([
      { collection: 'cards', id: 'gone', reason: 'deleted' },
      { id: 'k', reason: 'changed' },
      { collection: 'cards', id: 'new', reason: 'changed' },
      { collection: 'cards', id: 'r', field: 'title', reason: 'changed' },
    ]);
  });

  it('has the name of the application for a renamed field, also in a redo', async () => {
    const rows = defineCollection(typed<{ name: string }>(), { storedAs: { name: 'title' } });
    const store = await open({ schema: defineSchema({ collections: { rows } }) });
    const names = store.collection('rows');
    await names.upsert('r', { name: 'a' });
    await skipTime();
    await names.update('r', { name: 'b' });
    await store.undo();
    await names.updateMany([['r', { name: 'c' }]], { undoable: false });
    const kept = [{ collection: 'rows', id: 'r', field: 'name', reason: 'changed' }];
    expect(await store.redo()).toEqual({ outcome: 'refused', kept });
  });
});

describe('of batches', () => {
  type Cards = Member['cards'];
  const titles = async (cards: Cards) => (await cards.find()).map(({ id, title }) => `${id} ${title}`);
  // A function makes it read first, 256 rows at a time. Long rows need several transactions.
  const IDS = Array.from({ length: 300 }, (_, n) => `old ${n}`);
  const notes = 'x'.repeat(4_000);

  it.each<[string, (cards: Cards) => Promise<unknown>]>([
    ['deleteMany', (cards) => cards.deleteMany(IDS)],
    ['insertMany', (cards) => cards.insertMany([{ title: 'new' }, { title: 'new' }])],
    ['insertMany of one row', (cards) => cards.insertMany([{ title: 'new' }])],
    ['a long insertMany', (cards) => cards.insertMany(IDS.map(() => ({ notes })))],
    ['insertMany with a taken id', (cards) => failure('RowExists', () => cards.insertMany([{}, { id: 'old 0' }]))],
    ['updateMany', (cards) => cards.updateMany(IDS.map((id) => [id, { title: 'new', notes: `${notes}!` }]))],
    ['updateMany by a function', (cards) => cards.updateMany(IDS.map((id) => [id, () => ({ title: 'new' })]))],
  ])('makes %s one step, apart from the writes just before and after it', async (_, batch) => {
    const { store, cards } = await person();
    await skipTime();
    await cards.insertMany(
      IDS.map((id) => ({ id, title: 'old', notes })),
      { undoable: false },
    );
    const states = [await titles(cards)];
    for (const write of [() => cards.insert({ id: 'before' }), batch, () => cards.insert({ id: 'after' })]) {
      await write(cards);
      states.push(await titles(cards));
    }
    for (const state of states.slice(0, -1).reverse()) {
      expect(await store.undo()).toEqual({ outcome: 'complete', kept: [] });
      expect(await titles(cards)).toEqual(state);
    }
    expect(await store.undo()).toEqual({ outcome: 'empty', kept: [] });
    for (const state of states.slice(1)) {
      await store.redo();
      expect(await titles(cards)).toEqual(state);
    }
  });

  it('undoes a batch with more writes than one transaction may have @gate', async () => {
    const { store, cards } = await person();
    await cards.insertMany(Array.from({ length: 66_000 }, () => ({})));
    await store.undo();
    expect(await cards.count()).toBe(0);
  }, 300_000);

  it('completes an undo that a full disk has stopped halfway, and redoes all of it', async () => {
    const { store, cards } = await person();
    await cards.insertMany(IDS.map((id) => ({ id, notes })));
    await cards.updateMany(IDS.map((id) => [id, { notes: `${notes}!` }]));
    const countOld = () => cards.count({ filter: (card) => card.notes === notes });
    refuseWrite(store, 2);
    await failure('QuotaExceeded', () => store.undo());
    await store.undo();
    expect(await countOld()).toBe(IDS.length);
    await store.redo();
    expect([await countOld(), store.canRedo]).toEqual([0, false]);
  });

  it('empties the history after a batch above 32 MiB, and keeps it if only the redo is', async () => {
    const store = await open();
    const rows = store.collection('rows');
    const fill = () => rows.insertMany(Array.from({ length: 33 }, (_, n) => ({ text: `${n}`.padEnd(1 << 20) })));
    await rows.insert({ id: 'earlier' });
    await fill();
    await store.undo();
    expect([await rows.count(), store.canUndo, store.canRedo]).toEqual([1, true, false]);
    await rows.deleteMany(await fill());
    expect([store.canUndo, (await store.undo()).outcome, await rows.count()]).toEqual([false, 'empty', 1]);
  });

  it('keeps both stacks beside a batch that is not undoable or changes nothing, and beside a title', async () => {
    const { store, cards } = await person();
    await cards.insertMany([{ id: 'a' }]);
    await cards.insertMany([{ id: 'b' }]);
    await store.undo();
    await cards.insertMany([{ id: 'seed' }], { undoable: false });
    await cards.deleteMany(['missing']);
    await store.setTitle('Trip');
    expect(store.canRedo).toBe(true);
    await store.undo();
    expect([await titles(cards), await store.title.ready]).toEqual([['seed undefined'], 'Trip']);
    await failure('InvalidOptions', () => cards.deleteMany([], { undoable: 'no' as never }));
  });
});

it.each(['clear', 'import', 'restore'] as const)(
  'empties the history at `%s`, unless that is refused',
  async (call) => {
    const { store, cards } = await person();
    await cards.insertMany([{ id: 'r' }, { id: 'stays' }]);
    const backup = await store.export();
    await cards.delete('r');
    const other = await open();
    await other.set('k', 1);
    await failure('InvalidFile', async () => store.restore(await other.export()));
    expect(store.canUndo).toBe(true);
    await (call === 'clear' ? store.clear({ everywhere: true }) : store[call](backup));
    expect([store.canUndo, (await store.undo()).outcome]).toEqual([false, 'empty']);
  },
);

describe('of rows', () => {
  it('goes back and forth through inserts, updates of any type and deletes, awaited or not', async () => {
    const ada = await person();
    const { cards, store } = ada;
    const states = [await card(ada)];
    for (const step of [
      () => cards.insert({ id: 'r', any: new Date(1), tags: new Set(['a']), style: { x: 1 }, likes: 0 }),
      () => cards.update('r', { any: new Map([[1n, Uint8Array.of(2)]]), likes: increment(3), tags: add('b') }),
      () => cards.update('r', ({ likes }) => ({ likes: likes * 2, tags: remove('a'), style: assign({ y: 2 }) })),
      () => cards.update('r', { any: undefined, tags: new Set([1]), style: undefined }),
      () => cards.delete('r'),
    ]) {
      await skipTime();
      void step();
      states.push(await card(ada));
    }
    const cardAfter = (call: Promise<unknown>) => Promise.all([card(ada), call]).then(([fields]) => fields);
    expect(await Promise.all(states.slice(1).map(() => cardAfter(store.undo())))).toEqual(
      states.slice(0, -1).reverse(),
    );
    expect(await Promise.all(states.slice(1).map(() => cardAfter(store.redo())))).toEqual(states.slice(1));
  });

  it('undoes an update by a function that is still running, and not the step before', async () => {
    const ada = await person();
    await ada.cards.upsert('r', { likes: 1 });
    await skipTime();
    void ada.cards.update('r', ({ likes }) => ({ likes: likes + 1 }));
    await ada.store.undo();
    expect(await card(ada)).toEqual({ likes: 1 });
  });

  it('keeps an inserted row that another member has changed', async () => {
    const { ada, ben, sync } = await two();
    ada.cards.insert({ id: 'new', title: 'Plan' });
    await sync();
    await ben.cards.update('new', { notes: 'an hour of writing' });
    await sync();
    await ada.store.undo();
    expect(await ada.cards.get('new')).toMatchObject({ title: 'Plan', notes: 'an hour of writing' });
  });

  it('keeps the concurrent value of another member, also through a delete', async () => {
    const { ada, ben, sync } = await two();
    await ben.cards.update('r', { title: 'soy' });
    await skipTime();
    await ada.cards.update('r', { title: 'oat' });
    await sync();
    await skipTime();
    await ada.cards.delete('r');
    await ada.store.undo();
    expect(await siblings(ada, 'title')).toEqual(['oat', 'soy']);
    await ada.store.undo();
    expect([await card(ada), await siblings(ada, 'title')]).toEqual([{ title: 'soy' }, undefined]);
  });

  it('counts once after a delete is undone, by one member or by both', async () => {
    const { ada, ben, sync } = await two();
    await ben.cards.update('r', { likes: increment(5) });
    await sync();
    await skipTime();
    for (const { cards, store } of [ada, ben]) await Promise.all([cards.delete('r'), store.undo()]);
    await sync();
    await ben.cards.update('r', { likes: increment(1) });
    await sync();
    expect(await card(ada)).toEqual({ title: 'milk', likes: 6 });
  });

  it('applies the concurrent update when a delete is undone', async () => {
    const { ada, ben, sync } = await two({ title: 'milk', likes: 5 });
    await ada.cards.delete('r');
    await ben.cards.update('r', { done: true });
    await sync();
    await ada.store.undo();
    expect(await card(ada)).toEqual({ title: 'milk', likes: 5, done: true });
  });

  it('leaves the row of another member that has the id of an own, deleted one', async () => {
    const { ada, ben, sync } = await two();
    ada.cards.insert({ id: 'new', title: 'Ada' });
    await ada.cards.delete('new');
    ben.cards.insert({ id: 'new', title: 'Ben' });
    await sync();
    await ada.store.undo();
    expect(await ada.cards.get('new')).toMatchObject({ title: 'Ben' });
  });
});

it('shows the default again after undoing any three sets, removals and increments', async () => {
  const { store, cards } = await person({ defaults: { likes: 5 } });
  const changes = [7, undefined, increment(1)];
  const orders = changes.flatMap((a) => changes.flatMap((b) => changes.map((c) => [a, b, c])));
  for (const [n, order] of orders.entries()) {
    await cards.insertMany([{ id: `${n}` }], { undoable: false });
    for (const likes of order) {
      await skipTime();
      await cards.update(`${n}`, { likes } as never);
    }
    for (const _ of order) await store.undo();
    expect((await cards.get(`${n}`))?.likes, `order ${n}`).toBe(5);
  }
});

it('undoes and redoes an upsert of a row that another member has seeded', async () => {
  const [ada, ben] = [await member(), await member()];
  const rows = ada.collection('rows');
  await rows.upsert('settings', { theme: 'dark' });
  await ben.collection('rows').insertMany([{ id: 'settings', theme: 'light' }], { ifMissing: true });
  await meet(ada, ben);
  await ada.undo();
  expect(await rows.get('settings')).toMatchObject({ theme: 'light' });
  await ada.redo();
  expect(await rows.get('settings')).toMatchObject({ theme: 'dark' });
});

describe('of a delete whose id was used again', () => {
  async function deleted() {
    const [ada, ben] = [await member(), await member()];
    type Row = { n: number; tags: Set<string>; text?: string };
    const [adas, bens] = [ada.collection<Row>('rows'), ben.collection<Row>('rows')];
    adas.insert({ id: 'r', n: 1, tags: new Set() });
    await adas.update('r', { n: increment(5), tags: add('old') });
    await skipTime();
    await adas.delete('r');
    await meet(ada, ben);
    const undo = async () => {
      await meet(ada, ben);
      await skipTime(61_000);
      await ada.undo();
      const row = await adas.get('r');
      return [row?.n, row?.tags, row?.text];
    };
    return { bens, undo };
  }

  it('leaves the fields that were set since', async () => {
    const { bens, undo } = await deleted();
    await bens.upsert('r', { n: 100, tags: new Set(['new']) });
    expect(await undo()).toEqual([100, new Set(['new']), undefined]);
  });

  it('brings back nothing of a row that has expired', async () => {
    const { bens, undo } = await deleted();
    bens.insert({ id: 'r', n: 0, tags: new Set() }, { ttl: 60_000 });
    await bens.update('r', { n: 9, text: 'expired' });
    expect(await undo()).toEqual([6, new Set(['old']), undefined]);
  });
});
