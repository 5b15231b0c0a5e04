/** Several tabs of one browser with the same store. */
import type { GossipStore, Transaction } from '@gossipstore/core';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import type { Internals } from '../ts/stores/store/internals.js';
import { emptyTab, freeze, get, loseLocks, open, role, set, tab } from './tabs.js';

it('sums up concurrent increments by transactions in several tabs', async () => {
  const pages = [await tab(), await tab(), await tab()];
  const counted = pages.map((page) =>
    page.evaluate(async () => {
      const increment = async (tx: Transaction) => tx.set('n', ((await tx.get<number>('n')) ?? 0) + 1);
      await Promise.all(Array.from({ length: 50 }, () => stores.list?.transaction(increment)));
    }),
  );
  await Promise.all(counted);
  for (const page of pages) expect(await get(page, 'n')).toBe(150);
});

it('rejects one of two conflicting transactions in different tabs', async () => {
  const pages = [await tab(), await tab()];
  await set(pages[0] as Page, 'a', 100);
  const moves = pages.map((page) =>
    page.evaluate(() =>
      stores.list
        ?.transaction(async (tx) => {
          const a = (await tx.get<number>('a')) ?? 0;
          if (a < 80) return 'too little';
          tx.set('a', a - 80);
          return 'moved';
        })
        .catch(String),
    ),
  );
  expect((await Promise.all(moves)).sort()).toEqual(['moved', 'too little']);
});

it('loses no increment when the leader is closed in the middle', async () => {
  const pages = [await tab(), await tab(), await tab()];
  const [first, ...others] = pages as [Page, ...Page[]];
  const counted = others.map((page) =>
    page.evaluate(async () => {
      const increment = async (tx: Transaction) => tx.set('n', ((await tx.get<number>('n')) ?? 0) + 1);
      for (let n = 0; n < 50; n++) await stores.list?.transaction(increment);
    }),
  );
  await expect.poll(() => get(first, 'n'), { interval: 5 }).toBeGreaterThan(5);
  await first.close();
  await Promise.all(counted);
  for (const page of others) expect(await get(page, 'n')).toBe(100);
});

it('shows a busy tab the delete of a key that it has read while it was behind', async () => {
  const [leader, follower] = [await tab(), await tab()];
  let dialog = follower.waitForEvent('dialog');
  const shown = follower.evaluate(async () => {
    const store = stores.list as GossipStore;
    const jobs = store.view({ prefix: 'job/' });
    await jobs.ready;
    alert('busy');
    const job = store.view('job/1');
    alert('still busy');
    await job.ready;
    await store.set('job/2', 2);
    return [job.current, [...jobs.current.keys()]];
  });
  const busy = await dialog;
  await leader.evaluate(async () => {
    for (let n = 0; n < 300; n += 1) await stores.list?.set('other', n);
    await stores.list?.set('job/1', 1);
    const post = BroadcastChannel.prototype.postMessage;
    BroadcastChannel.prototype.postMessage = function (message) {
      post.call(this, message);
      if (message.type === 'reply') Object.assign(globalThis, { hasReplied: true });
    };
  });
  dialog = follower.waitForEvent('dialog');
  await busy.accept();
  await leader.waitForFunction(() => 'hasReplied' in globalThis);
  await leader.evaluate(() => stores.list?.delete('job/1'));
  await (await dialog).accept();
  expect(await shown).toEqual([undefined, ['job/2']]);
});

it('takes the store from an unresponsive tab, even if other stores have similar names', async () => {
  const first = await tab();
  const second = await tab();
  for (const name of ['list/succession', 'list/tab/1']) await open(first, name);
  const third = await tab('list/succession');
  await freeze(first);
  await set(second, 'k', 1);
  await open(third, 'list');
  expect(await get(third, 'k')).toBe(1);
});

it('works with tabs that have lost their locks in the back/forward cache', async () => {
  const [first, second] = [await tab(), await tab()];
  // The follower loses its locks, so the other tab keeps the lead.
  await loseLocks(second);
  await set(second, 'a', 1);
  expect([await role(first), await role(second)]).toEqual(['leader', 'follower']);
  for (const page of [first, second]) await loseLocks(page);
  await Promise.all([set(first, 'b', 1), set(second, 'c', 1)]);
  expect(await get(first, 'c')).toBe(1);
  expect([await role(first), await role(second)].sort()).toEqual(['follower', 'leader']);
});

