/** Live queries of TanStack DB over the rows of a store. */
import { gossipCollectionOptions } from '@gossipstore/core/tanstack-db';
import { count, createCollection, createLiveQueryCollection, eq } from '@tanstack/db';
import { expect, it } from 'vitest';
import { open } from './store.js';

interface Todo {
  text: string;
  list: string;
}

it('joins collections, and writes to both sides are seen on the other', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  const rows = store.collection<Todo>('todos');
  const names = store.collection<{ name: string }>('lists');
  const { id: home } = names.insert({ name: 'Home' });
  const { id: milk } = rows.insert({ text: 'milk', list: home });
  const todos = createCollection(gossipCollectionOptions(rows));
  const lists = createCollection(gossipCollectionOptions(names));
  const counted = createLiveQueryCollection({
    startSync: true,
    query: (q) =>
      q
        .from({ todo: todos })
        .innerJoin({ list: lists }, ({ todo, list }) => eq(todo.list, list.id))
        .groupBy(({ list }) => list.name)
        .select(({ todo, list }) => ({ name: list.name, todos: count(todo.id) })),
  });
  await counted.preload();
  const shown = () => counted.toArray.map(({ name, todos }) => [name, todos]);
  expect(shown()).toEqual([['Home', 1]]);

  await todos.insert({ id: 'bread', text: 'bread', list: home }).isPersisted.promise;
  expect(await rows.get('bread')).toMatchObject({ text: 'bread', list: home });
  expect(shown()).toEqual([['Home', 2]]);
  await todos.update(milk, (draft) => {
    draft.text = 'oat milk';
  }).isPersisted.promise;
  expect((await rows.get(milk))?.text).toBe('oat milk');
  await rows.update(milk, { text: 'soy milk' });
  await expect.poll(() => todos.get(milk)?.text).toBe('soy milk');
  await todos.delete(milk).isPersisted.promise;
  expect(await rows.get(milk)).toBeUndefined();
  await rows.delete('bread');
  await expect.poll(shown).toEqual([]);
});

it('copies an item, applies mutations of one turn in their order, and reports a failed insert', async () => {
  const rows = (await open({ relays: [], storage: 'memory' })).collection<Todo>('todos');
  await rows.upsert('a', { text: 'milk', list: 'home' });
  const todos = createCollection(gossipCollectionOptions(rows));
  await todos.preload();
  await todos.insert({ ...(todos.get('a') as Todo), id: 'copy' }).isPersisted.promise;
  const mutations = [todos.update('a', (draft) => Object.assign(draft, { text: 'oat milk' })), todos.delete('a')];
  await Promise.all(mutations.map(({ isPersisted }) => isPersisted.promise));
  const [copy, ...others] = await rows.find();
  expect([Object.keys(copy ?? {}).sort(), others]).toEqual([
    ['conflicts', 'id', 'list', 'text', 'updatedAt', 'updatedBy'],
    [],
  ]);
  const refused = todos.insert({ id: 'long', text: 'x'.repeat(2 ** 24 + 1), list: 'home' });
  await expect(refused.isPersisted.promise).rejects.toMatchObject({ code: 'TooLarge' });
});
