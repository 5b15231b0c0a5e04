// Invitations. The links of the board are tested in `board/sharing.spec.ts`.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { expect, test } from '../world.ts';

/** The name and the id of the list that a tab shows. */
const listIdentity = (page: Page) =>
  page.evaluate(() => {
    const store = window.gossipstore?.store as GossipStore;
    return { name: store.name, id: store.id };
  });

test('a joined list is opened by its name and keeps the relays of the invitation', async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  const joined = await listIdentity(ben.page);
  expect(joined).toEqual(await listIdentity(ada.page));
  const { page } = ben;
  const link = new URL('#list=shopping', page.url()).href;
  await page.goto('about:blank');
  await page.goto(link);
  await page.waitForFunction(() => window.gossipstore !== undefined);
  expect(await listIdentity(page)).toEqual(joined);
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
});
