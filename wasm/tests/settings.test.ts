/** The settings of a store: a later opening applies them or rejects, and they are stored. */
import { globSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { GossipStore, type OpenOptions } from '@gossipstore/core';
import { rescue } from '@gossipstore/core/inspect';
import { ClassicLevel } from 'classic-level';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Relay } from './accounts.js';
import { failure, open, temporaryFolder } from './store.js';

/** Nothing listens on these ports. */
const [A, B] = ['ws://127.0.0.1:1', 'ws://127.0.0.1:2'] as const;

it.each<OpenOptions>([
  { mailbox: false },
  { connection: 'own' },
  { relays: [] },
  { relays: [A] },
  { relays: [A, B, 'ws://'] },
  { ice: [] },
  { files: 'all' },
  { cache: { maxItems: 5 } },
])('refuses a second opening with %j, and the first goes on', async (options) => {
  const first = await open({ storage: 'memory', relays: [A, B] });
  const { message } = await failure('InvalidOptions', () => open({ storage: 'memory', ...options }, first.name));
  expect(message).toContain(`\`${Object.keys(options)}\``);
  await first.set('key', 1);
});

it.each([
  ['in another order', [A, B]],
  ['from the disk', undefined],
])('takes the token of a second opening, if the first has the relays %s', async (_, relays) => {
  const storage = { directory: temporaryFolder() };
  await (await open({ storage, relays: [A, B] }, 'notes')).close();
  await open({ storage, relays }, 'notes');
  const token = vi.fn(() => new Promise<string>(() => {}));
  await open({ storage, relays: [B, A], token, mailbox: true, connection: 'shared' }, 'notes');
  await expect.poll(() => token, { timeout: 5_000 }).toHaveBeenCalled();
});

it('uploads no store that was last opened with `mailbox: false`', async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const { storage, relays } = relay.device();
  const store = await open({ storage, relays, mailbox: false }, 'diary');
  await store.set('key', 1);
  await store.close();
  await failure('InvalidOptions', () => open({ storage, relays: ['ws://'], mailbox: true }, 'diary'));
  const relayFiles = () => readdirSync(join(relay.folder, 'data', 'mailboxes'), { recursive: true });
  const before = relayFiles();

  const failed = [{ name: 'diary', reason: expect.stringContaining('`mailbox: true`') }];
  expect(await GossipStore.upload({ storage })).toEqual({ uploaded: [], failed });
  expect(relayFiles()).toEqual(before);

  await (await open({ storage, mailbox: true }, 'diary')).close();
  expect(await GossipStore.upload({ storage, verify: true })).toEqual({ uploaded: ['diary'], failed: [] });
  expect(relayFiles()).not.toEqual(before);
});

it('does not take a store online to forget it, if an earlier version has stored no settings', async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const storage = { directory: temporaryFolder() };
  const store = await open({ storage, relays: [relay.url], mailbox: false }, 'diary');
  await store.set('key', 1);
  const peer = await GossipStore.join(await store.link(), { ...relay.device(), mailbox: false });
  await store.synced({ peers: 1 });
  await peer.close();
  await store.close();
  const folder = dirname(join(storage.directory, globSync('**/CURRENT', { cwd: storage.directory })[0] ?? ''));
  const level = new ClassicLevel<Uint8Array>(folder, { keyEncoding: 'view' });
  await level.del(Uint8Array.of(255, 0));
  await level.close();
  const relayFiles = () => readdirSync(join(relay.folder, 'data', 'mailboxes'), { recursive: true });
  const before = relayFiles();

  const { message } = await failure('UnsavedWrites', () => GossipStore.forget('diary', { storage }));
  expect(message).toContain('only admin');
  expect(relayFiles()).toEqual(before);
});

it('remembers the settings until they are passed again, apart from the data', async () => {
  const storage = { directory: temporaryFolder() };
  const settings = { mailbox: false, connection: 'own' } as const;
  const first = await open({ storage, ...settings }, 'notes');
  await first.set('key', 1);
  await first.close();
  expect(await rescue('notes', { storage })).toMatchObject({ values: 1, leftOut: [] });
  await open({ storage }, 'notes');
  await open({ storage, ...settings }, 'notes');
  await failure('InvalidOptions', () => open({ storage, connection: 'shared' }, 'notes'));
});

it('lets an opening with other settings wait for an upload, and does not refuse it', async () => {
  const storage = { directory: temporaryFolder() };
  const store = await open({ storage, relays: [A] }, 'notes');
  await store.set('key', 1);
  await store.close();
  const requested = new Promise((resolve) => vi.stubGlobal('fetch', () => Promise.reject(resolve(undefined))));
  onTestFinished(() => void vi.unstubAllGlobals());
  const uploaded = GossipStore.upload({ storage });
  await requested;
  const { status } = await open({ storage, relays: [B] }, 'notes');
  expect(status.relays).toMatchObject([{ address: B }]);
  await uploaded;
});
