// Stored data that is deleted while the store is open, or while it is closed.
import type { Page } from '@playwright/test';
import { ALONE, recordErrors, recordedErrors, reload, set, storageOf } from '../storage.ts';
import { get } from '../store.ts';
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
  test(`keeps working in memory if the stored data is deleted ${what}`, async ({ browsers, join }) => {
    if (needsProtocol) chromiumOnly(browsers);
    const ada = await join('Ada', ALONE);
    const { page } = ada;
    await ada.add('milk');
    expect(await set(page, 'key', 'value')).toMatchObject({ code: 'stored' });
    await recordErrors(page);
    await wipe(page);
    // The store notices it without a write.
    const problem = expect.stringContaining('the stored data was lost');
    await expect.poll(() => storageOf(ada)).toMatchObject({ kind: 'memory', problem });
    expect(await recordedErrors(page)).toEqual([{ code: 'NotDurable', message: problem }]);
    expect(await get(page, 'key')).toBe('value');
    expect(await set(page, 'key', 'later')).toMatchObject({ code: 'stored' });
    expect(await get(page, 'key')).toBe('later');
    await ada.edit('milk', 'oat milk');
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