it('takes the store from an unresponsive tab that had lost its locks', async () => {
  const first = await tab();
  await loseLocks(first);
  const second = await tab();
  await freeze(first);
  await set(second, 'k', 1);
  expect(await get(second, 'k')).toBe(1);
});

it('uses the newest options in all tabs, and keeps them if a tab passes none', async () => {
  const relay = (port: number) =>
    `/ip4/127.0.0.1/tcp/${port}/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN`;
  const relays = (page: Page) =>
    page.evaluate(() => stores.list?.status.relays.map(({ address }) => address.split('/')[4]));
  const first = await tab('list', { relays: [relay(9)] });
  await set(first, 'k', 1);
  const second = await tab('list', { relays: [relay(10)] });
  await expect.poll(() => relays(first)).toEqual(['10']);
  const third = await tab('list', {});
  expect(await relays(third)).toEqual(['10']);
  await first.close();
  await expect.poll(() => relays(second)).toEqual(['10']);
  // This also works in a page that has the store open already.
  await open(third, 'list', { relays: [relay(11)] });
  await expect.poll(() => relays(second)).toEqual(['11']);
  expect(await get(second, 'k')).toBe(1);
});

it.each(['ws://', 'relay.example.org'])('refuses the relay %s in one opening, and the others go on', async (relay) => {
  const [leader, follower, late] = [await tab(), await tab(), await emptyTab()];
  for (const page of [late, follower, leader]) {
    const refusal = await page.evaluate(
      (relay) => core.GossipStore.open('list', { relays: [relay] }).catch(({ code }) => code),
      relay,
    );
    expect(refusal).toBe('InvalidOptions');
    await set(leader, 'k', 1);
  }
  await leader.close();
  await set(follower, 'k', 2);
  expect(await follower.evaluate(() => errors)).toEqual([]);
});

it('remembers `mailbox: false` of any tab, also after the loss of the database', async () => {
  const relays = ['ws://127.0.0.1:1'];
  const leader = await tab('list', { relays });
  const mailboxes = () =>
    leader.evaluate(async () => {
      // `status` is throttled, and may be from before the store was loaded.
      const { statusSource } = (stores.list as unknown as { internals: Internals }).internals;
      return (await statusSource.call({ call: 'status' })).mailboxes.length;
    });
  const reopen = async (loss?: 'database' | 'localStorage', options = {}) => {
    await leader.evaluate(async (loss) => {
      await stores.list?.close();
      if (loss === 'localStorage') localStorage.clear();
      if (loss === 'database')
        await new Promise((done) => (indexedDB.deleteDatabase('gossipstore/list').onsuccess = done));
    }, loss);
    await open(leader, 'list', { relays, ...options });
    return mailboxes();
  };
  await (await tab('list', { relays, mailbox: false })).close();
  expect([await mailboxes(), await reopen('localStorage'), await reopen('database')]).toEqual([0, 0, 0]);
  expect([await reopen(undefined, { mailbox: true }), await reopen('database')]).toEqual([1, 1]);
});

it('runs with settings that a full disk refuses, and reports that', async () => {
  const leader = await tab();
  await set(leader, 'k', 1);
  const follower = await emptyTab();
  for (const page of [leader, follower])
    await page.evaluate(() => {
      const { put } = IDBObjectStore.prototype;
      IDBObjectStore.prototype.put = function (value, key) {
        if (key === 'settings') throw new DOMException('full', 'QuotaExceededError');
        return put.call(this, value, key);
      };
    });
  await open(follower, 'list', { mailbox: false });
  await expect.poll(() => leader.evaluate(() => errors.join())).toContain('QuotaExceeded');
  expect([await get(leader, 'k'), await get(follower, 'k')]).toEqual([1, 1]);
});

it('opens a new store without waiting for the record of default settings', async () => {
  const page = await emptyTab();
  await page.evaluate(() => {
    const { put } = IDBObjectStore.prototype;
    IDBObjectStore.prototype.put = function (value, key) {
      // The end of this transaction is never reported.
      if (key === 'settings') Object.defineProperty(this.transaction, 'oncomplete', { set() {} });
      return put.call(this, value, key);
    };
    // Nor does the time limit for it pass.
    globalThis.setInterval = (() => 0) as never;
  });
  await open(page, 'list');
  await set(page, 'k', 1);
  expect(await get(page, 'k')).toBe(1);
});

