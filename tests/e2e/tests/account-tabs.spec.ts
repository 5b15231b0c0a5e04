// An account in several tabs of one browser.
import { expect, test } from '../devices.ts';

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
  expect(result).toEqual({ failed: [], shared: [], left: [] });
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
  expect(outcome).toMatch(/^StorageUnreadable: /);
});
