/** The React hooks, with the real React in StrictMode. */
import { resolveObjectURL } from 'node:buffer';
import type { Collection, FieldSibling, StoredFile } from '@gossipstore/core';
import {
  type FieldProps,
  useField,
  useFileUrl,
  useOthers,
  useRow,
  useRows,
  useStatus,
  useValue,
} from '@gossipstore/core/react';
import { type ReactElement, StrictMode } from 'react';
import { renderToString } from 'react-dom/server';
// @ts-expect-error it has no types
import { act, create } from 'react-test-renderer';
import { describe, expect, it } from 'vitest';
import { meet, member, open } from './store.js';

Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true });

interface Item {
  text: string;
  done: boolean;
}

async function render(element: ReactElement): Promise<{
  root: { findByType(type: string): { props: unknown } };
  toJSON(): unknown;
  update(element: ReactElement): void;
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

it('throws instead of rendering for ever if each render makes a new collection', async () => {
  const store = await member();
  store.collection('items').insert({});
  const List = () => `${useRows(store.collection('items', { upgrade: () => ({}) })).length}`;
  await expect(render(<List />)).rejects.toThrow(/outside the component/);
});

it('renders one URL for each file, and revokes it', async () => {
  const store = await member();
  const urls = new Set<string>();
  let onUrl = () => {};
  function Photo() {
    const { url } = useFileUrl(useValue<StoredFile>(store, 'photo'));
    if (url && !urls.has(url) && urls.add(url)) onUrl();
    return url ?? 'none';
  }
  const photo = await render(<Photo />);
  for (const text of ['first', 'second']) {
    const rendered = new Promise<void>((resolve) => (onUrl = resolve));
    await act(() => store.set('photo', new Blob([text])));
    await rendered;
    expect(await resolveObjectURL(photo.toJSON() as string)?.text()).toBe(text);
  }
  await act(async () => photo.unmount());
  expect([...urls].map(resolveObjectURL)).toEqual([undefined, undefined]);
});

describe('useField', () => {
  async function editor() {
    const [ada, ben] = [await member(), await member()];
    const items = ada.collection<Item>('items');
    await items.insertMany([
      { id: 'a', text: 'milk' },
      { id: 'b', text: 'bread' },
    ]);
    await Promise.all([items.view().ready, meet(ada, ben)]);
    const Input = ({ id }: { id: string }) => <input {...useField(items, useRow(items, id), 'text')} />;
    const { root, update } = await render(<Input id="a" />);
    const props = () => root.findByType('input').props as FieldProps;
    return {
      ada,
      ben,
      items,
      props,
      type: (value: string) => act(async () => props().onChange({ target: { value } })),
      select: (id: string) =>
        act(async () =>
          update(
            <StrictMode>
              <Input id={id} />
            </StrictMode>,
          ),
        ),
      texts: async () => (await items.find()).map(({ text }) => text),
    };
  }

  it('shows the text of another member only after the focus has left, and keeps both', async () => {
    const { ada, ben, items, props, type } = await editor();
    await type('milk,');
    await ben.collection<Item>('items').update('a', { text: 'cheese' });
    await act(() => meet(ada, ben));
    expect(props().value).toBe('milk,');
    await type('milk, 2 l');
    await act(async () => props().onBlur());
    const row = await act(() => items.get('a'));
    expect(row.conflicts.text.map(({ value }: FieldSibling) => value).sort()).toEqual(['cheese', 'milk, 2 l']);
    expect(props().value).toBe(row.text);
  });

  it('follows another row at once', async () => {
    const { props, type, select, texts } = await editor();
    await type('milk!');
    await select('b');
    expect(props().value).toBe('bread');
    await type('rye');
    await select('missing');
    await type('lost');
    expect([props().value, await texts()]).toEqual(['', ['milk!', 'rye']]);
  });

  it("follows this tab's updates and undo at once, and leaves other fields alone", async () => {
    const { ada, items, props, type } = await editor();
    await type('milk!');
    await act(() => ada.undo());
    expect(props().value).toBe('milk');
    await type('oat');
    await act(() => items.update('a', { done: true }));
    await type('oat milk');
    expect(await items.get('a')).toMatchObject({ text: 'oat milk', done: true });
    await act(() => items.update('a', { text: '' }));
    expect(props().value).toBe('');
    await type('draft');
    await act(() =>
      ada.transaction((tx) => tx.collection(ada.collection<Item>('items', {})).update('a', { text: 'sent' })),
    );
    expect(props().value).toBe('sent');
  });
});
