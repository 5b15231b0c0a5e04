/** The state of Zustand, shared between members. */
import type { GossipStore } from '@gossipstore/core';
import { shareState } from '@gossipstore/core/zustand';
import { expect, it } from 'vitest';
import { createStore } from 'zustand/vanilla';
import { collect, errorsOf, meet, member } from './store.js';

interface State {
  theme: unknown;
  todos: string[];
  add(todo: string): void;
}

function app(store: GossipStore, fields?: (keyof State)[]) {
  const state = createStore<State>()((set) => ({
    theme: 'light',
    todos: [],
    add: (todo) => set(({ todos }) => ({ todos: [...todos, todo] })),
  }));
  return { ...state, ...shareState(store, state, { name: 'app', fields }) };
}

it('keeps concurrent changes of different fields, and shows them to both', async () => {
  const stores = [await member(), await member()] as const;
  const [ada, ben] = [app(stores[0]), app(stores[1])];
  await Promise.all([ada.ready, ben.ready]);
  ada.getState().add('milk');
  ben.setState({ theme: 'dark' });
  await meet(...stores);
  for (const { getState } of [ada, ben]) expect(getState()).toMatchObject({ theme: 'dark', todos: ['milk'] });
  expect(await collect(stores[0].conflicts())).toEqual([]);
});

it('does not overwrite stored fields with changes from before they were loaded', async () => {
  const store = await member();
  await store.set('app/todos', ['milk']);
  const { getState, setState, ready } = app(store);
  setState({ theme: 'dark' });
  getState().add('from an empty list');
  await ready;
  expect(getState()).toMatchObject({ theme: 'dark', todos: ['milk'] });
  expect(await store.toArray()).toEqual([
    ['app/theme', 'dark'],
    ['app/todos', ['milk']],
  ]);
});

it('shares only the named fields, until it is stopped', async () => {
  const store = await member();
  const { setState, ready, stop } = app(store, ['todos']);
  await ready;
  setState({ theme: 'dark', todos: ['milk'] });
  stop();
  setState({ todos: [] });
  expect(await store.toArray()).toEqual([['app/todos', ['milk']]]);
});

it('reports a value that cannot be stored', async () => {
  const store = await member();
  const errors = errorsOf(store);
  const { setState, ready } = app(store);
  await ready;
  setState({ theme: Symbol('dark') });
  await expect.poll(() => errors).toHaveLength(1);
});

it('gives all members the initial value of a field that one has removed', async () => {
  const store = await member();
  const apps = [app(store), app(store)];
  await Promise.all(apps.map(({ ready }) => ready));
  for (const theme of ['dark', undefined]) apps[0]?.setState({ theme });
  await expect.poll(() => apps.map(({ getState }) => getState().theme)).toEqual(['light', 'light']);
});

it('stores a change that is made in the callback of a transaction', async () => {
  const store = await member();
  const state = app(store);
  await state.ready;
  await store.transaction(() => state.setState({ theme: 'dark' }));
  expect(await store.get('app/theme')).toBe('dark');
});
