/** Calls that rely on a mailbox ask it first. */

import { randomBytes } from 'node:crypto';
import { subscribe } from 'node:diagnostics_channel';
import { readdirSync, rmSync } from 'node:fs';
import type { ClientRequest } from 'node:http';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { GossipStore, increment, type StoredFile } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Relay } from './accounts.js';
import { failure, imported, open } from './store.js';

/** The first byte of a request that waits for hints. */
const WAIT = 136;

// WebSockets begin as requests of `node:http`, which `fetch` does not use.
subscribe('http.client.request.start', (message) => {
  (message as { request: ClientRequest }).request.destroy(new Error('no WebSocket passes'));
});

/** Returns a relay, and the store of Ada with an invitation. Hints do not arrive. */
async function start() {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const { fetch } = globalThis;
  const requests: RequestInit[] = [];
  vi.stubGlobal('fetch', (url: string, init: RequestInit) => {
    requests.push(init);
    return (init.body as Uint8Array | undefined)?.[0] === WAIT ? new Promise(() => {}) : fetch(url, init);
  });
  onTestFinished(() => void vi.unstubAllGlobals());
  const device = relay.device();
  const ada = await open(device, 'list');
  const link = await ada.link();
  await ada.synced();
  const write = async (key: string) => {
    const ben = await GossipStore.join(link, relay.device());
    await ben.set(key, 1);
    await ben.synced();
    await ben.close();
  };
  return { relay, device, ada, link, write, requests };
}

function loseMailboxes(relay: Relay): void {
  const folder = join(relay.folder, 'data', 'mailboxes');
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
}

it('`synced` fetches the news', async () => {
  const { ada, write } = await start();
  for (const key of ['one', 'two']) {
    await write(key);
    await Promise.all([ada.synced(), ada.synced()]);
    expect(await ada.has(key)).toBe(true);
  }
});

it('`synced` waits for a slow mailbox, although a writer is linked', async () => {
  const { ada, link, write } = await start();
  const linked = await GossipStore.join(link, { storage: 'memory', relays: [] });
  onTestFinished(() => linked.close());
  await connect(ada, linked);
  await ada.synced({ peers: 1 });
  await ada.synced();
  await write('news');
  const { fetch } = globalThis;
  const slowLine = setTimeout(3_000);
  vi.stubGlobal('fetch', (url: string, init: RequestInit) => slowLine.then(() => fetch(url, init)));
  await ada.synced();
  expect(await ada.has('news')).toBe(true);
});

it('`synced` does not resolve by an earlier answer while the relay is down', async () => {
  const { relay, ada } = await start();
  await relay.stop();
  const resolved = vi.fn();
  const synced = ada.synced().then(resolved);
  await expect.poll(() => ada.status.mailboxes[0]?.state).toBe('waiting');
  expect(resolved).not.toHaveBeenCalled();
  await relay.start();
  await synced;
});

it('the nightly `export` of a script has the news', async () => {
  const { device, ada, write } = await start();
  await ada.close();
  for (const night of [1, 2, 3]) {
    await write(`night ${night}`);
    const script = await GossipStore.open('list', device);
    const backup = await script.export();
    await script.close();
    expect((await imported(`night ${night}`, backup)).size).toBe(night);
  }
});

it('`export` tells the caller if it cannot fetch the news', async () => {
  const { relay, ada } = await start();
  await ada.set('key', 1);
  await relay.stop();
  expect((await failure('MailboxUnreachable', () => ada.export())).message).toContain('onStale');
  await ada.disconnect();
  const onStale = vi.fn();
  expect((await imported('stale', await ada.export({ onStale }))).size).toBe(1);
  expect(onStale.mock.calls).toEqual([[expect.stringContaining(relay.url)]]);
});

it('`export` of a removed member does not pass for current', async () => {
  const { relay, ada, link } = await start();
  const device = relay.device();
  const bot = await GossipStore.join(link, device);
  await bot.synced();
  await bot.close();
  await ada.synced();
  await ada.members.remove(bot.me);
  await ada.synced();
  for (const _night of [1, 2]) {
    const script = await open(device, bot.name);
    expect((await failure('MailboxUnreachable', () => script.export())).message).toContain('removed');
    await script.close();
  }
});

it('`forget` first gives a lost mailbox its file again', async () => {
  const { relay, ada, link } = await start();
  await ada.set('photo', new Blob(['bytes']));
  await ada.synced();
  const ben = await GossipStore.join(link, relay.device());
  onTestFinished(() => ben.close());
  await ben.synced();
  await ada.synced();
  await ada.members.setRole(ben.me, 'admin');
  await ada.synced();
  await ben.synced();
  loseMailboxes(relay);
  await ben.synced();
  await ada.forget();
  expect(await (await ben.get<StoredFile>('photo'))?.text()).toBe('bytes');
});

