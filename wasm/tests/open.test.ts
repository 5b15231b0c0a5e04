/**
 * Opening and closing stores: options, sharing a store within a page, and the state after closing.
 */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { GossipStore } from '@gossipstore/core';
import { refusals } from '@gossipstore/core/inspect';
import { expect, it } from 'vitest';
import { collect, failure, NOTHING_REFUSED, open } from './store.js';

it('opens a store with a name and nothing else', async () => {
  const store = await open({}, 'groceries');
  expect(store.name).toBe('groceries');
  expect(store.size).toBe(0);
  expect(store.status).toMatchObject({
    tab: 'leader',
    network: 'offline',
    peers: [],
    storage: { kind: 'memory', persisted: false, usedBytes: 0 },
    relays: [],
    pending: 0,
  });
  expect([refusals(store), 'refused' in store.status]).toEqual([NOTHING_REFUSED, false]);
});

it('accepts limits for values in memory, but never evicts values that are not stored elsewhere', async () => {
  const store = await GossipStore.open('shopping-list', {
    relays: [],
    cache: { maxItems: 10_000, maxMemoryBytes: 32 * 1024 * 1024 },
  });
  await store.close();
  const small = await open({ cache: { maxItems: 1 } });
  await small.setMany([
    ['a', 1],
    ['b', 2],
  ]);
  expect(await small.getMany(['a', 'b'])).toEqual([1, 2]);
  for (const cache of [
    undefined,
    {},
    { maxMemoryBytes: 1 },
    { maxItems: Number.POSITIVE_INFINITY, maxMemoryBytes: 1.5 },
  ]) {
    await open({ cache });
  }
});

it.each<[unknown, RegExp]>([
  [null, /pass an object/],
  [10, /pass an object/],
  [{ maxItem: 1 }, /maxItem.*maxItems, maxMemoryBytes/],
  [{ maxItems: 0 }, /maxItems must be a number from 1 up, not 0/],
  [{ maxItems: 1.5 }, /maxItems .*whole number/],
  [{ maxItems: '10' }, /maxItems .*not "10"/],
  [{ maxMemoryBytes: -1 }, /maxMemoryBytes must be a number from 1 up, not -1/],
  [{ maxMemoryBytes: Number.NaN }, /maxMemoryBytes/],
  [{ maxItems: Number.POSITIVE_INFINITY, maxMemoryBytes: Number.POSITIVE_INFINITY }, /without any limit/],
  [{ maxItems: Number.POSITIVE_INFINITY }, /without any limit/],
])('rejects the cache %j and says why', async (cache, message) => {
  const error = await failure('InvalidOptions', () => GossipStore.open('x', { cache } as object));
  expect(error.message).toMatch(message);
  await open({}, 'x');
});

it.each([
  ['no name', undefined, {}],
  ['an empty name', '', {}],
  ['a name that is no string', 7, {}],
  ['half a character in the name', '\ud800', {}],
  ['options that are no object', 'x', 'relays'],
  ['null for options', 'x', null],
  ['a misspelt option', 'x', { relay: [] }],
  ['relays that are no array', 'x', { relays: '/ip4/127.0.0.1' }],
  ['a relay that is no string', 'x', { relays: [7] }],
])('rejects %s', async (_, name, options) => {
  await failure('InvalidOptions', () => GossipStore.open(name as string, options as object));
});

it('accepts all ICE servers that a browser accepts', async () => {
  for (const ice of [
    [],
    [{ urls: 'stun:stun.example.org' }],
    [{ urls: ['turn:turn.example.org', 'turns:turn.example.org:443?transport=tcp'], username: 'u', credential: 'c' }],
    // Formats that providers use.
    [{ url: 'stun:stun.example.org', urls: 'stun:stun.example.org' }],
    [{ urls: 'turn:turn.example.org', username: 'u', credential: 'c', credentialType: 'password', region: 'eu' }],
  ]) {
    await open({ ice });
  }
});

it.each<[unknown, RegExp]>([
  ['stun:stun.example.org', /not an array/],
  [[null], /pass an object/],
  [[{ url: 'stun:stun.example.org' }], /no option `url`; the options are urls/],
  [[{ urls: [] }], /names no server/],
  [[{ urls: 'stun.example.org' }], /`stun\.example\.org` is not an address such as stun:/],
  [[{ urls: 'stun://stun.example.org' }], /is not an address/],
  [[{ urls: ['stun:stun.example.org', 7] }], /`7` is not an address/],
  [[{ urls: 'turn:turn.example.org', username: 'u' }], /needs `username` and `credential`/],
])('rejects the ICE servers %j and says why', async (ice, message) => {
  const error = await failure('InvalidOptions', () => GossipStore.open('x', { ice } as object));
  expect(error.message).toMatch(message);
  await open({}, 'x');
});

