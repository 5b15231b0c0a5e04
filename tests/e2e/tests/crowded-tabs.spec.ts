// A browser opens six connections to a host for all its tabs. Without WebSockets they must last.
import type { Page } from '@playwright/test';
import { startHttpProxy } from '../http-proxy.ts';
import { get, set, synced } from '../store.ts';
import { expect, RELAY_NOT_REACHED, test } from '../world.ts';

const TABS = 8;

/** The first byte of a request for hints. */
const WAIT = 136;

test('eight tabs with eight stores hold at most three connections, and all sync', async ({ join, origin, relay }) => {
  await using proxy = await startHttpProxy(relay.port);
  const expectedErrors = [RELAY_NOT_REACHED];
  const fragment = (tab: number) => `#list=list${tab}&relay=${proxy.url}`;
  const ada = await join('Ada', { fragment: fragment(0), expectedErrors });
  const tabs: Page[] = [];
  for (let tab = 1; tab <= TABS; tab += 1) {
    const page = await ada.page.context().newPage();
    const asked = page.waitForRequest((request) => request.postDataBuffer()?.[0] === WAIT);
    await page.goto(`${origin}/${fragment(tab)}`);
    await asked;
    tabs.push(page);
    await expect.poll(() => proxy.open).toBeLessThanOrEqual(3);
  }
  for (const page of tabs) await set(page, 'key', 'value');
  await Promise.all(tabs.map((page) => synced(page)));

  const last = tabs[TABS - 1] as Page;
  const link = (await last.evaluate(() => window.gossipstore?.store.link())) as string;
  await synced(last);
  const ben = await join('Ben', { fragment: new URL(link).hash, expectedErrors });
  await set(ben.page, 'of Ben', 'value');
  await expect.poll(() => get(last, 'of Ben'), { timeout: 20_000 }).toBe('value');
  for (const { page } of [ada, ben]) await page.context().close();
});
