/** A store that has not arrived never passes for an empty one. */
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { gossipCollectionOptions } from '@gossipstore/core/tanstack-db';
import { createCollection } from '@tanstack/db';
import { expect, it, onTestFinished } from 'vitest';
import { Relay } from './accounts.js';
import { failure, open } from './store.js';

async function startRelay(): Promise<Relay> {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  return relay;
}

/** Returns a new device of a store with one row, whose relay is down. */
async function newDevice(others: readonly Relay[] = []) {
  const relay = await startRelay();
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const first = await open({ ...relay.device(), secret }, 'notes');
  await first.collection('rows').insert({ id: 'r' });
  await first.synced();
  const backup = await first.export();
  await first.close();
  await relay.stop();
  const device = () => open({ ...relay.device(), relays: [relay, ...others].map(({ url }) => url), secret }, 'notes');
  return { relay, backup, device, store: await device() };
}

it('refuses a backup, a restore and a clear until then', async () => {
  const { relay, backup, store } = await newDevice();
  const rows = createCollection(gossipCollectionOptions(store.collection('rows')));
  const ready = rows.preload().then(() => rows.size);
  await failure('StorePartial', () => store.export());
  await failure('StorePartial', () => store.restore(backup));
  await failure('StorePartial', () => store.clear({ everywhere: true }));
  await relay.start();
  await store.synced();
  expect([await store.restore(await store.export()), await ready]).toMatchObject([{ deleted: 0 }, 1]);
});

it('does not arrive from an empty relay or another new device, while a relay is down', async () => {
  const { relay, store, device } = await newDevice([await startRelay()]);
  const other = await device();
  await expect.poll(() => store.status.peers.map(({ inSync }) => inSync)).toEqual([true]);
  await other.close();
  await store.set('own', 1);
  await expect.poll(() => store.status.mailboxes.map(({ state }) => state)).toContain('saved');
  expect([store.status.arrived, other.status.arrived]).toEqual([false, false]);
  await relay.start();
  await expect.poll(() => store.status.arrived).toBe(true);
  expect(await store.collection('rows').count()).toBe(1);
});

it('says why a store that is open without relays cannot be adopted', async () => {
  const device = (await startRelay()).device();
  const { account } = await Account.create(device);
  onTestFinished(() => account.close());
  const store = await GossipStore.open('old', { storage: device.storage });
  expect((await failure('InvalidOptions', () => account.adopt('old'))).message).toContain('close it first');
  await store.close();
  expect(await account.adopt('old')).toMatchObject({ name: 'old' });
});

it('does not arrive from a mailbox that has only the members', async () => {
  const [old, next] = await Promise.all([startRelay(), startRelay()]);
  const [secret, relays] = [crypto.getRandomValues(new Uint8Array(32)), [old.url, next.url]];
  const first = await open({ ...old.device(), secret }, 'notes');
  await first.set('k', 1);
  const link = await first.link({ role: 'reader' });
  await first.synced();
  await first.close();
  const reader = await GossipStore.join(link, { ...old.device(), relays });
  await expect.poll(() => reader.status.mailboxes.map(({ state }) => state)).toEqual(['saved', 'saved']);
  await reader.close();
  await old.stop();
  const store = await open({ ...old.device(), relays, secret }, 'notes');
  await expect.poll(() => store.members.current.length).toBe(2);
  await expect.poll(() => store.status.mailboxes.some(({ state }) => state === 'saved')).toBe(true);
  expect(store.status.arrived).toBe(false);
});

it('does not arrive from a damaged mailbox by going offline', async () => {
  const relay = await startRelay();
  const secret = randomBytes(32);
  const first = await open({ ...relay.device(), secret }, 'notes');
  await first.set('k', new Uint8Array(randomBytes(100_000)));
  await first.synced();
  await first.close();
  await relay.stop();
  const data = join(relay.folder, 'data');
  const files = readdirSync(data, { recursive: true, encoding: 'utf8' }).map((name) => join(data, name));
  truncateSync(files.find((file) => statSync(file).size > 100_000) as string, 50_000);
  await relay.start();
  const store = await open({ ...relay.device(), secret }, 'notes');
  await expect.poll(() => store.status.mailboxes[0]?.error).toContain('cannot be read');
  await store.disconnect();
  await failure('StorePartial', () => store.export({ onStale() {} }));
});
