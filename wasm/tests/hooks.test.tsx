/** The React hooks, with the real React in StrictMode. */

import { resolveObjectURL } from 'node:buffer';
import type { Collection, Sibling, StoredFile } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import {
  type FieldProps,
  useAccount,
  useDoc,
  useField,
  useFileUrl,
  useStatus,
  useStore,
  useText,
  useView,
} from '@gossipstore/core/react';
import { connect } from '@gossipstore/core/testing';
import type { OpenDoc } from '@gossipstore/core/yjs';
import { StrictMode } from 'react';
import { renderToString } from 'react-dom/server';
import { describe, expect, it } from 'vitest';
import { noteOf, editor as openNote, schema } from './notes.js';
import { act, render, shows } from './render.js';
import { meet, member, open } from './store.js';

interface Item {
  text: string;
  done?: boolean;
}

it('renders the account of the device, from signing in to signing out', async () => {
  let account: Account | undefined;
  function Person() {
    const { data, loading } = useAccount(async () => (account?.status === 'closed' ? undefined : account));
    const names = useView(data?.stores).data?.map(({ name }) => name);
    return loading ? 'loading' : data ? `${data.name}: ${names}` : 'nobody';
  }
  const page = await render(<Person />);
  expect(page.toJSON()).toBe('nobody');
  await act(async () => {
    ({ account } = await Account.create({ relays: [], storage: 'memory' }));
    await account.setName('Ann');
    await open({ account }, 'notes');
  });
  expect(page.toJSON()).toBe('Ann: notes');
  await act(() => account?.signOut());
  expect(page.toJSON()).toBe('nobody');
  page.unmount();
});

