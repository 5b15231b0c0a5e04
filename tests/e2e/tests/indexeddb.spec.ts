// IndexedDB that cannot be opened, and connections to it that are lost.
import type { GossipStore } from '@gossipstore/core';
import { ALONE, RECOVERY_MS, recordErrors, recordedErrors, reload, set, storageOf } from '../storage.ts';
import { get } from '../store.ts';
import { expect, test } from '../world.ts';

declare global {
  interface Window {
    /**
     * Closes the page's databases. With `isPermanent`, the page cannot open any database until it
     * is reloaded.
     */
    loseConnection?: (options: { withEvent: boolean; isPermanent: boolean }) => void;
  }
}

/**
 * Ways in which a browser can refuse IndexedDB or the locks that tabs need to share it, and the
 * problem that the store must report for each.
 */
const REFUSALS: { what: string; initScript: () => void; problem: RegExp }[] = [
  {
    what: 'fails to open',
    initScript: () => {
      const { open } = IDBFactory.prototype;
      IDBFactory.prototype.open = function (...args) {
        const request = open.apply(this, args);
        request.addEventListener('upgradeneeded', () => request.transaction?.abort());
        return request;
      };
    },
    problem: /AbortError/,
  },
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
    problem: /Web Locks.*SecurityError: access to the Locks API is denied/,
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
  let isDead = false;
  IDBDatabase.prototype.transaction = function (...args) {
    used.add(this);
    return transaction.apply(this, args);
  };
  IDBFactory.prototype.open = function (...args) {
    if (!isDead) return open.apply(this, args);
    const error = new DOMException('Connection to Indexed Database server lost.', 'UnknownError');
    const request = Object.assign(new EventTarget(), { error });
    setTimeout(() => request.dispatchEvent(new Event('error')));
    return request as unknown as IDBOpenDBRequest;
  };
  window.loseConnection = ({ withEvent, isPermanent }) => {
    isDead = isPermanent;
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
        if (n % 20 === 7) window.loseConnection?.({ withEvent, isPermanent: false });
        await increment;
        acknowledged += 1;
        if (n % 20 === 17) window.loseConnection?.({ withEvent, isPermanent: false });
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

test('acknowledges no writes if the database cannot be reopened, and asks to reload the page', async ({ join }) => {
  const ada = await join('Ada', { ...ALONE, initScript: allowConnectionLoss });
  const { page } = ada;
  expect(await set(page, 'before', 'kept')).toMatchObject({ code: 'stored' });
  const follower = await ada.newTab();
  await page.evaluate(() => window.loseConnection?.({ withEvent: true, isPermanent: true }));
  const problem = expect.stringContaining('reload the page');
  // The store notices it without a write.
  await expect.poll(() => storageOf(ada), { timeout: RECOVERY_MS }).toMatchObject({ kind: 'indexeddb', problem });
  for (const tab of [page, follower]) {
    expect(await set(tab, 'before', 'changed')).toMatchObject({ code: 'NotDurable', message: problem });
    expect(await get(tab, 'before')).toBe('kept');
  }
  await follower.close();
  await reload(ada);
  expect(await get(page, 'before')).toBe('kept');
  expect((await storageOf(ada)).problem).toBeUndefined();
  expect(await set(page, 'before', 'changed')).toMatchObject({ code: 'stored' });
});
