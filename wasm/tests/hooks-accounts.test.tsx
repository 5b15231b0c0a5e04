/** Hooks follow their store through a lock, a sign-out and another person's sign-in. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { useAccount, useDoc, useStore, useView } from '@gossipstore/core/react';
import type { OpenDoc } from '@gossipstore/core/yjs';
import { useEffect } from 'react';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Relay } from './accounts.js';
import { noteOf, schema, textOf } from './notes.js';
import { act, render, shows } from './render.js';
import { open } from './store.js';

const relay = new Relay();
beforeAll(async () => void (await relay.start()));
afterAll(() => relay.destroy());

/** Signs a person up, with a row that has the person's name as its id. */
async function signUp(device: object, name: string) {
  const created = await Account.create({ ...device, name, encrypt: true });
  onTestFinished(() => created.account.close());
  const store = await GossipStore.open('notes', { account: created.account });
  await store.collection('rows').insert({ id: name });
  await store.close();
  return created;
}

function Rows({ store }: { store: ReturnType<typeof useStore<GossipStore>> }) {
  const { data } = useView(store.data?.collection('rows').view());
  return store.error?.code ?? (data ? `rows: ${data.map(({ id }) => id)}` : 'loading');
}

it('opens a store when its account is unlocked, and hides it while that is locked', async () => {
  const device = relay.device();
  const { account, phrase } = await signUp(device, 'Ada');
  await account.lock();
  let store: GossipStore | undefined;
  function App() {
    const me = useAccount(() => Account.current(device)).data;
    const live = useStore(me?.id, () => GossipStore.open('notes', { account: me }));
    store = live.data;
    return <Rows store={live} />;
  }
  const page = await render(<App />);
  for (const id of ['x', 'y']) {
    await shows(page, 'Locked');
    await act(() => account.unlock({ phrase }));
    await shows(page, id === 'x' ? 'rows: Ada' : 'rows: Ada,x');
    await act(async () => void (await store?.collection('rows').insert({ id })));
    await act(() => account.lock());
  }
  page.unmount();
});

it('shows the error of an account that does not open', async () => {
  const device = relay.device();
  await (await Account.create(device)).account.close();
  const { directory } = device.storage;
  for (const folder of readdirSync(directory)) writeFileSync(join(directory, folder, 'CURRENT'), 'damaged');
  const App = () => useAccount(() => Account.current(device)).error?.code ?? 'loading';
  const page = await render(<App />);
  await shows(page, 'StorageUnreadable');
  page.unmount();
});

it.each(['a value of the render', 'a call'])(
  'shows each person their own store, with the account from %s',
  async (source) => {
    const device = relay.device();
    const { account } = await signUp(device, 'Ada');
    function App() {
      const me = useAccount(() => Account.current(device)).data;
      const openNotes = async () => {
        const account = source === 'a call' ? await Account.current(device) : me;
        return GossipStore.open('notes', account ? { account } : { storage: 'memory' });
      };
      return <Rows store={useStore('notes', openNotes)} />;
    }
    const page = await render(<App />);
    await shows(page, 'rows: Ada');
    await act(() => account.signOut());
    await shows(page, 'rows: ');
    await act(async () => void (await signUp(device, 'Ben')));
    await shows(page, 'rows: Ben');
    page.unmount();
  },
);

it('takes the rows of a store that was opened elsewhere off the screen at a lock', async () => {
  const { account } = await signUp(relay.device(), 'Ada');
  const view = (await GossipStore.open('notes', { account })).collection('rows').view();
  const App = () => String(useView(view).error?.code ?? view.current.length);
  const page = await render(<App />);
  await shows(page, '1');
  await act(() => account.lock());
  await shows(page, 'Locked');
  page.unmount();
});

it('does not create a store again that was forgotten', async () => {
  let store: GossipStore | undefined;
  function App() {
    const live = useStore('forgotten', (name) => GossipStore.open(name, { storage: 'memory' }));
    store = live.data;
    return <Rows store={live} />;
  }
  const page = await render(<App />);
  await shows(page, 'rows: ');
  await act(async () => store?.forget({ discard: true }));
  await shows(page, 'Forgotten');
  page.unmount();
});

it('stores the typing of an editor whose cleanup destroys the document', async () => {
  const store = await open({ schema, storage: 'memory' });
  await store.collection('notes').insert({ id: 'r' });
  const { body } = await noteOf(store);
  let typed: OpenDoc['doc'] | undefined;
  function Editor({ doc }: OpenDoc) {
    useEffect(() => () => doc.destroy(), [doc]);
    typed = doc;
    return 'editor';
  }
  function App() {
    const { data } = useDoc(body);
    return data ? <Editor {...data} /> : 'loading';
  }
  const page = await render(<App />);
  await shows(page, 'editor');
  typed?.getText().insert(0, 'Three leeks');
  expect(await textOf(store)).toBe('Three leeks');
  page.unmount();
});

it('replaces the members and the list of stores by the error of a sign-out', async () => {
  const { account } = await signUp(relay.device(), 'Ada');
  const store = await GossipStore.open('notes', { account });
  function App() {
    const lives = useView<readonly unknown[]>([store.members, account.stores, store.presence.others]);
    return lives.map(({ data, error }) => error?.code ?? data?.length ?? 'loading').join();
  }
  const page = await render(<App />);
  await shows(page, '1,1,0');
  await act(() => account.signOut());
  await shows(page, 'SignedOut,SignedOut,SignedOut');
  page.unmount();
});
