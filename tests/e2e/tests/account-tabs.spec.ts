// An account in several tabs of one browser.
import type { Page } from '@playwright/test';
import { expect, test } from '../devices.ts';
import { injectFault } from '../tab-faults.ts';

test('a following tab calls the account, and takes over with its keys @gate', async ({ newDevice }) => {
  const leader = await newDevice();
  const phrase = await leader.create({ encrypt: true });
  await leader.open('notes');
  const follower = await leader.device.newTab();
  await follower.open('notes');
  expect((await follower.storeStatus('notes')).tab).toBe('follower');

  await follower.open('recipes');
  await follower.set('notes', 'before', 'value');
  await follower.page.evaluate(() => window.account.setName('Ada'));
  const result = await follower.page.evaluate((phrase) => window.account.signOutOthers({ phrase }), phrase);
  expect(result).toMatchObject({ failed: [], shared: [], left: [] });
  expect(result.secured.map(({ name }) => name).sort()).toEqual(['notes', 'recipes']);
  await expect.poll(() => leader.storeNames()).toEqual(['notes', 'recipes']);
  await expect.poll(() => leader.page.evaluate(() => window.account.name)).toBe('Ada');
  expect(await leader.status(), 'the tabs are one device').toBe('signed-in');

  await leader.page.close();
  await expect.poll(async () => (await follower.storeStatus('notes')).tab).toBe('leader');
  expect(await follower.set('notes', 'after', 'value')).toBe('done');
  await follower.open('travel');
  await follower.upload();
  await follower.page.close();

  const other = await newDevice();
  expect(await other.signIn({ phrase })).toBe('done');
  expect(await other.storeNames()).toEqual(['notes', 'recipes', 'travel']);
  await other.open('notes');
  await other.saved('notes');
  expect([await other.get('notes', 'before'), await other.get('notes', 'after')]).toEqual(['value', 'value']);
});

test('tabs are locked and unlocked together', async ({ newDevice }) => {
  const first = await newDevice();
  const phrase = await first.create({ encrypt: true });
  await first.open('notes');
  await first.set('notes', 'key', 'value');
  const second = await first.device.newTab();
  expect(await second.status(), 'a new tab gets the key from another').toBe('signed-in');
  await second.open('notes');

  await second.lock();
  for (const tab of [first, second]) {
    expect(await tab.status()).toBe('locked');
    expect(await tab.storeNames()).toEqual([]);
    expect(await tab.set('notes', 'key', 'locked')).toMatch(/^Locked: /);
    const read = () => window.outcomeOf(() => window.storeOf('notes').get('key'));
    expect(await tab.page.evaluate(read)).toMatch(/^Locked: /);
    await expect(tab.open('notes')).rejects.toThrow('the account is locked');
  }
  await second.load();
  expect(await second.status(), 'no tab has kept the key').toBe('locked');

  expect(await second.unlock({ phrase })).toBe('done');
  await expect.poll(() => first.status()).toBe('signed-in');
  await first.open('notes');
  expect(await first.get('notes', 'key')).toBe('value');
});

test('signing out refuses while a write is unsaved, and then ends all tabs and leaves nothing', async ({
  newDevice,
}) => {
  const first = await newDevice();
  const phrase = await first.create();
  await first.open('notes');
  await first.upload();
  const second = await first.device.newTab();
  await second.open('notes');

  first.device.line.cut();
  await first.set('notes', 'key', 'written offline');
  expect(await second.signOut()).toMatch(/^UnsavedWrites: .*`notes`/);
  expect(await first.set('notes', 'other key', 'the store still works')).toBe('done');

  first.device.line.restore();
  await expect.poll(() => second.signOut()).toBe('done');
  for (const tab of [first, second]) {
    await expect.poll(() => tab.status()).toBe('closed');
    expect(await tab.set('notes', 'key', 'signed out')).toMatch(/^SignedOut: /);
  }
  expect(await first.stored()).toEqual([]);

  expect(await first.signIn({ phrase })).toBe('done');
  await first.open('notes');
  await first.saved('notes');
  expect(await first.get('notes', 'key')).toBe('written offline');
});

test('a tab that cannot open the storage leaves the device signed in', async ({ newDevice }) => {
  const tab = await newDevice();
  await tab.create({ name: 'Ada' });
  const outcome = await tab.page.evaluate(async () => {
    await window.account.close();
    navigator.locks.request = () => Promise.reject(new DOMException('the page is unloading', 'InvalidStateError'));
    return window.outcomeOf(() => window.Account.current());
  });
  await tab.load();
  expect(await tab.page.evaluate(() => window.account?.name)).toBe('Ada');
  expect(outcome).toMatch(/^StorageUnavailable: /);
});

