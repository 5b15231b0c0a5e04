// Which tab leads if the database is blocked or slow, a lock is late, or the leader is hidden.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { startWriting, stopWriting, waitForWrites } from '../load.ts';
import { ALONE } from '../storage.ts';
import { get, role, set } from '../store.ts';
import { hide } from '../visibility.ts';
import { chromiumOnly, expect, RELAY_NOT_REACHED, test } from '../world.ts';

declare global {
  interface Window {
    /**
     * The delay of each opened database in milliseconds, and how many databases of stores the page
     * has opened since it was set.
     */
    opening?: { delayMs: number; count: number };
    messageCount: number;
  }
}

test.use({ stallFactor: 1 });

test('reports a blocked database, and only one tab opens it when it is released', { tag: '@gate' }, async ({
  browsers,
  join,
}) => {
  chromiumOnly(browsers);
  const ada = await join('Ada', { expectedErrors: [RELAY_NOT_REACHED] });
  const tabs = [await ada.newTab(), await ada.newTab()];
  const holder = await ada.page.context().newPage();
  await holder.goto(new URL('/worker.js', ada.page.url()).href);
  const dialogOpened = holder.waitForEvent('dialog');
  // Hold a transaction open, like a tab that a debugger stops in a task that writes to the
  // database. Chromium does not end such a transaction by itself.
  const released = holder.evaluate(async () => {
    const database = await new Promise<IDBDatabase>((resolve) => {
      const request = indexedDB.open('gossipstore/shopping');
      request.onsuccess = () => resolve(request.result);
    });
    database.transaction('records', 'readwrite');
    alert('nobody else reads or writes until this is closed');
    database.close();
  });
  const dialog = await dialogOpened;
  await ada.page.close();
  const written = tabs.map((page, n) => set(page, `by ${n}`, 'kept'));
  const lockHolder = (page: Page) =>
    page.evaluate(async () => {
      const { held = [] } = await navigator.locks.query();
      return held.find(({ name }) => name === 'gossipstore/shopping')?.clientId;
    });
  const problem = (page: Page) => page.evaluate(() => window.gossipstore?.store.status.storage.problem ?? '');
  const [one, other] = tabs as [Page, Page];
  for (const page of tabs) await expect.poll(() => problem(page)).toContain('suspended');
  // Both tabs try in turn to lead. Each gives up its attempt when it is the other's turn.
  const first = await lockHolder(one);
  await expect.poll(() => lockHolder(one), { timeout: 40_000 }).not.toBe(first);
  await dialog.accept();
  await released;
  await Promise.all(written);
  for (const page of tabs) {
    for (const n of tabs.keys()) expect(await get(page, `by ${n}`)).toBe('kept');
    expect(await problem(page)).toBe('');
  }
  expect([await role(one), await role(other)].sort()).toEqual(['follower', 'leader']);
});

/** Lets the test delay the opening of databases. */
function openSlowly(): void {
  const listen = IDBOpenDBRequest.prototype.addEventListener as EventTarget['addEventListener'];
  const { open } = IDBFactory.prototype;
  IDBFactory.prototype.open = function (...args) {
    const [name] = args;
    if (window.opening && name.startsWith('gossipstore/')) window.opening.count += 1;
    return open.apply(this, args);
  };
  IDBOpenDBRequest.prototype.addEventListener = function (this: EventTarget, type: string, listener: EventListener) {
    const delayed: EventListener = (event) => setTimeout(() => listener(event), window.opening?.delayMs ?? 0);
    listen.call(this, type, type === 'success' ? delayed : listener);
  } as EventTarget['addEventListener'];
}

test('a tab that opens the store slowly is not treated as unresponsive', async ({ join }) => {
  const ada = await join('Ada', { initScript: openSlowly });
  const tabs = [await ada.newTab(), await ada.newTab()];
  await set(ada.page, 'before', 'kept');
  for (const page of tabs) {
    await page.evaluate(() => {
      window.opening = { delayMs: 4_000, count: 0 };
    });
  }
  await ada.page.close();
  const roles = () => Promise.all(tabs.map(role));
  await expect.poll(roles, { timeout: 20_000 }).toContain('leader');
  expect((await roles()).sort()).toEqual(['follower', 'leader']);
  const opened = await Promise.all(tabs.map((page) => page.evaluate(() => window.opening?.count)));
  expect(opened.sort()).toEqual([0, 1]);
  for (const page of tabs) expect(await get(page, 'before')).toBe('kept');
});

