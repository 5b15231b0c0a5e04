/** The settings of a store: a later opening applies them or rejects, and they are stored. */
import { globSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { GossipStore, type OpenOptions } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { rescue } from '@gossipstore/core/inspect';
import { ClassicLevel } from 'classic-level';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Session } from '../ts/extensions/account/session.js';
import type { Listed } from '../ts/extensions/account/store-list.js';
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

describe('a closed store for which an earlier version has stored no settings', () => {
  /** Returns a member whose write has a copy, and a function that closes it as that version. */
  async function start(mailbox: boolean) {
    const relay = await new Relay().start();
    onTestFinished(() => relay.destroy());
    const owner = await open({ ...relay.device(), mailbox });
    const link = await owner.link();
    const { storage, ...device } = relay.device();
    const store = await GossipStore.join(link, { ...device, storage, mailbox, name: 'diary' });
    await store.set('key', 1);
    await store.synced({ peers: 1 });
    await owner.close();
    if (mailbox) await store.synced();
    const close = async () => {
      await store.close();
      const folder = dirname(join(storage.directory, globSync('**/CURRENT', { cwd: storage.directory })[0] ?? ''));
      const level = new ClassicLevel<Uint8Array>(folder, { keyEncoding: 'view' });
      // Earlier versions have stored neither the settings nor the history of syncs.
      await level.del(Uint8Array.of(255, 0));
      await level.del(Uint8Array.of(6, ...new TextEncoder().encode('sync')));
      await level.close();
    };
    const relayFiles = () => readdirSync(join(relay.folder, 'data', 'mailboxes'), { recursive: true });
    return { relay, storage, store, close, relayFiles };
  }

  it('is neither forgotten nor uploaded if it has never had a mailbox, until it was opened', async () => {
    const { storage, close, relayFiles } = await start(false);
    await close();
    const before = relayFiles();
    const { message } = await failure('UnsavedWrites', () => GossipStore.forget('diary', { storage }));
    expect(message).toContain('open it once');
    const failed = [{ name: 'diary', reason: expect.stringContaining('open it once') }];
    expect(await GossipStore.upload({ storage, verify: true })).toEqual({ uploaded: [], failed });
    expect(relayFiles()).toEqual(before);

    await (await open({ storage }, 'diary')).close();
    expect(await GossipStore.upload({ storage, verify: true })).toEqual({ uploaded: ['diary'], failed: [] });
  });

  it('is forgotten only when its mailbox answers, if it has had one', async () => {
    const { relay, storage, close } = await start(true);
    await close();
    await relay.stop();
    await failure('UnsavedWrites', () => GossipStore.forget('diary', { storage }));
    await relay.start();
    await GossipStore.forget('diary', { storage });
    expect(await GossipStore.list({ storage })).toEqual([]);
  });

  it('is uploaded if it has had a mailbox', async () => {
    const { storage, store, close } = await start(true);
    await store.disconnect();
    await store.set('unsent', 1);
    await close();
    expect(await GossipStore.upload({ storage })).toEqual({ uploaded: ['diary'], failed: [] });
  });
});

it.each(['memory', 'a directory'])("refuses a second opening of an account's store in %s", async (where) => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const { account } = await Account.create({ ...relay.device(), ...(where === 'memory' && { storage: where }) });
  onTestFinished(() => account.close());
  await open({ account, files: 'all', connection: 'shared' }, 'notes');
  for (const options of [{ cache: { maxItems: 5 } }, { relays: [A] }, { connection: 'own' }] satisfies OpenOptions[]) {
    const { message } = await failure('InvalidOptions', () => open({ account, ...options }, 'notes'));
    expect(message).toContain(`\`notes\` is open with another value of \`${Object.keys(options)}\``);
  }
  await open({ account, files: 'all' }, 'notes');
  await (await open({ account }, 'notes')).set('key', 1);
  await account.upload();
});

it('lets an opening with other settings wait until the account has closed that store', async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const { account } = await Account.create(relay.device());
  onTestFinished(() => account.close());
  await (await open({ account }, 'notes')).close();
  const { session } = account as unknown as { session: Session };
  const passing = await session.openEntry(session.find('notes') as Listed);
  const opening = open({ account, relays: [A] }, 'notes');
  await session.refresh();
  await passing.close();
  expect((await opening).status.relays).toMatchObject([{ address: A }]);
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
