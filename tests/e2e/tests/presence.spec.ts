// Presence: people see the others that have the list open. Changes appear within moments.
import type { Page } from '@playwright/test';
import { expect, PEER_LEFT_EARLY, test } from '../world.ts';

const people = (page: Page) => page.locator('#people li');

async function setName(page: Page, name: string): Promise<void> {
  await page.locator('#own-name').fill(name);
  await page.locator('#own-name').press('Enter');
}

test('people see the names of the others', async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await ada.waitForSync(1);
  await expect(people(ada.page)).toHaveText(['Somebody']);
  await expect(people(ben.page)).toHaveText(['Somebody']);
  await setName(ada.page, 'Ada');
  await setName(ben.page, 'Ben');
  await expect(people(ada.page)).toHaveText(['Ben']);
  await expect(people(ben.page)).toHaveText(['Ada']);

  // A newcomer sees all present people. A tab that closes announces it.
  const cat = await join('Cat');
  await expect.poll(async () => (await people(cat.page).allTextContents()).sort()).toEqual(['Ada', 'Ben']);
  await ben.page.close();
  await expect(people(ada.page)).toHaveText(['Somebody']);
  await expect(people(cat.page)).toHaveText(['Ada']);
  await ada.page.reload();
  await expect(people(cat.page)).toHaveText(['Somebody']);
  await expect(people(ada.page)).toHaveText(['Somebody']);
});

test('a tab keeps its presence id when it is reloaded and is never shown twice', { tag: '@long' }, async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben', { expectedErrors: [PEER_LEFT_EARLY] })];
  await expect(people(ben.page)).toHaveCount(1);
  const idOf = (page: Page) => page.evaluate(() => window.gossipstore?.store.presence.id);
  const id = await idOf(ada.page);
  await ben.page.evaluate(() => {
    const { presence } = (window.gossipstore as NonNullable<typeof window.gossipstore>).store;
    const seen = { max: 0 };
    Object.assign(window, { seen });
    presence.others.subscribe(() => {
      seen.max = Math.max(seen.max, presence.others.current.length);
    });
  });
  for (let n = 0; n < 3; n += 1) {
    await ada.page.reload();
    await ada.waitForSync(1);
    await expect(people(ben.page)).toHaveCount(1);
    expect(await idOf(ada.page)).toBe(id);
  }
  expect(await ben.page.evaluate(() => (window as unknown as { seen: { max: number } }).seen.max)).toBe(1);
  // Another tab has another id.
  const another = await ada.newTab();
  expect(await idOf(another)).not.toBe(id);
  await expect(people(ben.page)).toHaveCount(2);
});

test('each tab has its own presence, although only the leader has the network', { tag: '@long' }, async ({
  browsers,
  join,
}) => {
  test.skip(browsers[0] !== 'chromium', 'crashing a tab needs the DevTools protocol');
  const [ada, ben] = [await join('Ada', { expectedErrors: [/the tab crashed/] }), await join('Ben')];
  const tabs = [await ada.newTab(), await ada.newTab()] as const;
  await expect(people(ben.page)).toHaveCount(3);
  await expect(people(tabs[0])).toHaveCount(3);
  await expect(people(ada.page)).toHaveCount(3);

  // Close a follower.
  await tabs[1].close();
  await expect(people(ben.page)).toHaveCount(2);
  await expect(people(tabs[0])).toHaveCount(2);

  // Crash the leader, which has the network. The remaining tab must stay visible to everyone all
  // the time.
  const survivor = await tabs[0].evaluate(() => window.gossipstore?.store.presence.id);
  await ben.page.evaluate((id) => {
    const { presence } = (window.gossipstore as NonNullable<typeof window.gossipstore>).store;
    const seen = { lost: 0 };
    Object.assign(window, { seen });
    presence.others.subscribe(() => {
      if (!presence.others.current.some((other) => other.id === id)) seen.lost += 1;
    });
  }, survivor);
  const cdp = await ada.page.context().newCDPSession(ada.page);
  const crashed = ada.page.waitForEvent('crash');
  // The command gets no answer, because the tab is gone.
  cdp.send('Page.crash').catch(() => {});
  await crashed;
  const crashedAt = Date.now();
  const isLeader = () =>
    tabs[0].evaluate(() => {
      const status = window.gossipstore?.store.status;
      return status?.tab === 'leader' && status.peers.length > 0;
    });
  await expect.poll(isLeader).toBe(true);
  // Presences of a lost leader's tabs are kept for five seconds. A busy machine may take longer.
  const isInTime = Date.now() - crashedAt < 5_000;
  await expect(people(tabs[0])).toHaveCount(1);
  await expect(people(ben.page)).toHaveCount(1, { timeout: 45_000 });
  const lost = await ben.page.evaluate(() => (window as unknown as { seen: { lost: number } }).seen.lost);
  if (isInTime) expect(lost).toBe(0);
  await setName(tabs[0], 'Ada');
  await expect(people(ben.page)).toHaveText(['Ada']);
  await ada.page.close();
});