it.each([
  'example.org',
  'ftp://example.org',
  'wss://',
  '/ip4/127.0.0.1/tcp/9091',
  '/ip4/999.0.0.1/tcp/9091/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  '/ip4/127.0.0.1/tcp/9091/ws/p2p/nobody',
  '',
])('rejects the relay address %j and names it', async (address) => {
  const error = await failure('InvalidOptions', () => GossipStore.open('x', { relays: [address] }));
  expect(error.message).toContain(address);
  // The failed attempt leaves nothing behind.
  await open({}, 'x');
});

it('shares an open store within the page, even between two copies of the package, until the last handle is closed', async () => {
  const name = 'shared';
  const folder = mkdtempSync(join(tmpdir(), 'gossipstore-copy-'));
  try {
    cpSync(fileURLToPath(new URL('../dist', import.meta.url)), folder, { recursive: true });
    const copy: { GossipStore: typeof GossipStore } = await import(pathToFileURL(join(folder, 'index.js')).href);
    expect(copy.GossipStore).not.toBe(GossipStore);

    const [one, two] = await Promise.all([GossipStore.open(name), GossipStore.open(name)]);
    await one.set('k', 1);
    const three = await copy.GossipStore.open(name);
    expect([await two.get('k'), await three.get('k'), three.size, three.id]).toEqual([1, 1, 1, one.id]);
    expect(three.presence.id).toBe(one.presence.id);

    const changes = collect(one.changes());
    await one.close();
    await one.close();
    expect(await changes).toEqual([]);
    await failure('Closed', () => one.get('k'));
    await two.close();
    expect(await three.get('k')).toBe(1);
    await three.close();
    // The data was only in memory, so it is gone.
    const reopened = await open({}, name);
    expect(reopened.size).toBe(0);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

it('waits for a store that is closing, and closes one whose opening was not awaited', async () => {
  const name = 'hot reload';
  const first = await GossipStore.open(name);
  await first.set('k', 1);
  void first.close();
  const second = await GossipStore.open(name);
  expect(second.size).toBe(0);
  await second.close();

  // React does this in StrictMode: it sets an effect up, cleans it up and sets it up again at once.
  const opening = GossipStore.open(name);
  const taken = opening.then((store) => store.close());
  const again = await GossipStore.open(name);
  await taken;
  await again.set('k', 1);
  expect(await again.get('k')).toBe(1);
  await again.close();
});

it('reports to each handle of a store the changes that it watches', async () => {
  const [one, two] = [await open({}, 'watched'), await open({}, 'watched')];
  const [ones, twos] = [one.changes({ prefix: 'a' }), two.changes({ prefix: 'b' })];
  await one.set('a', 1);
  await two.set('b', 2);
  expect((await ones.next()).value).toMatchObject({ key: 'a', value: 1 });
  expect((await twos.next()).value).toMatchObject({ key: 'b', value: 2 });
  await one.close();
  await two.set('b', 3);
  expect((await twos.next()).value).toMatchObject({ key: 'b', value: 3 });
});

it('rejects a secret that is not random', async () => {
  const { message } = await failure('InvalidOptions', () => GossipStore.open('zeros', { secret: new Uint8Array(32) }));
  expect(message).toMatch(/draw it once .* and keep it/);
});

it('rejects another store under the name of an open one', async () => {
  const name = 'taken';
  const store = await open({}, name);
  await failure('NameTaken', () =>
    GossipStore.open(name, { secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3) }),
  );
  await store.set('k', 1);
  await store.close();
  const other = await open({ secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3) }, name);
  expect(other.id).not.toBe(store.id);
});

it('separates stores with different names', async () => {
  const [one, two] = await Promise.all([open(), open()]);
  await one.set('k', 'one');
  await two.set('k', 'two');
  expect([await one.get('k'), await two.get('k')]).toEqual(['one', 'two']);
});

it('fails every call after `close`, except `close` itself', async () => {
  const store = await open();
  await store.set('k', 1);
  const closing = store.close();
  const calls: (() => unknown)[] = [
    () => store.set('k', 2),
    () => store.get('k'),
    () => store.has('k'),
    () => store.delete('k'),
    () => store.clear({ everywhere: true }),
    () => store.setMany([['k', 2]]),
    () => store.getMany(['k']),
    () => store.deleteMany(['k']),
    () => store.getSiblings('k'),
    () => store.transaction((tx) => tx.set('k', 2)),
    () => collect(store.entries()),
    () => collect(store.conflicts()),
    () => store.changes(),
  ];
  for (const call of calls) await failure('Closed', call);
  await closing;
  for (const call of calls) await failure('Closed', call);
  await store.close();
});

it('completes calls made before `close`', async () => {
  const store = await open();
  const written = store.set('k', 1);
  await store.close();
  await written;
});

it('completes a transaction of many turns before `close`, and the write behind it', async () => {
  const store = await open();
  const inserted = store.transaction((tx) => {
    for (let n = 0; n < 20_000; n += 1) tx.collection('rows').insert({ n });
  });
  await Promise.all([inserted, store.set('k', 1), store.close()]);
});

it('closes at the end of an `await using` block', async () => {
  const opened = await open({}, 'scoped');
  {
    await using store = opened;
    await store.set('k', 1);
  }
  await failure('Closed', () => opened.get('k'));
});
