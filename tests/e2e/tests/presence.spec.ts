// Presence: people see the others that have the list open. Changes appear within moments.
import type { JSHandle, Page } from '@playwright/test';
import { role } from '../store.ts';
import { injectFault } from '../tab-faults.ts';
import { chromiumOnly, expect, PEER_LEFT_EARLY, test } from '../world.ts';

/** How long a presence outlasts its link, less a second for the delay of status events. */
const GRACE_PERIOD_MS = 4_000;

const ROUNDS_MAX = 4;

const people = (page: Page) => page.locator('#people li');

async function setName(page: Page, name: string): Promise<void> {
  await page.locator('#own-name').fill(name);
  await page.locator('#own-name').press('Enter');
}

test('people see the names of the others @quick', async ({ join }) => {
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

test('a tab keeps its presence id when it is reloaded and is never shown twice', { tag: '@gate' }, async ({ join }) => {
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

// Ben notices the end of a relayed link at once, and that of a direct one only after the new leader
// has connected.
for (const path of ['direct', 'relayed'] as const) {
  test(`each tab has its own presence, which outlasts a crash of the leader (${path} link)`, { tag: '@gate' }, async ({
    browsers,
    join,
  }) => {
    chromiumOnly(browsers);
    test.slow();
    const withoutWebRtc = { initScript: () => void Reflect.deleteProperty(window, 'RTCPeerConnection') };
    const ada = await join('Ada', { expectedErrors: [/the tab crashed/] });
    const ben = await join('Ben', path === 'relayed' ? withoutWebRtc : {});
    await (path === 'direct' ? ben.waitForDirect(1) : ben.waitForSync(1));
    // A presence has to outlast only a failover within the grace period. A slower one proves
    // nothing, so the scene is repeated with the survivor as the leader.
    const outages: number[] = [];
    for (let leader = ada.page; outages.every((ms) => ms >= GRACE_PERIOD_MS);) {
      expect(outages.length, `all failovers were too slow: ${outages} ms`).toBeLessThan(ROUNDS_MAX);
      const [survivor, follower] = [await ada.newTab(), await ada.newTab()];
      for (const page of [ben.page, leader, survivor, follower]) await expect(people(page)).toHaveCount(3);
      expect(await role(leader)).toBe('leader');
      await follower.close();
      for (const page of [ben.page, survivor]) await expect(people(page)).toHaveCount(2);

      const outage = await measureOutage(ben.page);
      const seen = await watchPresence(ben.page, survivor);
      await injectFault(leader, 'crashed');
      await expect(people(survivor)).toHaveCount(1);
      await expect(people(ben.page)).toHaveCount(1, { timeout: 45_000 });
      await setName(survivor, `Ada ${outages.length}`);
      await expect(people(ben.page)).toHaveText([`Ada ${outages.length}`]);

      const { totalMs } = await outage.jsonValue();
      if (totalMs < GRACE_PERIOD_MS) expect(await seen.jsonValue()).toEqual({ hasVanished: false });
      outages.push(Math.round(totalMs));
      leader = survivor;
    }
  });
}

/** Records whether the presence of a tab is ever missing in the observer's page. */
async function watchPresence(observer: Page, tab: Page): Promise<JSHandle<{ hasVanished: boolean }>> {
  const id = await tab.evaluate(() => window.gossipstore?.store.presence.id);
  return observer.evaluateHandle((id) => {
    const { others } = (window.gossipstore as NonNullable<typeof window.gossipstore>).store.presence;
    const seen = { hasVanished: false };
    others.subscribe(() => {
      seen.hasVanished ||= others.current.every((other) => other.id !== id);
    });
    return seen;
  }, id);
}

/** Adds up the times during which a page has no peer. Each counts when it has ended. */
function measureOutage(page: Page): Promise<JSHandle<{ totalMs: number }>> {
  return page.evaluateHandle(() => {
    const { store } = window.gossipstore as NonNullable<typeof window.gossipstore>;
    const outage = { totalMs: 0 };
    let since: number | undefined;
    store.addEventListener('status', () => {
      const now = performance.now();
      if (since !== undefined) outage.totalMs += now - since;
      since = store.status.peers.length === 0 ? now : undefined;
    });
    return outage;
  });
}
