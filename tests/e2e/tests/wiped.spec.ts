// Stored data that is deleted while the store is open, or while it is closed.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { ALONE, recordErrors, recordedErrors, reload, set, storageOf } from '../storage.ts';
import { chromiumOnly, expect, test } from '../world.ts';

/** The database of the list `ALONE`. */
const DATABASE = 'gossipstore/alone';

/** Ways in which the stored data can be deleted while a tab has it open. */
const WIPES: { what: string; wipe: (page: Page) => Promise<void>; needsProtocol: boolean }[] = [
  {
    what: 'by the browser',
    wipe: async (page) => {
      const cdp = await page.context().newCDPSession(page);
      await cdp.send('Storage.clearDataForOrigin', { origin: new URL(page.url()).origin, storageTypes: 'indexeddb' });
    },
    needsProtocol: true,
  },
  {
    what: 'by a page',
    wipe: (page) =>
      page.evaluate(
        (name) =>
          new Promise<void>((resolve, reject) => {
            const request = indexedDB.deleteDatabase(name);
            request.onsuccess = () => resolve();
            request.onerror = () => reject(request.error);
          }),
        DATABASE,
      ),
    needsProtocol: false,
  },
];

for (const { what, wipe, needsProtocol } of WIPES) {
  test(`ends the store in all tabs if the stored data is deleted ${what}`, async ({ browsers, join }) => {
    if (needsProtocol) chromiumOnly(browsers);
    const ada = await join('Ada', ALONE);
    const tabs = [ada.page, await ada.newTab()];
    expect(await set(ada.page, 'key', 'value')).toMatchObject({ code: 'stored' });
    for (const page of tabs) await recordErrors(page);
    const waits = tabs.map((page) =>
      page.evaluate(() => {
        const store = window.gossipstore?.store as GossipStore;
        const codes = [store.changes().next(), store.synced()].map((wait) => wait.catch(({ code }) => code));
        return Promise.all(codes);
      }),
    );
    await wipe(ada.page);
    // The store notices it without a write.
    for (const [n, page] of tabs.entries()) {
      expect(await waits[n]).toEqual(['StorageLost', 'StorageLost']);
      expect(await recordedErrors(page)).toMatchObject([{ code: 'StorageLost' }]);
      expect(await set(page, 'key', 'later')).toMatchObject({ code: 'StorageLost' });
    }
    const names = await ada.page.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name));
    expect(names).not.toContain(DATABASE);
  });
}

test('a database deleted while no tab was open is restored from other members', async ({ join, relay }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
  await ada.waitForSync(1);
  const { page } = ada;
  expect(page.url(), 'the address contains only the name').toContain('#list=');
  await page.evaluate(async (name) => {
    await window.gossipstore?.store.close();
    await new Promise<void>((resolve, reject) => {
      const request = indexedDB.deleteDatabase(name);
      request.onsuccess = () => resolve();
      request.onerror = () => reject(request.error);
    });
  }, 'gossipstore/shopping');
  await reload(ada);
  await expect(ada.row('milk')).toBeVisible();
  expect((await storageOf(ada)).lost).toMatch(/deleted/);
  expect((await ada.status).relays.map(({ address }) => address)).toEqual([relay.address(ada.line.port)]);
  await reload(ada);
  await expect(ada.row('milk')).toBeVisible();
  expect((await storageOf(ada)).lost).toBeUndefined();
});
