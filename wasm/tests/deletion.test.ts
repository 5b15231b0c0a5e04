/** The check before a browser deletes a store: lost databases, and the edits of other tabs. */
import { GossipStore, type OpenOptions } from '@gossipstore/core';
import type * as Accounts from '@gossipstore/core/account';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import type { Internals } from '../ts/stores/store/internals.js';
import { Relay } from './accounts.js';
import { open as openHere } from './store.js';
import { emptyTab, freeze, loseLocks, open, tab } from './tabs.js';

declare global {
  var account: Accounts.Account | undefined;
}

const UNSTORED = 'an edit that cannot be stored';

/** Returns a relay, and a tab that may reach it. */
async function start() {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const page = await emptyTab();
  // A page that a route serves counts as public.
  await page.context().grantPermissions(['local-network-access']);
  return { relay, page, relays: [relay.url] };
}

/** Closes a store, and deletes its database as an eviction does. */
function evict(page: Page, name = 'list') {
  return page.evaluate(async (name) => {
    await stores[name]?.close();
    await new Promise((resolve) => (indexedDB.deleteDatabase(`gossipstore/${name}`).onsuccess = resolve));
  }, name);
}

const forget = (page: Page, name = 'list') =>
  page.evaluate((name) => core.GossipStore.forget(name).catch(({ message }) => message), name);

/** Opens the store `list` in a tab, and lets a member in Node join it. */
async function share(page: Page, relay: Relay, options?: OpenOptions): Promise<GossipStore> {
  await open(page, 'list', { relays: [relay.url], ...options });
  const link = await page.evaluate(() => stores.list?.link());
  const ben = await GossipStore.join(link ?? '', { ...relay.device(), ...options });
  onTestFinished(() => ben.close());
  await ben.synced({ peers: 1 });
  await page.evaluate(() => stores.list?.synced());
  return ben;
}

/** Does as Yjs after a failed write, which these pages do not have. */
function failToStore(page: Page) {
  return page.evaluate(() => {
    const { documents } = (stores.list as unknown as { internals: Internals }).internals;
    return documents
      .sourceOf({ collection: 'notes', id: 'r', field: 'body' }, undefined as never)
      .addUnsaved(async () => {}).published;
  });
}

it('lists a store whose database is lost, so that it can be opened or forgotten', async () => {
  const page = await emptyTab();
  const found = await page.evaluate(async () => {
    const { GossipStore } = core;
    const ids = [];
    for (const name of ['diary', 'trip']) {
      const store = await GossipStore.open(name);
      ids.push(store.id);
      await store.close();
      await new Promise((resolve) => (indexedDB.deleteDatabase(`gossipstore/${name}`).onsuccess = resolve));
    }
    const listed = await GossipStore.list();
    const uploaded = await GossipStore.upload({ verify: true });
    const trip = await GossipStore.open('trip');
    for (const { name, isLost } of await GossipStore.list()) if (isLost) await GossipStore.forget(name);
    const diary = await GossipStore.open('diary');
    return { listed, uploaded, lost: trip.status.storage.lost, areSame: [diary.id === ids[0], trip.id === ids[1]] };
  });
  expect(found).toEqual({
    listed: ['diary', 'trip'].map((name) => ({ name, pending: 0, relays: [], isLost: true })),
    uploaded: { uploaded: [], failed: [] },
    lost: expect.stringContaining('it was deleted'),
    areSame: [false, true],
  });
});

it('lists a joined store whose database is lost, and forgets it for the next person', async () => {
  const { relay, page, relays } = await start();
  const link = await (await openHere(relay.device(), 'trip')).link();
  const joined = await page.evaluate(async (link) => {
    const store = await core.GossipStore.join(link);
    await store.synced({ peers: 1 });
    await store.close();
    return store.name;
  }, link);
  await open(page, 'diary', { relays });
  await page.evaluate(() => stores.diary?.set('k', 1).then(() => stores.diary?.synced()));
  for (const name of ['diary', joined]) await evict(page, name);
  await page.reload();
  const listed = await page.evaluate(() => core.GossipStore.list());
  expect(listed).toMatchObject(['diary', joined].map((name) => ({ name, isLost: true })));
  for (const { name } of listed) expect(await forget(page, name)).toBeUndefined();
  await open(page, 'diary', { relays });
  expect(await page.evaluate(() => stores.diary?.synced().then(() => stores.diary?.size))).toBe(0);
});

