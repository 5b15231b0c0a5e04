// A new device reads a mailbox: without a WebSocket, and in steps that survive a reload.
import type { GossipStore } from '@gossipstore/core';
import type { Page, Route } from '@playwright/test';
import { startHttpProxy } from '../http-proxy.ts';
import { get, set, status, synced } from '../store.ts';
import { chromiumOnly, expect, RELAY_NOT_REACHED, test } from '../world.ts';

const VALUES = 60;
const VALUE_BYTES = 60_000;

const sizeOf = (page: Page) => page.evaluate(() => window.gossipstore?.store.size ?? 0);

test('the mailbox is read while the WebSocket is silent', async ({ browsers, join }) => {
  chromiumOnly(browsers);
  const ada = await join('Ada');
  await set(ada.page, 'key', 'value');
  await synced(ada.page);
  const ben = await join('Ben', { setUp: async (page) => void (await page.routeWebSocket(/./, () => {})) });
  await expect.poll(() => get(ben.page, 'key')).toBe('value');
});

test('two browsers join, read and save behind a proxy that refuses WebSockets', async ({ join, relay }) => {
  await using proxy = await startHttpProxy(relay.port);
  const expectedErrors = [RELAY_NOT_REACHED];
  const ada = await join('Ada', { fragment: `#list=office&relay=${proxy.url}`, expectedErrors });
  await set(ada.page, 'of Ada', 'value');
  const link = (await ada.page.evaluate(() => window.gossipstore?.store.link())) as string;
  await synced(ada.page);
  const ben = await join('Ben', { fragment: new URL(link).hash, expectedErrors });
  await set(ben.page, 'of Ben', 'value');
  await synced(ben.page);
  expect(await get(ben.page, 'of Ada')).toBe('value');
  await expect.poll(() => get(ada.page, 'of Ben'), { timeout: 20_000 }).toBe('value');
  for (const { page } of [ada, ben]) {
    const expected = { sync: 'saved', network: 'mailbox', mailboxes: [{ state: 'saved' }] };
    await expect.poll(() => status(page)).toMatchObject(expected);
    expect((await status(page)).relays[0]?.error).toBeDefined();
    await page.close();
  }
});

test('one request lies between the start of the engine and the first rows', async ({ browsers, join, relay }) => {
  chromiumOnly(browsers);
  await using proxy = await startHttpProxy(relay.port);
  const expectedErrors = [RELAY_NOT_REACHED];
  const ada = await join('Ada', { fragment: `#list=office&relay=${proxy.url}`, expectedErrors });
  await set(ada.page, 'key', 'value');
  const link = (await ada.page.evaluate(() => window.gossipstore?.store.link())) as string;
  await synced(ada.page);
  await ada.page.close();

  proxy.methods.length = 0;
  proxy.limit = 2;
  const setUp = async (page: Page) =>
    void (await page.route('**/*.wasm', async (route) => {
      await expect.poll(() => proxy.methods).toEqual(['GET']);
      await route.continue();
    }));
  const ben = await join('Ben', { fragment: `${new URL(link).hash}&at-once`, expectedErrors, setUp });
  await expect.poll(() => get(ben.page, 'key')).toBe('value');
  expect(proxy.methods.slice(0, 2)).toEqual(['GET', 'POST']);
  await ben.page.close();
});

test('a first sync shows a part, says so after a reload, and resumes', async ({ browsers, join }) => {
  chromiumOnly(browsers);
  const ada = await join('Ada');
  await ada.page.evaluate(
    async ([count, bytes]) => {
      for (let n = 0; n < count; n += 1)
        await window.gossipstore?.store.set(`${n}`, crypto.getRandomValues(new Uint8Array(bytes)));
    },
    [VALUES, VALUE_BYTES] as const,
  );
  await synced(ada.page);
  await ada.page.close();

  let downloaded = 0;
  let limit = 2_000_000;
  const forward = async (route: Route) => {
    if (downloaded > limit) return route.abort();
    const response = await route.fetch();
    downloaded += (await response.body()).length;
    await route.fulfill({ response });
  };
  // One after the other, as on a line. Otherwise all requests could start below the limit.
  let line = Promise.resolve();
  const setUp = async (page: Page) =>
    void (await page.route('**/mailbox', (route) => (line = line.catch(() => {}).then(() => forward(route)))));
  const { page } = await join('Ben', { setUp, expectedErrors: [RELAY_NOT_REACHED, /ERR_FAILED/] });
  await page.waitForFunction(() => window.gossipstore?.store.status.mailboxes[0]?.error);
  await page.reload();
  await page.waitForFunction(() => window.gossipstore?.store.status.partial?.done);
  expect(await sizeOf(page)).toBeGreaterThan(VALUES / 3);
  const codes = await page.evaluate(async () => {
    const store = window.gossipstore?.store as GossipStore;
    const backup = await store.export({ allowPartial: true });
    return Promise.all([store.export(), store.restore(backup)].map((call) => call.catch(({ code }) => code)));
  });
  expect(codes).toEqual(['StorePartial', 'StorePartial']);

  limit = Number.POSITIVE_INFINITY;
  await page.reload();
  await page.waitForFunction(() => window.gossipstore && !window.gossipstore.store.status.partial);
  expect(await sizeOf(page)).toBe(VALUES);
  expect(downloaded).toBeLessThan(VALUES * VALUE_BYTES + 1_000_000);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});
