/** Links, the list of stores, and calls that are not awaited before the store is closed. */
import { GossipStore } from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { failure, open, temporaryFolder } from './store.js';

const RELAY = '/ip4/127.0.0.1/tcp/9/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN';
const MEMORY = { storage: 'memory' } as const;

it('makes links that open the same store, and opens the own one without an invitation', async () => {
  const store = await open({ ...MEMORY, relays: [RELAY] }, 'board');
  const link = await store.link({ page: 'https://example.org/board?tab=2#old' });
  expect(link).toMatch(/^https:\/\/example\.org\/board\?tab=2#old\?join=/);
  const joined = await GossipStore.openLink(link, { ...MEMORY, name: 'theirs' });
  expect([joined.id, joined.name]).toEqual([store.id, `theirs (${store.id.slice(0, 8)})`]);
  await joined.close();
  const own = await GossipStore.openLink('https://example.org/board', { ...MEMORY, relays: [], name: 'mine' });
  expect(own.name).toBe('mine');
  await own.close();
  const alone = await open({ ...MEMORY, relays: [] });
  await failure('InvalidOptions', () => alone.link({ page: 'https://example.org/' }));
  await failure('InvalidOptions', () => alone.link());
  await failure('InvalidOptions', () => GossipStore.openLink('no address', { name: 'mine' }));
});

describe('a link', () => {
  const linkOf = async (page: string) => {
    const store = await open({ ...MEMORY, relays: [] });
    return { id: store.id, link: await store.link({ page, withoutRelays: true }) };
  };
  const idAt = async (link: string, directory = temporaryFolder()) => {
    await using store = await GossipStore.openLink(link, { name: 'app', relays: [], storage: { directory } });
    return store.id;
  };

  it('of a stranger never becomes the store of the plain address', async () => {
    const directory = temporaryFolder();
    const { id, link } = await linkOf('https://example.org/');
    expect(await idAt(link, directory)).toBe(id);
    expect(await idAt('https://example.org/', directory)).not.toBe(id);
    expect(await idAt(link, directory)).toBe(id);
  });

  it('does not let a stranger choose the name that the application opens', async () => {
    const storage = { directory: temporaryFolder() };
    const stranger = await open({ ...MEMORY, relays: [] }, 'diary');
    await (await GossipStore.join(await stranger.link({ withoutRelays: true }), { storage })).close();
    expect((await open({ storage, relays: [] }, 'diary')).id).not.toBe(stranger.id);
  });

  it.each(['#/board', '#/board?tab=2', '#tab=2', '?join=team', '#/shop?store=berlin'])(
    'keeps the route %s of the page',
    async (route) => {
      const { id, link } = await linkOf(`https://example.org/${route}`);
      expect(link).toContain(route);
      expect(await idAt(link)).toBe(id);
      expect(await idAt(`https://example.org/${route}`)).not.toBe(id);
    },
  );

  it.each(['%23join=', '%23join%3D', '#/board?join=', '#/?a=1&join=', '#!/b?join=', '?join='])(
    'joins as %s',
    async (form) => {
      const { id, link } = await linkOf('https://example.org/');
      expect(await idAt(link.replace('#join=', form))).toBe(id);
    },
  );

  it.each(['#join=', '#/board?join=abc', '%23join=abc'])('fails with the damaged invitation %s', async (fragment) => {
    await failure('InvalidInvitation', () => idAt(`https://example.org/${fragment}`));
  });

  it.each(['..', 'app%20(2)', 'other'])('fails if it only names the store %s', async (name) => {
    await failure('NoSuchStore', () => idAt(`https://example.org/#store=${name}`));
  });
});

it('writes updates that are not awaited before the store is closed', async () => {
  const other = await open(MEMORY, 'closing');
  const store = await open(MEMORY, 'closing');
  void store.update<number>('n', (n = 0) => n + 1);
  const cards = store.collection<{ title: string }>('cards');
  const { id } = cards.insert({ title: 'a' });
  void cards.update(id, { title: 'b' });
  await store.close();
  expect(await other.get('n')).toBe(1);
  expect((await other.collection<{ title: string }>('cards').view().ready)[0]?.title).toBe('b');
});

it('waits for other replicas until the signal aborts', async () => {
  const store = await open({ ...MEMORY, relays: [] });
  const reason = new Error('nobody came');
  await expect(store.synced({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  await failure('InvalidOptions', () => store.synced({ peers: 0 }));
});