it('keeps the key of the only admin of a lost store, and the report of the loss', async () => {
  const { relay, page } = await start();
  const ben = await share(page, relay);
  await evict(page);
  expect(await forget(page)).toContain('make another member an admin');
  await open(page, 'list', {});
  expect(await page.evaluate(() => stores.list?.status.storage.lost)).toContain('it was deleted');
  await page.evaluate(async (ben) => {
    await stores.list?.synced();
    await stores.list?.members.setRole(ben, 'admin');
    await stores.list?.synced();
  }, ben.me);
  await evict(page);
  expect(await forget(page)).toBeUndefined();
  expect(await page.evaluate(() => core.GossipStore.list())).toEqual([]);
});

it.each([true, false])('keeps a lost store while nobody names its members, with `mailbox: %s`', async (mailbox) => {
  const { relay, page } = await start();
  await (await share(page, relay, { mailbox })).close();
  await evict(page);
  await relay.stop();
  expect(await forget(page)).toContain('may still have the key of its only admin');
  // It is empty then, but not new.
  await open(page, 'list', {});
  expect(await forget(page)).toContain('was not deleted');
});

it('rejects `forget` while another tab, even a frozen one, has an edit that cannot be stored', async () => {
  const [leader, typing] = [await tab(), await tab()];
  await failToStore(typing);
  const resume = await freeze(typing);
  expect(await forget(leader)).toContain(UNSTORED);
  await resume();
  await typing.evaluate(() => stores.list?.close());
  await expect.poll(() => forget(leader)).toBeUndefined();
});

it.each(['late', 'refused', 'taken away'])('tells other tabs of such an edit if its lock is %s', async (fault) => {
  const [leader, typing] = [await tab(), await tab()];
  await typing.evaluate((fault) => {
    const { locks } = navigator;
    const request = locks.request.bind(locks) as (...args: unknown[]) => Promise<unknown>;
    locks.request = (async (name: string, ...rest: unknown[]) => {
      if (!name.includes('unstored')) return request(name, ...rest);
      locks.request = request as never;
      if (fault === 'refused') throw new DOMException('not now', 'InvalidStateError');
      if (fault === 'late') await new Promise((resolve) => setTimeout(resolve, 1_000));
      return request(name, ...rest);
    }) as never;
  }, fault);
  await failToStore(typing);
  if (fault === 'taken away') await loseLocks(typing);
  if (fault !== 'late') {
    await expect.poll(() => typing.evaluate(() => errors)).toEqual(['StorageUnavailable']);
    await expect
      .poll(() => leader.evaluate(async () => JSON.stringify(await navigator.locks.query())))
      .toContain('unstored');
  }
  expect(await forget(leader)).toContain(UNSTORED);
});

it('rejects `signOut` while another tab has an edit that cannot be stored', async () => {
  const { page, relays } = await start();
  const typing = await emptyTab();
  for (const tab of [page, typing]) {
    await tab.evaluate(`import('/adapters/account.js').then((module) => Object.assign(globalThis, module))`);
    await tab.evaluate(async (relays) => {
      const { Account } = globalThis as unknown as typeof Accounts;
      globalThis.account = (await Account.current({ relays })) ?? (await Account.create({ relays })).account;
    }, relays);
  }
  await typing.evaluate(async () => {
    stores.list = await core.GossipStore.open('list', { account });
  });
  await failToStore(typing);
  expect(await page.evaluate(() => account?.signOut().catch(({ message }) => message))).toContain(UNSTORED);
  expect(await typing.evaluate(() => [account?.status, stores.list?.signal.aborted])).toEqual(['signed-in', false]);
});
