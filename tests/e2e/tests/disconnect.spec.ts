// The offline switch of the package.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { get, role, set, status, synced } from '../store.ts';
import { expect, test } from '../world.ts';

const call = (page: Page, method: 'disconnect' | 'reconnect') =>
  page.evaluate((method) => (window.gossipstore as { store: GossipStore }).store[method](), method);

test('a disconnected store sends nothing, also after a failover, and catches up @quick', async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await ada.waitForSync(1);
  const benId = await ben.page.evaluate(() => window.gossipstore?.store.me);
  expect((await ada.status).peers).toMatchObject([{ by: benId }]);
  const second = await ada.newTab();
  await call(second, 'disconnect');
  const requests: string[] = [];
  second.on('websocket', (socket) => requests.push(socket.url()));
  for (const page of [ada.page, second])
    page.on('request', (request) => request.method() === 'POST' && requests.push(request.url()));
  await Promise.all([set(second, 'from Ada', 'a'), set(ben.page, 'from Ben', 'b')]);
  await expect
    .poll(() => ada.status)
    .toMatchObject({ disconnected: true, network: 'offline', sync: 'offline', peers: [] });
  await ada.page.close();
  await expect.poll(() => role(second)).toBe('leader');
  await expect.poll(async () => (await status(second)).relays[0]?.error).toContain('reconnect');
  await expect.poll(async () => (await ben.status).peers).toEqual([]);
  await synced(ben.page);
  expect([requests, await get(second, 'from Ben'), await get(ben.page, 'from Ada')]).toEqual([
    [],
    undefined,
    undefined,
  ]);
  await call(second, 'reconnect');
  await expect.poll(() => Promise.all([get(second, 'from Ben'), get(ben.page, 'from Ada')])).toEqual(['b', 'a']);
});