it('hands the lead over from a worker to a page', async () => {
  const page = await emptyTab();
  await page.evaluate(async () => {
    const worker = new Worker('/worker.js', { type: 'module' });
    await new Promise((resolve) => {
      worker.onmessage = resolve;
    });
  });
  await open(page, 'list');
  expect(await role(page)).toBe('follower');
  await expect.poll(() => role(page), { timeout: 30_000 }).toBe('leader');
  await set(page, 'k', 1);
});

it('deletes a store from the device, and a new one with its name starts empty', async () => {
  const [first, second] = [await tab(), await tab()];
  await set(first, 'k', 1);
  const ids = await second.evaluate(async () => {
    const before = stores.list?.id;
    await stores.list?.forget({ discard: true });
    // All stores share the database `gossipstore`.
    const kept = (await indexedDB.databases()).filter(({ name }) => name !== 'gossipstore');
    return { before, kept, remembered: Object.keys(localStorage) };
  });
  expect([ids.kept, ids.remembered]).toEqual([[], []]);
  for (const page of [first, second]) await expect.poll(() => page.evaluate(() => errors)).toEqual(['Forgotten']);
  const failed = () => first.evaluate(() => stores.list?.get('k').catch(({ code }) => code));
  expect(await failed()).toBe('Forgotten');
  for (const page of [first, second]) await open(page, 'list');
  expect(await get(first, 'k')).toBeUndefined();
  expect(await first.evaluate(() => stores.list?.id)).not.toBe(ids.before);
  // `forget` also works for a store that is not open, or does not exist.
  await first.evaluate(async () => {
    await stores.list?.close();
    await core.GossipStore.forget('list', { discard: true });
    await core.GossipStore.forget('never there');
  });
});

it('rejects `forget` while a tab that does not respond has the database open', async () => {
  const [first, second] = [await tab(), await tab()];
  await set(first, 'k', 1);
  // A connection that ignores `versionchange`, like that of a tab with an open dialog.
  await second.evaluate(async () => {
    const [found] = (await indexedDB.databases()).filter(({ name }) => name !== 'gossipstore');
    const request = indexedDB.open(found?.name ?? '');
    await new Promise((resolve) => {
      request.onsuccess = resolve;
    });
  });
  const failure = await first.evaluate(() =>
    core.GossipStore.forget('list', { discard: true }).catch(({ code, message }) => [code, message]),
  );
  expect(failure).toEqual(['NotDurable', expect.stringContaining('close that tab')]);
  await second.close();
  await open(first, 'list');
  expect(await get(first, 'k')).toBeUndefined();
});

it('keeps the relays of a store when an invitation names others', async () => {
  const [old, chosen] = [
    '/ip4/127.0.0.1/tcp/1/ws/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp',
    '/ip4/127.0.0.1/tcp/2/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  ];
  const page = await tab('list', { relays: [old] });
  const invitation = (await page.evaluate(() => stores.list?.link())) ?? '';
  await page.evaluate(() => stores.list?.close());
  await open(page, 'list', { relays: [chosen] });
  await page.evaluate(() => stores.list?.close());
  const joined = await page.evaluate(async (invitation) => {
    const store = await core.GossipStore.join(invitation);
    const relays = store.status.relays.map(({ address }) => address);
    await store.close();
    return { name: store.name, relays };
  }, invitation);
  expect(joined).toEqual({ name: 'list', relays: [chosen] });
});

it('finds a joined store again after a reload, and opens a link that is pasted into the open page', async () => {
  const openLink = (page: Page) =>
    page.evaluate(async () => (await core.GossipStore.openLink(location, { name: 'app', relays: [] })).id);
  const page = await emptyTab('#/board');
  const own = await openLink(page);
  const { id, link } = await page.evaluate(async () => {
    const store = await core.GossipStore.open('theirs', { relays: [], storage: 'memory' });
    return { id: store.id, link: await store.link({ withoutRelays: true }) };
  });
  await Promise.all([page.waitForEvent('load'), page.evaluate((link) => location.assign(link), link)]);
  expect(await openLink(page)).toBe(id);
  expect(new URL(page.url()).hash).toBe(`#/board?store=app%20(${id.slice(0, 8)})`);
  await page.reload();
  expect(await openLink(page)).toBe(id);
  expect(await openLink(await emptyTab())).toBe(own);
});
