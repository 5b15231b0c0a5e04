/** Live queries of TanStack DB over the rows of a store. */
import { gossipCollectionOptions } from '@gossipstore/core/tanstack-db';
import { count, createCollection, createLiveQueryCollection, eq } from '@tanstack/db';
import { expect, it } from 'vitest';
import { open, temporaryFolder } from './store.js';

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

it('fails to load from a store that is closed meanwhile', async () => {
  const store = await open({ relays: [], storage: { directory: temporaryFolder() } });
  const rows = store.collection('rows');
  await rows.insertMany(Array.from({ length: 2_500 }, () => ({})));
  const todos = createCollection(gossipCollectionOptions(rows));
  const preloaded = expect(todos.preload()).rejects.toMatchObject({ code: 'Closed' });
  await store.close();
  await preloaded;
  expect(todos.status).toBe('error');
});

it('loads again after a cleanup, also after one during the load', async () => {
  const rows = (await open({ relays: [], storage: 'memory' })).collection('rows');
  await rows.insert({ id: 'a' });
  const todos = createCollection({ ...gossipCollectionOptions(rows), startSync: true });
  await todos.cleanup();
  await rows.insert({ id: 'b' });
  expect(todos.status).toBe('cleaned-up');
  await todos.preload();
  expect([...todos.keys()]).toEqual(['a', 'b']);
});

it('stores the changes inside a draft, and a removed property', async () => {
  type Task = { list: number[]; tags: Set<string>; place: { x: number; y: number }; note?: string };
  const rows = (await open({ relays: [], storage: 'memory' })).collection<Task>('rows');
  await rows.insert({ id: 'a', list: [1], tags: new Set(['x']), place: { x: 1, y: 1 }, note: 'soon' });
  const tasks = createCollection(gossipCollectionOptions(rows));
  await tasks.preload();
  await tasks.update('a', (draft) => {
    draft.list.push(2);
    draft.tags.add('y');
    draft.place.x = 2;
    delete draft.note;
  }).isPersisted.promise;
  const changed = { list: [1, 2], tags: new Set(['x', 'y']), place: { x: 2, y: 1 } };
  for (const row of [await rows.get('a'), tasks.get('a')]) {
    expect(row).toMatchObject(changed);
    expect(row).not.toHaveProperty('note');
  }
});

it('gives up the rows of a store that is forgotten, and keeps those of a closed one', async () => {
  for (const [end, state] of [
    ['forget', ['error', 0]],
    ['close', ['ready', 1]],
  ] as const) {
    const store = await open({ relays: [], storage: 'memory' });
    await store.collection('rows').insert({});
    const todos = createCollection(gossipCollectionOptions(store.collection('rows')));
    await todos.preload();
    await (end === 'forget' ? store.forget({ discard: true }) : store.close());
    expect([todos.status, todos.size]).toEqual(state);
  }
});