it('`forget` keeps a store that the relay has lost, and does not take again', async () => {
  const { relay, ada } = await start();
  await ada.set('key', new Uint8Array(randomBytes(600_000)));
  await ada.set('other', new Uint8Array(randomBytes(600_000)));
  await ada.synced();
  await relay.stop();
  loseMailboxes(relay);
  await relay.start(['--max-mailbox-mib', '1']);
  await failure('UnsavedWrites', () => ada.forget());
});

it('`forget` of a closed store first gives a lost mailbox its data again', async () => {
  const { relay, ada, link } = await start();
  const device = relay.device();
  const ben = await GossipStore.join(link, device);
  await ben.set('key', 1);
  await ben.synced();
  await Promise.all([ada.close(), ben.close()]);
  loseMailboxes(relay);
  await GossipStore.upload({ storage: device.storage });
  await GossipStore.forget(ben.name, { storage: device.storage });
  expect(await GossipStore.list({ storage: device.storage })).toEqual([]);
  const newcomer = await GossipStore.join(link, relay.device());
  onTestFinished(() => newcomer.close());
  await newcomer.synced();
  expect(await newcomer.get('key')).toBe(1);
});

/** Sets the clock ahead by more than a day, until the end of the test. */
function letADayPass() {
  const { now } = Date;
  const later = vi.spyOn(Date, 'now').mockImplementation(() => now() + 25 * 3_600_000);
  onTestFinished(() => later.mockRestore());
  return later;
}

describe.each(['open', 'closed'])('`forget` of a store that is %s, while its mailbox cannot be asked,', (state) => {
  async function startOffline(value: unknown = 1) {
    const { relay, device, ada } = await start();
    await ada.set('key', value);
    await ada.synced();
    await (state === 'open' ? ada.disconnect() : ada.close().then(() => relay.stop()));
    return device;
  }

  it('trusts a recent confirmation', async () => {
    const { storage } = await startOffline();
    await GossipStore.forget('list', { storage });
    expect(await GossipStore.list({ storage })).toEqual([]);
  });

  it('trusts no confirmation for files', async () => {
    const { storage } = await startOffline(new Blob([new Uint8Array(100_000)]));
    await failure('UnsavedWrites', () => GossipStore.forget('list', { storage }));
  });

  it('trusts no old confirmation', async () => {
    const device = await startOffline();
    letADayPass();
    await failure('UnsavedWrites', () => GossipStore.forget('list', { storage: device.storage }));
    expect(await (await open(device, 'list')).get('key')).toBe(1);
  });
});

it('`forget` trusts no confirmation that is older than a write which only a member has', async () => {
  const { relay, device, ada, link } = await start();
  const ben = await GossipStore.join(link, relay.device());
  onTestFinished(() => ben.close());
  await ben.synced();
  await ada.members.setRole(ben.me, 'admin');
  await ada.synced();
  await relay.stop();
  await ada.set('key', 1);
  const separate = await connect(ada, ben);
  await ada.synced({ peers: 1 });
  separate();
  await ada.close();
  await failure('UnsavedWrites', () => GossipStore.forget('list', { storage: device.storage }));
});

it.each(['erased', 'unsent'])('`forget` of a closed store uploads no data that is %s', async (kind) => {
  const { device, ada, requests } = await start();
  await (kind === 'erased' ? ada.set('key', 1).then(() => ada.synced()) : ada.disconnect());
  await (kind === 'erased' ? ada.eraseMailbox() : ada.set('key', 1));
  await ada.close();
  const before = requests.length;
  await failure('UnsavedWrites', () => GossipStore.forget('list', { storage: device.storage }));
  expect(requests).toHaveLength(before);
});

it('`forget` keeps the key of the only admin, also of a closed store that has not seen the members', async () => {
  const { relay, device, ada, link } = await start();
  await ada.close();
  const ben = await GossipStore.join(link, relay.device());
  onTestFinished(() => ben.close());
  await ben.synced();
  const { message } = await failure('UnsavedWrites', () => GossipStore.forget('list', { storage: device.storage }));
  expect(message).toContain('only admin');
  const again = await open(device, 'list');
  await failure('UnsavedWrites', () => again.forget());
  await again.members.setRole(ben.me, 'admin');
  await again.forget();
  await ben.synced();
  await expect.poll(() => ben.status.access, { timeout: 5_000 }).toBe('admin');
});

it("`forget` lets the only admin go if the application has that member's secret", async () => {
  const { relay } = await start();
  const device = relay.device();
  const ada = await open({ ...device, secret: new Uint8Array(randomBytes(32)) }, 'list');
  const link = await ada.link();
  await ada.synced();
  const ben = await GossipStore.join(link, relay.device());
  await ben.synced();
  await Promise.all([ada.close(), ben.close()]);
  await GossipStore.forget('list', { storage: device.storage });
  expect(await GossipStore.list({ storage: device.storage })).toEqual([]);
});