test('a `signOut` that has failed does not succeed by being repeated', async ({ newDevice }) => {
  const tab = await newDevice();
  await tab.create();
  const outcomes = await tab.page.evaluate(async () => {
    const signOut = () => window.outcomeOf(() => window.account.signOut({ discard: true }));
    const { open, deleteDatabase } = IDBFactory.prototype;
    const fail = () => {
      throw new DOMException('Connection to Indexed Database server lost.', 'UnknownError');
    };
    Object.assign(IDBFactory.prototype, { open: fail, deleteDatabase: fail });
    Object.defineProperty(HTMLIFrameElement.prototype, 'contentWindow', { value: window });
    const first = await signOut();
    Object.assign(IDBFactory.prototype, { open, deleteDatabase });
    return [first, await signOut()];
  });
  expect(outcomes).toEqual([
    expect.stringMatching(/^NotDurable: /),
    expect.stringMatching(/^Closed: .*Account.current/),
  ]);
});

/**
 * Imitates WebKit's back/forward cache: the page gets no messages, and loses its locks and its
 * databases without noticing. Returns a function that brings the page back. Call `allowCaching`
 * before the page is loaded.
 */
async function cache(page: Page): Promise<() => Promise<void>> {
  await page.evaluate(() => window.enterCache());
  return () => page.evaluate(() => window.leaveCache());
}

declare global {
  interface Window {
    enterCache(): void;
    leaveCache(): void;
  }
}

/** A page that is left keeps the random ids of its presences for the next page of its tab. */
const isData = (name: string) => !name.startsWith('gossipstore/tab/');

function allowCaching(): void {
  if (!('locks' in navigator)) return;
  let isCached = false;
  window.BroadcastChannel = class extends BroadcastChannel {
    constructor(name: string) {
      super(name);
      this.addEventListener('message', (event) => isCached && event.stopImmediatePropagation());
    }
  };
  const databases = new Set<IDBDatabase>();
  const { transaction } = IDBDatabase.prototype;
  IDBDatabase.prototype.transaction = function (...args) {
    databases.add(this);
    return transaction.apply(this, args);
  };
  const releases: (() => void)[] = [];
  const { request } = LockManager.prototype;
  LockManager.prototype.request = function (this: LockManager, ...args: unknown[]) {
    const hold = args.pop() as () => unknown;
    const taken = new Promise((resolve) => releases.push(() => resolve('taken')));
    const result = Reflect.apply(request, this, [...args, () => (isCached ? 'taken' : Promise.race([hold(), taken]))]);
    const restored = new Promise((resolve) => addEventListener('restored', resolve));
    const lose = () => Promise.reject(new DOMException('the lock was taken away', 'AbortError'));
    return result.then((value: unknown) => (value === 'taken' ? restored.then(lose) : value));
  } as typeof request;
  // The test page would reload itself at this event. The package listens in the capture phase.
  const listen = addEventListener;
  window.addEventListener = (...args: Parameters<typeof addEventListener>) => {
    if (args[0] !== 'pageshow' || args[2] === true) listen(...args);
  };
  window.enterCache = () => {
    isCached = true;
    for (const release of releases.splice(0)) release();
    for (const database of databases) database.close();
  };
  window.leaveCache = () => {
    isCached = false;
    dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }));
    dispatchEvent(new Event('restored'));
  };
}

for (const { encrypt, act, outcome, status } of [
  { encrypt: false, act: 'signOut', outcome: /^SignedOut: /, status: 'closed' },
  { encrypt: true, act: 'signOut', outcome: /^SignedOut: /, status: 'closed' },
  { encrypt: true, act: 'lock', outcome: /^Locked: /, status: 'locked' },
  { encrypt: true, act: 'nothing', outcome: /^done$/, status: 'signed-in' },
] as const) {
  test(`a cached page follows what it has missed: ${act}, encrypted: ${encrypt}`, async ({ newDevice }) => {
    const first = await newDevice();
    await first.device.context.addInitScript(allowCaching);
    await first.load();
    await first.create({ encrypt });
    await first.open('notes');
    const second = await first.device.newTab();
    const goBack = await cache(first.page);
    if (act !== 'nothing') await second[act]();
    await second.page.close();
    await goBack();
    expect(await first.page.evaluate(() => window.outcomeOf(() => window.storeOf('notes').get('key')))).toMatch(
      outcome,
    );
    expect(await first.set('notes', 'key', 'value')).toMatch(outcome);
    await expect.poll(() => first.status()).toBe(status);
    if (act === 'signOut') expect((await first.stored()).filter(isData)).toEqual([]);
  });
}

test('signing out ends with an error beside a suspended tab, and is completed later @gate', async ({ newDevice }) => {
  test.setTimeout(120_000);
  const first = await newDevice();
  await first.create();
  await first.open('notes');
  const second = await first.device.newTab();
  const resume = await injectFault(first.page, 'stopped');
  const signOut = () => window.outcomeOf(() => window.account.signOut({ discard: true }));
  expect(await second.page.evaluate(signOut)).toMatch(/^NotDurable: .*does not respond/);
  await resume?.();
  await second.load();
  expect(await second.page.evaluate(() => window.account)).toBeUndefined();
  expect((await second.stored()).filter(isData)).toEqual([]);
});
