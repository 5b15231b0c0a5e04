// IndexedDB that cannot be opened, and connections to it that are lost.
import type { GossipStore, GossipStoreError } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { ALONE, RECOVERY_MS, recordErrors, recordedErrors, reload, set, storageOf } from '../storage.ts';
import { get, role } from '../store.ts';
import { hide } from '../visibility.ts';
import { expect, test } from '../world.ts';

declare global {
  interface Window {
    /** Closes the page's databases. Afterwards the page, or also its frames, may open none. */
    loseConnection?: (options: { withEvent: boolean; dead?: 'page' | 'frames' }) => void;
    /** The factories that cannot open a database. */
    dead?: 'page' | 'frames' | undefined;
    /** Makes the next request of this kind stay without an answer. */
    silence?: 'open' | 'commit' | undefined;
  }
}

/**
 * Ways in which a browser can refuse IndexedDB or the locks that tabs need to share it, and the
 * problem that the store must report for each.
 */
const REFUSALS: { what: string; initScript: () => void; problem: RegExp }[] = [
  {
    what: 'is forbidden',
    initScript: () => {
      IDBFactory.prototype.open = () => {
        throw new DOMException('the operation is insecure', 'SecurityError');
      };
    },
    problem: /SecurityError: the operation is insecure/,
  },
  {
    what: 'is not there',
    initScript: () => {
      Object.defineProperty(window, 'indexedDB', { value: undefined });
    },
    problem: /there is no IndexedDB here/,
  },
  {
    what: 'works, but Web Locks do not',
    initScript: () => {
      // The empty page that comes first has no locks.
      if (!('locks' in navigator)) return;
      LockManager.prototype.request = async () => {
        throw new DOMException('access to the Locks API is denied', 'SecurityError');
      };
    },
    problem: /SecurityError: access to the Locks API is denied/,
  },
];

for (const { what, initScript, problem } of REFUSALS) {
  test(`IndexedDB ${what}: the store works in memory and says why`, async ({ join }) => {
    const ada = await join('Ada', { ...ALONE, initScript });
    expect(await storageOf(ada)).toMatchObject({ kind: 'memory', problem: expect.stringMatching(problem) });
    await expect(ada.page.locator('#notice')).toHaveText(problem);
    await ada.add('milk');
    expect(await set(ada.page, 'key', 'value')).toMatchObject({ code: 'stored' });
    expect(await get(ada.page, 'key')).toBe('value');
    expect(await storageOf(ada)).toMatchObject({ kind: 'memory', persisted: false });
  });
}

/**
 * Makes the first calls of `indexedDB.open` fail, as happens while a killed browser still holds the
 * files.
 */
function failFirstOpens(): void {
  const { open } = IDBFactory.prototype;
  let failures = 3;
  IDBFactory.prototype.open = function (...args) {
    if (failures === 0) return open.apply(this, args);
    failures -= 1;
    const error = new DOMException('Internal error opening backing store for indexedDB.open.', 'UnknownError');
    const request = Object.assign(new EventTarget(), { error });
    setTimeout(() => request.dispatchEvent(new Event('error')));
    return request as unknown as IDBOpenDBRequest;
  };
}

test('retries until IndexedDB can be opened, instead of showing an empty list', async ({ join }) => {
  const ada = await join('Ada', { ...ALONE, initScript: failFirstOpens });
  await ada.add('milk');
  await expect.poll(async () => (await ada.status).storage.unsaved ?? 0).toBe(0);
  await reload(ada);
  await expect(ada.row('milk')).toBeVisible();
  const storage = await storageOf(ada);
  expect([storage.kind, storage.problem]).toEqual(['indexeddb', undefined]);
});

/**
 * Lets the page lose its connection to the database, as when the browser's database process ends.
 * iOS does that to pages in the background. The stored data is not affected.
 */
function allowConnectionLoss(): void {
  const { open } = IDBFactory.prototype;
  const { transaction } = IDBDatabase.prototype;
  const used = new Set<IDBDatabase>();
  const isDead = () => window.dead !== undefined || window.parent.dead === 'frames';
  IDBDatabase.prototype.transaction = function (...args) {
    used.add(this);
    return transaction.apply(this, args);
  };
  IDBFactory.prototype.open = function (...args) {
    if (!isDead()) return open.apply(this, args);
    const error = new DOMException('Connection to Indexed Database server lost.', 'UnknownError');
    const request = Object.assign(new EventTarget(), { error });
    setTimeout(() => request.dispatchEvent(new Event('error')));
    return request as unknown as IDBOpenDBRequest;
  };
  // Like WebKit, which lists nothing then.
  const { databases } = IDBFactory.prototype;
  IDBFactory.prototype.databases = async function () {
    return isDead() ? [] : databases.call(this);
  };
  window.loseConnection = ({ withEvent, dead }) => {
    window.dead = dead;
    for (const database of used) {
      database.close();
      if (withEvent) database.dispatchEvent(new Event('close'));
    }
    used.clear();
  };
}