it('`forget` gives its token only to the relays beside it', async () => {
  const { relay, device, ada } = await start();
  await ada.set('key', 1);
  await ada.synced();
  await ada.close();
  const { storage } = device;
  const token = vi.fn(() => Promise.reject(new Error('signed out')));
  await failure('InvalidOptions', () => GossipStore.forget('list', { storage, token }));
  const later = letADayPass();
  await failure('UnsavedWrites', () => GossipStore.forget('list', { storage, token, relays: [relay.url] }));
  later.mockRestore();
  expect(token).toHaveBeenCalled();
  const other = vi.fn(() => 'token');
  await GossipStore.forget('list', { storage, token: other, relays: ['ws://127.0.0.1:1'] });
  expect(other).not.toHaveBeenCalled();
});

it('sends requests that pass a login and work in a Cloudflare Worker, and aborts them at `disconnect`', async () => {
  const { ada, requests } = await start();
  const isWait = ({ body }: RequestInit) => (body as Uint8Array | undefined)?.[0] === WAIT;
  await expect.poll(() => requests.some(isWait), { timeout: 10_000 }).toBe(true);
  expect(requests.filter(({ credentials, redirect }) => credentials || redirect !== 'manual')).toEqual([]);
  await ada.disconnect();
  await expect.poll(() => requests.filter(isWait).every(({ signal }) => signal?.aborted)).toBe(true);
});

it('names the rows that are unsent, by a field or by a file, until a mailbox has them', async () => {
  const { relay, device, ada } = await start();
  type Part = { name?: string; qty?: number; photo?: File | StoredFile };
  const parts = ada.collection<Part>('parts');
  await parts.insertMany(['sent', 'renamed', 'counted', 'cleared'].map((id) => ({ id, name: 'bolt' })));
  await ada.synced();
  expect(await parts.unsent().ready).toEqual(new Set());

  await relay.stop();
  await parts.update('renamed', { name: 'nut' });
  await parts.update('counted', { qty: increment(1) });
  await parts.update('cleared', { name: undefined });
  await parts.insert({ id: 'new', photo: new File([randomBytes(100_000)], 'photo') });
  await ada.collection('others').insert({ id: 'other' });
  const expected = new Set(['renamed', 'counted', 'cleared', 'new']);
  await expect.poll(() => parts.unsent().current).toEqual(expected);
  await ada.close();

  const unsent = (await open(device, 'list')).collection('parts').unsent();
  expect(await unsent.ready).toEqual(expected);
  await relay.start();
  await new Promise<void>((resolve) => unsent.subscribe((ids) => ids.size === 0 && resolve()));
});

it('names imported rows as unsent, also after a reopening, but not the rows that it has received', async () => {
  const { relay, device, ada, link } = await start();
  const ben = await GossipStore.join(link, relay.device());
  onTestFinished(() => ben.close());
  await ben.collection('parts').insert({ id: 'received' });
  await ben.synced();
  await ada.synced();
  await relay.stop();
  const other = await open({ storage: 'memory' });
  await other.collection('parts').insert({ id: 'imported' });
  await ada.import(await other.export());
  expect(await ada.collection('parts').unsent().ready).toEqual(new Set(['imported']));
  await Promise.all([ada.close(), ben.close()]);

  const unsent = (await open(device, 'list')).collection('parts').unsent();
  expect(await unsent.ready).toEqual(new Set(['imported']));
  await relay.start();
  await new Promise<void>((resolve) => unsent.subscribe((ids) => ids.size === 0 && resolve()));
});

it('`synced` takes a member in memory for no substitute of a mailbox', async () => {
  const { relay, ada, link } = await start();
  const bot = await GossipStore.join(link, { storage: 'memory', relays: [] });
  onTestFinished(() => bot.close());
  await connect(ada, bot);
  await ada.synced({ peers: 1 });
  await relay.stop();
  await ada.set('key', 1);
  const pendingAtEnd = ada.synced().then(() => ada.status.pending);
  await ada.synced({ peers: 1 });
  await expect.poll(() => ada.status.sync).toBe('offline');
  await relay.start();
  expect(await pendingAtEnd).toBe(0);
});

it('remembers when it was last up to date', async () => {
  const { relay, device, ada, link } = await start();
  const before = Date.now();
  await ada.synced();
  await expect.poll(() => ada.status.syncedAt).toBeGreaterThanOrEqual(before);
  await relay.stop();
  await expect(ada.export()).rejects.toThrow();
  const { syncedAt } = ada.status;
  await ada.close();
  expect((await open(device, 'list')).status.syncedAt).toBe(syncedAt);

  const newcomer = await GossipStore.join(link, relay.device());
  onTestFinished(() => newcomer.close());
  expect(newcomer.status.syncedAt).toBeUndefined();
});

it('`export` after an erasure does not pass for current', async () => {
  const { ada } = await start();
  await ada.eraseMailbox();
  await failure('MailboxUnreachable', () => ada.export());
});

it('goes on after an erasure that has reached no mailbox', async () => {
  const { ada } = await start();
  await ada.disconnect();
  await ada.set('late', 1);
  await failure('MailboxUnreachable', () => ada.eraseMailbox({ discard: true }));
  await ada.reconnect();
  await ada.synced();
});