/** Delays the lock that shows that the page's tab is alive, by one and a half seconds. */
function delayTabLock(): void {
  // The empty page that comes first has no locks.
  if (!('locks' in navigator)) return;
  const { request } = LockManager.prototype;
  LockManager.prototype.request = async function (this: LockManager, ...args: unknown[]) {
    const [name, first] = args as [string, unknown];
    // Only requests for the tab's own lock are delayed. A request that waits until another tab is
    // gone has an options object with a signal in place of the callback.
    const isOwn = name.startsWith('gossipstore:tab:') && typeof first === 'function';
    if (isOwn) await new Promise((resolve) => setTimeout(resolve, 1_500));
    return Reflect.apply(request, this, args);
  } as typeof request;
}

test('a new tab without its lock is not treated as gone and does not take the lead', async ({ join }) => {
  const ada = await join('Ada', { initScript: delayTabLock });
  await set(ada.page, 'before', 'kept');
  const second = await ada.newTab();
  await set(second, 'after', 'by the second');
  expect([await role(ada.page), await role(second)]).toEqual(['leader', 'follower']);
  expect(await get(ada.page, 'after')).toBe('by the second');
  // The tab has its lock, so the others notice when it closes.
  const presenceCount = () => ada.page.evaluate(() => window.gossipstore?.store.presence.others.current.length);
  await expect.poll(presenceCount).toBe(1);
  await second.close();
  await expect.poll(presenceCount).toBe(0);
  expect(await role(ada.page)).toBe('leader');
});

test('a hidden leader hands over to a visible tab at once, and no call fails', async ({ join }) => {
  const ada = await join('Ada');
  const tabs = new Map([['first', ada.page]]);
  // The hidden tab is older. If tabs took the lead in the order in which they were opened, it would
  // be next.
  for (const name of ['hidden', 'visible']) tabs.set(name, await ada.newTab());
  const [first, hidden, visible] = [...tabs.values()] as [Page, Page, Page];
  expect(await role(first)).toBe('leader');
  await hide(hidden);
  for (const [name, page] of tabs) await startWriting(page, name);
  await Promise.all([...tabs.values()].map(waitForWrites));

  await hide(first);
  await expect.poll(() => role(visible), { timeout: 8_000 }).toBe('leader');
  await Promise.all([...tabs.values()].map(waitForWrites));
  await expect.poll(() => Promise.all([first, hidden, visible].map(role))).toEqual(['follower', 'follower', 'leader']);

  const acknowledged = new Map<string, number>();
  const counters = new Map<string, number>();
  for (const [name, page] of tabs) {
    const { failures, requested, counted, acknowledged: all } = await stopWriting(page);
    expect(failures, name).toEqual([]);
    expect(counted, name).toBe(requested);
    counters.set(`n/${name}`, requested);
    for (const [key, value] of all) acknowledged.set(key, value);
  }
  for (const [name, page] of tabs) {
    const found = await page.evaluate(
      async ([keys, counters]) => {
        const store = window.gossipstore?.store as GossipStore;
        const counts = await Promise.all(counters.map(async (key) => (await store.get<number>(key)) ?? 0));
        return { values: await store.getMany(keys), counts };
      },
      [[...acknowledged.keys()], [...counters.keys()]] as const,
    );
    expect(found, name).toEqual({ values: [...acknowledged.values()], counts: [...counters.values()] });
  }
});

test('a hidden leader keeps the store while the visible tab cannot load the engine', async ({ join }) => {
  const ada = await join('Ada');
  await hide(ada.page);
  const context = ada.page.context();
  await context.route('**/*.wasm', (route) => route.abort());
  const refused = context.waitForEvent('requestfailed', (request) => request.url().endsWith('.wasm'));
  const visible = await ada.newTab();
  await refused;
  await visible.evaluate(() => window.gossipstore?.store.set('key', 'value'));
  expect(await role(visible)).toBe('follower');
});

/** Counts the messages that the page sends to other tabs. */
function countMessages(): void {
  const { postMessage } = BroadcastChannel.prototype;
  window.messageCount = 0;
  BroadcastChannel.prototype.postMessage = function (message) {
    window.messageCount += 1;
    postMessage.call(this, message);
  };
}

test('an idle follower pings once in ten seconds', async ({ join }) => {
  const ada = await join('Ada', { ...ALONE, initScript: countMessages });
  const follower = await ada.newTab();
  await set(follower, 'key', 'value');
  const sent = await follower.evaluate(async () => {
    const before = window.messageCount;
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    return window.messageCount - before;
  });
  expect(sent).toBeLessThanOrEqual(2);
});
