/**
 * Undo and redo remove only the writes of this device, and put back all that these had replaced.
 */
import { add, assign, increment, remove } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { card, person, siblings, skipTime, two } from './cards.js';
import { meet, member, open, temporaryFolder } from './store.js';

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
    await cards.updateMany([['r', { notes: 'cannot be undone' }]]);
    await Promise.all([store.undo(), store.undo(), store.undo()]);
    expect([await card(ada), store.canUndo, store.canRedo]).toEqual([
      { title: 'a', notes: 'cannot be undone' },
      false,
      true,
    ]);
    await cards.update('r', { done: true });
    expect([store.canUndo, store.canRedo]).toEqual([true, false]);
  });

  it('leaves the plain keys of a transaction as they are', async () => {
    const ada = await person();
    await ada.store.transaction((tx) => {
      tx.set('k', 1);
      tx.collection('cards').insert({ id: 'r' });
    });
    await ada.store.undo();
    expect([await ada.store.get('k'), await card(ada)]).toEqual([1, undefined]);
  });

  it.each([
    ['deletes', 31, true],
    ['deletes', 33, false],
    ['updates', 33, false],
  ])('after %s of %i rows of 1 MiB in one turn, can undo: %s', async (kind, count, canUndo) => {
    const store = await open({ storage: { directory: temporaryFolder() }, cache: { maxMemoryBytes: 1 << 22 } });
    const rows = store.collection('rows');
    const ids = await rows.insertMany(Array.from({ length: count }, (_, n) => ({ text: `${n}`.padEnd(1 << 20) })));
    await rows.insert({ id: 'earlier' });
    await skipTime();
    await Promise.all(ids.map((id) => (kind === 'deletes' ? rows.delete(id) : rows.update(id, { text: '' }))));
    await store.undo();
    expect(store.canRedo).toBe(canUndo);
    expect(await rows.count({ filter: ({ text }) => text !== '' })).toBe(canUndo ? count + 1 : 1);
  });
});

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
    const cardAfter = (call: Promise<void>) => Promise.all([card(ada), call]).then(([fields]) => fields);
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
    await cards.insertMany([{ id: `${n}` }]);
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