it('renders rows, values, status and others, and follows each change', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  const items: Collection<Item> = store.collection<Item>('items');
  let renders = 0;
  function List() {
    renders += 1;
    const { data: rows = [] } = useView(items.view({ where: { done: null }, orderBy: 'text' }));
    const text = `${useView(store.view<string>('title')).data}: ${rows.map(({ text }) => text)} ${useView(store.presence.others).data?.length}`;
    return <WithPeers text={text} />;
  }
  // Its renders are not counted, because each write changes the status.
  function WithPeers({ text }: { text: string }) {
    return `${text} ${useStatus(store).peers.length}`;
  }
  const list = await render(<List />);
  expect(list.toJSON()).toBe('undefined:  0 0');
  let milk = '';
  await act(async () => {
    milk = items.insert({ text: 'milk' }).id;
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
  const store = await open({ relays: [], storage: 'memory' });
  const items: Collection<Item> = store.collection<Item>('items');
  items.insert({ text: 'milk', done: false });
  await store.set('title', 'Shopping');
  await Promise.all([items.view().ready, store.view('title').ready]);
  const List = () => `${useView(store.view('title')).data} ${useView(items.view()).loading}`;
  expect(renderToString(<List />)).toBe('undefined true');
});

it('throws instead of rendering for ever if each render makes a new filter', async () => {
  const store = await member();
  store.collection('items').insert({});
  const List = () => `${useView(store.collection('items').view({ filter: () => true })).loading}`;
  await expect(render(<List />)).rejects.toThrow(/useMemo/);
});

it('renders one URL for each file, and revokes it', async () => {
  const store = await member();
  const urls = new Set<string>();
  let onUrl = () => {};
  function Photo() {
    const { url } = useFileUrl(useView(store.view<StoredFile>('photo')).data);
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

it('reads a file again from the store that was opened in place of a closed one', async () => {
  const first = await member();
  const second = await member({}, first.name);
  await first.set('photo', new Blob(['photo']));
  const [closed, current] = [await first.get<StoredFile>('photo'), await second.get<StoredFile>('photo')];
  await first.close();
  function Photo({ file }: { file: StoredFile | undefined }) {
    const { url, error } = useFileUrl(file);
    return url ? 'shown' : error ? 'failed' : 'loading';
  }
  const page = await render(<Photo file={closed} />);
  await shows(page, 'failed');
  await act(async () =>
    page.update(
      <StrictMode>
        <Photo file={current} />
      </StrictMode>,
    ),
  );
  await shows(page, 'shown');
  await act(async () => page.unmount());
});

it('opens a store once for each key, and closes it after its last component', async () => {
  const opened: Awaited<ReturnType<typeof open>>[] = [];
  const openNamed = async (name: string) => {
    const store = await open({ storage: 'memory' }, name);
    opened.push(store);
    await store.set('title', name);
    return store;
  };
  function Titles({ names }: { names: string[] }) {
    const stores = useStore(names, (name) => openNamed(name));
    return useView(stores.map(({ data }) => data?.view('title')))
      .map(({ data }, i) => data ?? stores[i]?.error?.code)
      .join();
  }
  const titles = await render(<Titles names={['a', 'b', '']} />);
  await shows(titles, 'a,b,InvalidOptions');
  await act(async () =>
    titles.update(
      <StrictMode>
        <Titles names={['b']} />
      </StrictMode>,
    ),
  );
  await expect.poll(() => opened[0]?.has('title').catch(({ code }) => code)).toBe('Closed');
  expect([titles.toJSON(), opened.length, await opened[1]?.has('title')]).toEqual(['b', 2, true]);
  await act(async () => titles.unmount());
});

it('is loading, and never empty, until the store has arrived', async () => {
  const ada = await member();
  const ben = await member({ relays: ['ws://127.0.0.1:1'] });
  await ada.collection('items').insert({});
  const rendered = new Set<unknown>();
  function Counts() {
    const counts = useView([ben.collection('items').view(), ben.collection('none').view()]).map(
      ({ data }) => data?.length,
    );
    rendered.add(counts[0]);
    return counts.join();
  }
  const counts = await render(<Counts />);
  await act(() => ben.collection('items').view().ready);
  expect(counts.toJSON()).toBe(',');
  await act(() => connect(ada, ben));
  await shows(counts, '1,0');
  expect([...rendered]).toEqual([undefined, 1]);
});

it('keeps a document open through edits, and opens it again when its row returns', async () => {
  const store = await member({ schema });
  const notes = store.collection('notes');
  await notes.insertMany([{ id: 'r' }]);
  const opened: OpenDoc[] = [];
  function Body() {
    const { data } = useDoc(useView(notes.row('r')).data?.body);
    if (data && !opened.includes(data)) opened.push(data);
    return data ? `${opened.length} ${data.doc.getText()}` : 'none';
  }
  const body = await render(<Body />);
  await shows(body, '1 ');
  opened[0]?.doc.getText().insert(0, 'milk');
  await shows(body, '1 milk');
  await act(() => notes.delete('r'));
  await expect.poll(() => opened[0]?.signal.aborted).toBe(true);
  await act(() => store.undo());
  await shows(body, '2 milk');
  await act(async () => body.unmount());
  await expect.poll(() => opened[1]?.signal.aborted).toBe(true);
});

describe('useText', () => {
  it('follows the texts of a list, and keeps each text until the next is read', async () => {
    const store = await member({ schema });
    const notes = store.collection('notes');
    const { text } = await openNote(store);
    text.insert(0, 'milk');
    const rendered = new Set<string>();
    function Texts() {
      const texts = useText(useView(notes.view()).data?.map(({ body }) => body) ?? []);
      const shown = texts.map(({ data }) => `[${data ?? 'loading'}]`).join('');
      rendered.add(shown);
      return shown;
    }
    const list = await render(<Texts />);
    await shows(list, '[milk]');
    rendered.clear();
    text.insert(0, 'oat ');
    await shows(list, '[oat milk]');
    expect(rendered).not.toContain('[loading]');
    await act(() => notes.insert({ id: 'a' }));
    await shows(list, '[][oat milk]');
    await act(async () => list.unmount());
  });

  it('renders the error of a text that cannot be read', async () => {
    const store = await member({ schema });
    await store.collection('notes').insert({ id: 'r' });
    const { body } = await noteOf(store);
    await store.collection('notes').delete('r');
    const Text = () => `${useText(body).error?.code} ${useText(undefined).loading}`;
    await shows(await render(<Text />), 'NoSuchRow true');
  });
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
    const Input = ({ id }: { id: string }) => <input {...useField(items, useView(items.row(id)).data, 'text')} />;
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
    expect(row.conflicts.text.map(({ value }: Sibling) => value).sort()).toEqual(['cheese', 'milk, 2 l']);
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
    await act(() => ada.transaction((tx) => tx.collection('items').update('a', { text: 'sent' })));
    expect(props().value).toBe('sent');
  });
});

it('renders `hasMore` and `total` of a list, and keeps it while the next one loads', async () => {
  const items = (await open()).collection<Item>('items');
  await items.insertMany(['a', 'b', 'c'].map((text) => ({ text, done: text === 'c' })));
  const rendered: string[] = [];
  function List({ done }: { done: boolean }) {
    const view = items.view({ where: { done }, limit: 1, count: true });
    const { data, hasMore, total, isPrevious } = useView(view, { keepPrevious: true });
    const text = data
      ? `${data[0]?.text} of ${total}${hasMore ? ', more' : ''}${isPrevious ? ', old' : ''}`
      : 'loading';
    if (rendered.at(-1) !== text) rendered.push(text);
    return text;
  }
  const page = await render(<List done={false} />);
  await shows(page, 'a of 2, more');
  await act(async () =>
    page.update(
      <StrictMode>
        <List done />
      </StrictMode>,
    ),
  );
  await shows(page, 'c of 1');
  expect(rendered).toEqual(['loading', 'a of 2, more', 'a of 2, more, old', 'c of 1']);
  page.unmount();
});
