// The page of an invited person while a large board arrives.
import type { Page } from '@playwright/test';
import { expect, SMALL_PHONE, skipTour, test } from '../../board.ts';
import { synced } from '../../store.ts';

test('a board that has partly arrived shows its cards and its progress @gate', async ({ visit }) => {
  const ada = await visit({ setUp: skipTour });
  const path = await ada.invite();
  await ada.page.evaluate(async () => {
    for (let n = 0; n < 60; n += 1)
      await window.gossipstore?.store.set(`ballast/${n}`, crypto.getRandomValues(new Uint8Array(60_000)));
  });
  await synced(ada.page);
  await ada.page.close();

  let downloaded = 0;
  let resume = () => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const setUp = (page: Page) => {
    page.on('response', (response) => {
      if (response.url().endsWith('/mailbox')) downloaded += Number(response.headers()['content-length'] ?? 0);
    });
    return page.route('**/mailbox', async (route) => {
      if (downloaded > 2_000_000) await resumed;
      await route.continue();
    });
  };
  const { page } = await visit({ path, setUp, ...SMALL_PHONE });
  await expect(page.getByText(/still arriving: [3-7]\d %/)).toBeVisible();
  await expect(page.getByRole('article').first()).toBeVisible();
  resume();
  await expect(page.getByText(/still arriving/)).toBeHidden();
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});
