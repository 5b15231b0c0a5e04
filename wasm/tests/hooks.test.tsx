/** The React hooks, with the real React in StrictMode. */
import { type Collection, GossipStore } from '@gossipstore/core';
import { useField, useOthers, useRows, useStatus, useValue } from '@gossipstore/core/react';
import { type ReactElement, StrictMode } from 'react';
import { renderToString } from 'react-dom/server';
// @ts-expect-error it has no types
import { act, create } from 'react-test-renderer';
import { expect, it } from 'vitest';
import { open } from './store.js';

Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true });

interface Item {
  text: string;
  done: boolean;
}

async function render(element: ReactElement): Promise<{
  root: { findByType(type: string): { props: unknown } };
  toJSON(): unknown;
  unmount(): void;
}> {
  let rendered: unknown;
  await act(async () => {
    rendered = create(<StrictMode>{element}</StrictMode>);
  });
  return rendered as never;
}

it('renders rows, values, status and others, and follows each change', async () => {
  const store = await open<unknown>({ relays: [], storage: 'memory' });
  const items: Collection<Item> = store.collection<Item>('items', { defaults: { done: false } });
  let renders = 0;
  function List() {
    renders += 1;
    const rows = useRows(items, { where: { done: false }, orderBy: 'text' });
    return `${useValue<string>(store, 'title')}: ${rows.map(({ text }) => text)} ${useOthers(store).length} ${useStatus(store).peers.length}`;
  }
  const list = await render(<List />);
  expect(list.toJSON()).toBe('undefined:  0 0');
  let milk = '';
  await act(async () => {
    milk = items.insert({ text: 'milk' });
    items.insert({ text: 'bread' });
    await store.set('title', 'Shopping');
  });
  expect(list.toJSON()).toBe('Shopping: bread,milk 0 0');
  const before = renders;
  await act(() => store.set('elsewhere', 1));
  expect(renders).toBe(before);
  await act(() => items.update(milk, { done: true }));
  expect(list.toJSON()).toBe('Shopping: bread 0 0');
  await act(async () => list.unmount());
});

it('renders nothing of the store on the server and in hydration, even if it is loaded', async () => {
  const store = await open<unknown>({ relays: [], storage: 'memory' });
  const items: Collection<Item> = store.collection<Item>('items');
  items.insert({ text: 'milk', done: false });
  await store.set('title', 'Shopping');
  await Promise.all([items.view().ready, store.view('title').ready]);
  const List = () => `${useValue(store, 'title')} ${useRows(items).length}`;
  expect(renderToString(<List />)).toBe('undefined 0');
});

it('keeps the typed text of a field until it loses the focus', async () => {
  const store = await open<unknown>({ relays: [], storage: 'memory' });
  const items: Collection<Item> = store.collection<Item>('items');
  await items.view().ready;
  const id = items.insert({ text: 'milk' });
  function Input() {
    const [row] = useRows(items);
    return row ? <input {...useField(items, row, 'text')} /> : null;
  }
  const { root, unmount } = await render(<Input />);
  const input = () =>
    root.findByType('input').props as { value: string; onChange(event: unknown): void; onBlur(): void };
  expect(input().value).toBe('milk');
  await act(async () => input().onChange({ target: { value: 'oat milk' } }));
  expect([input().value, items.get(id)?.text]).toEqual(['oat milk', 'oat milk']);
  // Another opening of the store edits the row as it was shown there.
  const other = await GossipStore.open(store.name, { storage: 'memory' });
  await act(async () => input().onChange({ target: { value: 'oat milk, 1 l' } }));
  await act(async () => input().onBlur());
  await expect.poll(() => items.get(id)?.text).toBe('oat milk, 1 l');
  expect(input().value).toBe('oat milk, 1 l');
  await other.close();
  await act(async () => unmount());
});