for (const withEvent of [true, false]) {
  const how = withEvent ? 'with' : 'without';
  test(`reopens the database after a lost connection ${how} a close event, and loses nothing`, async ({ join }) => {
    const ada = await join('Ada', { ...ALONE, initScript: allowConnectionLoss });
    const { page } = ada;
    await recordErrors(page);
    const acknowledged = await page.evaluate(async (withEvent) => {
      const store = window.gossipstore?.store as GossipStore;
      let acknowledged = 0;
      for (let n = 0; n < 60; n += 1) {
        const increment = store.increment('count');
        // Lose the connection during a write, and between two writes.
        if (n % 20 === 7) window.loseConnection?.({ withEvent });
        await increment;
        acknowledged += 1;
        if (n % 20 === 17) window.loseConnection?.({ withEvent });
      }
      return acknowledged;
    }, withEvent);
    expect(acknowledged).toBe(60);
    expect(await recordedErrors(page)).toEqual([]);
    const storage = await storageOf(ada);
    expect([storage.kind, storage.problem]).toEqual(['indexeddb', undefined]);
    await reload(ada);
    expect(await page.evaluate(() => window.gossipstore?.store.get('count'))).toBe(60);
  });
}

const lose = (page: Page, dead: 'page' | 'frames') =>
  page.evaluate((dead) => window.loseConnection?.({ withEvent: true, dead }), dead);

/** Returns the results of `list`, `upload`, `forget` and `open` for the store `other`. */
function useOtherStore(page: Page) {
  return page.evaluate(async () => {
    const { GossipStore } = window;
    const outcome = (call: Promise<unknown>) => call.catch((error: GossipStoreError) => error.code);
    return {
      listed: await outcome(GossipStore.list().then((stores) => stores.map(({ name }) => name))),
      failed: await outcome(GossipStore.upload().then(({ failed }) => failed.length > 0)),
      forgotten: await outcome(GossipStore.forget('other')),
      opened: await outcome(
        GossipStore.open('other').then(async (store) => [store.status.storage.kind, await store.get('key')]),
      ),
    };
  });
}

async function createOtherStore(page: Page): Promise<void> {
  await page.evaluate(async () => {
    const other = await window.GossipStore.open('other');
    await other.set('key', 'unsent');
    await other.close();
  });
}

test('goes on through a new frame when the IndexedDB of the page stays dead', async ({ join }) => {
  const ada = await join('Ada', { ...ALONE, initScript: allowConnectionLoss });
  const { page } = ada;
  await createOtherStore(page);
  await recordErrors(page);
  await lose(page, 'page');
  expect(await set(page, 'key', 'x'.repeat(10_000))).toMatchObject({ code: 'stored' });
  expect(await useOtherStore(page)).toEqual({
    listed: ['alone', 'other'],
    failed: true,
    forgotten: 'UnsavedWrites',
    opened: ['indexeddb', 'unsent'],
  });
  expect(await recordedErrors(page)).toEqual([]);
  await reload(ada);
  expect(await get(page, 'key')).toHaveLength(10_000);
});

test('fails every call while IndexedDB is out of reach, and recovers without a reload', async ({ join }) => {
  const ada = await join('Ada', { ...ALONE, initScript: allowConnectionLoss });
  const { page } = ada;
  await createOtherStore(page);
  expect(await set(page, 'before', 'kept')).toMatchObject({ code: 'stored' });
  await lose(page, 'frames');
  const code = 'StorageUnavailable';
  expect(await useOtherStore(page)).toEqual({ listed: code, failed: code, forgotten: code, opened: code });
  const account = () => window.loadAccount().then(({ Account }) => Account.current().catch((error) => error.code));
  expect(await page.evaluate(account)).toBe(code);
  // The store notices it without a write.
  const problem = expect.stringContaining('Connection to Indexed Database server lost');
  expect(await storageOf(ada)).toMatchObject({ kind: 'indexeddb', problem });
  expect(await set(page, 'before', 'changed')).toMatchObject({ code: 'NotDurable', message: problem });
  expect(await get(page, 'before')).toBe('kept');

  await page.evaluate(() => (window.dead = undefined));
  await expect.poll(async () => (await storageOf(ada)).problem, { timeout: 2 * RECOVERY_MS }).toBeUndefined();
  expect(await set(page, 'before', 'changed')).toMatchObject({ code: 'stored' });
});

