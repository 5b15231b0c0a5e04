/** Undo and redo of what this tab has changed. */
import type { Collection, GossipStore } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { History, type Reversal } from '../ts/operations/history.js';
import { open } from './store.js';

interface Card {
  title: string;
  likes: number;
}

/** A store with a view of everything, so that all of its changes are recorded. */
async function viewed(): Promise<{ store: GossipStore; all: () => Record<string, unknown> }> {
  const store = await open();
  const view = store.view({ prefix: '' });
  await view.ready;
  return { store, all: () => Object.fromEntries(view.current) };
}

/** Waits until the next change is not undone together with the last one. */
const pause = () => new Promise((resolve) => setTimeout(resolve, 550));

it('groups changes without a pause, and forgets undone steps after the next change', async () => {
  const history = new History();
  const restored: Reversal[][] = [];
  const restorer = { restore: async (reversals: readonly Reversal[]) => void restored.push([...reversals]) };
  const written = Promise.resolve();
  history.record({ restorer, target: 'a', before: 1, after: 2 }, written, 0);
  history.record({ restorer, target: 'a', before: 2, after: 3 }, written, 400);
  history.record({ restorer, target: 'b', before: undefined, after: 1 }, written, 800);
  history.record({ restorer, target: 'b', before: 1, after: 2 }, written, 2_000);
  history.record({ restorer, target: 'c', before: 1, after: 2 }, Promise.reject(new Error('not stored')), 4_000);
  await written;
  await Promise.all([history.undo(), history.undo(), history.undo()]);
  expect(restored).toEqual([
    [{ target: 'b', from: 2, to: 1 }],
    [
      { target: 'b', from: 1, to: undefined },
      { target: 'a', from: 3, to: 1 },
    ],
  ]);
  expect([history.canUndo, history.canRedo]).toEqual([false, true]);
  await history.redo();
  expect(restored.at(-1)).toEqual([
    { target: 'a', from: 1, to: 3 },
    { target: 'b', from: undefined, to: 1 },
  ]);
  history.record({ restorer, target: 'a', before: 3, after: 4 }, written, 5_000);
  expect([history.canUndo, history.canRedo]).toEqual([true, false]);
});

it('undoes writes, transactions and counters, except where somebody has written since', async () => {
  const { store, all } = await viewed();
  await store.set('a', 1);
  await pause();
  await store.transaction((tx) => {
    tx.set('a', 2);
    tx.set('b', { n: 2 });
  });
  await store.counter('n').increment(5);
  await store.delete('a');
  await store.undo();
  expect(all()).toEqual({ a: 1, n: 0 });
  await store.redo();
  expect(all()).toEqual({ b: { n: 2 }, n: 5 });
  await store.setMany([['b', 'by somebody else']]);
  await store.undo();
  await store.undo();
  expect(all()).toEqual({ b: 'by somebody else', n: 0 });
  expect(store.canUndo).toBe(false);
  await store.undo();
});

it('undoes what was done to rows', async () => {
  const store = await open();
  const cards: Collection<Card> = store.collection<Card>('cards');
  await cards.view().ready;
  const id = cards.insert({ title: 'milk' });
  await pause();
  await cards.update(id, { title: 'oat milk' });
  await cards.counter(id, 'likes').increment(3);
  await pause();
  await cards.delete(id);
  expect(cards.get(id)).toBeUndefined();
  await store.undo();
  expect(cards.get(id)).toMatchObject({ title: 'oat milk', likes: 3 });
  await store.redo();
  expect(await store.toArray()).toEqual([]);
  await store.undo();
  await store.undo();
  expect(cards.get(id)).toMatchObject({ title: 'milk', likes: 0 });
  await store.undo();
  expect(cards.get(id)).toBeUndefined();
});