test('a tab that can store takes over from a leader that cannot', async ({ join }) => {
  const ada = await join('Ada', { ...ALONE, initScript: allowConnectionLoss });
  const { page } = ada;
  const follower = await ada.newTab();
  // A hidden leader must not hand the store back.
  await hide(follower);
  await lose(page, 'frames');
  await expect.poll(() => role(follower), { timeout: 2 * RECOVERY_MS }).toBe('leader');
  for (const tab of [page, follower]) expect(await set(tab, 'key', 'value')).toMatchObject({ code: 'stored' });

  // The tab that is left keeps trying.
  await follower.close();
  await expect
    .poll(async () => (await storageOf(ada)).problem, { timeout: 2 * RECOVERY_MS })
    .toContain('cannot be reached');
  await page.evaluate(() => (window.dead = undefined));
  expect(await set(page, 'key', 'later')).toMatchObject({ code: 'stored' });
});

test('a call fails after 30 seconds without IndexedDB, and can be repeated @gate', async ({ join }) => {
  test.setTimeout(120_000);
  const ada = await join('Ada', { ...ALONE, initScript: allowConnectionLoss });
  const page = await ada.newTab();
  await page.evaluate(() => window.gossipstore?.store.collection('cards').insert({ id: 'card' }));
  await lose(page, 'frames');
  await ada.page.close();
  await expect
    .poll(() => page.evaluate(() => window.gossipstore?.store.status.storage.problem), { timeout: 20_000 })
    .toBeDefined();
  const outcomes = await page.evaluate(async () => {
    const store = window.gossipstore?.store as GossipStore;
    const view = store.collection('cards').view();
    view.subscribe(() => {});
    const codes = await Promise.all([store.undo(), view.ready].map((call) => call.catch((error) => error.code)));
    window.dead = undefined;
    await new Promise((resolve) => view.subscribe(() => view.loaded && resolve(undefined)));
    const rows = (await view.ready).length;
    await store.undo();
    return [codes, rows, view.current.length];
  });
  expect(outcomes).toEqual([['StorageUnavailable', 'StorageUnavailable'], 1, 0]);
});

test('`join` makes no second replica while the stores cannot be listed', async ({ join }) => {
  const { page } = await join('Ada');
  const code = await page.evaluate(async () => {
    const store = window.gossipstore?.store as GossipStore;
    const link = await store.link();
    IDBFactory.prototype.databases = () => Promise.reject(new DOMException('lost', 'UnknownError'));
    // No frame helps.
    Object.defineProperty(HTMLIFrameElement.prototype, 'contentWindow', { value: window });
    return window.GossipStore.join(link, { name: 'other' }).catch((error) => error.code);
  });
  expect(code).toBe('StorageUnavailable');
});

/** Lets the test swallow the answer to the opening of a database, or to a commit. */
function allowSilence(): void {
  const isSilenced = (kind: Window['silence']) => {
    if (window.silence !== kind) return false;
    window.silence = undefined;
    return true;
  };
  const { open } = IDBFactory.prototype;
  IDBFactory.prototype.open = function (...args) {
    return isSilenced('open') ? (new EventTarget() as IDBOpenDBRequest) : open.apply(this, args);
  };
  const { transaction } = IDBDatabase.prototype;
  IDBDatabase.prototype.transaction = function (...args) {
    const begun = transaction.apply(this, args);
    if (args[1] === 'readwrite' && isSilenced('commit')) {
      begun.addEventListener('complete', (event) => event.stopImmediatePropagation());
    }
    return begun;
  };
}

test('takes a request without an answer for a lost connection', async ({ join }) => {
  const { page } = await join('Ada', { ...ALONE, initScript: allowSilence });
  const results = await page.evaluate(async () => {
    const store = window.gossipstore?.store as GossipStore;
    await store.increment('count');
    window.silence = 'commit';
    const written = store.increment('count').then(() => store.get('count'));
    while (window.silence) await store.has('count').then(() => new Promise((resolve) => setTimeout(resolve)));
    window.silence = 'open';
    const opened = window.GossipStore.open('other').then((other) => other.status.storage.kind);
    return Promise.all([written, opened]);
  });
  expect(results).toEqual([2, 'indexeddb']);
});
