// People who are never online together. The relay keeps an encrypted copy of their list.
import type { GossipStore } from '@gossipstore/core';
import type { Worker } from '@playwright/test';
import { get, set, synced } from '../store.ts';
import { chromiumOnly, expect, type JoinOptions, type Person, RELAY_NOT_REACHED, test } from '../world.ts';

const ENTRIES = 1_000;

test('somebody who comes alone finds what others have left @quick', async ({ join }) => {
  const ada = await join('Ada');
  await ada.page.evaluate(async (count) => {
    const store = window.gossipstore?.store as GossipStore;
    await store.setMany(Array.from({ length: count }, (_, at) => [`key ${at}`, { at }] as const));
  }, ENTRIES);
  await synced(ada.page);
  await ada.page.close();

  const anHourLater = () => {
    const { now } = Date;
    Date.now = () => now() + 3_600_000;
  };
  const ben = await join('Ben', { initScript: anHourLater });
  await synced(ben.page);
  console.log(
    `  from navigation until all entries are there: ${await ben.page.evaluate(() => Math.round(performance.now()))} ms`,
  );
  expect(await ben.entries('key ')).toHaveLength(ENTRIES);
  expect((await ben.status).peers).toEqual([]);
  await ben.add('from Ben');
  await synced(ben.page);
  await ben.page.close();

  const cleo = await join('Cleo');
  await expect(cleo.row('from Ben')).toBeVisible();
});

const leave = {
  // Like a person, whose browser asks the page first.
  closes: ({ page }: Person) => Promise.all([page.waitForEvent('close'), page.close({ runBeforeUnload: true })]),
  'moves on from': (person: Person) => person.page.goto('about:blank'),
};

/** Makes a page write during an event, before the page's own listener closes the store. */
function writeDuring(event: string): JoinOptions {
  const write = (event: string) =>
    window.addEventListener(event, () => void window.gossipstore?.store.set('last', 'words'));
  return { setUp: async (page) => void (await page.addInitScript(write, event)) };
}

for (const [how, go] of Object.entries(leave)) {
  test(`the last write arrives if somebody ${how} the page at once`, async ({ join }) => {
    const ada = await join('Ada');
    await synced(ada.page);
    await ada.page.evaluate(() => void window.gossipstore?.store.set('last', 'words'));
    await go(ada);
    const ben = await join('Ben');
    await expect.poll(() => get(ben.page, 'last')).toBe('words');
  });

  test(`the last write arrives if somebody ${how} a page whose service worker hangs`, async ({ browsers, join }) => {
    chromiumOnly(browsers);
    const ada = await join('Ada', writeDuring('pagehide'));
    await synced(ada.page);
    await ada.page.evaluate(() => void navigator.serviceWorker.register('worker.js'));
    await ada.page.waitForFunction(() => navigator.serviceWorker.controller?.state === 'activated');
    const [worker] = ada.page.context().serviceWorkers() as [Worker];
    await worker.evaluate(() =>
      self.addEventListener('fetch', () => {
        for (const end = Date.now() + 30_000; Date.now() < end;);
      }),
    );
    await go(ada);
    const ben = await join('Ben');
    await expect.poll(() => get(ben.page, 'last')).toBe('words');
  });

  for (const event of ['beforeunload', 'pagehide']) {
    test(`a write in ${event} arrives if somebody ${how} the page`, async ({ browsers, join }) => {
      test.skip(browsers[0] === 'firefox' && event === 'pagehide', 'Firefox often aborts the listener itself');
      const ada = await join('Ada', writeDuring(event));
      await synced(ada.page);
      await go(ada);
      const ben = await join('Ben');
      await expect.poll(() => get(ben.page, 'last')).toBe('words');
    });
  }
}

test('`close` uploads writes that do not fit the last request of a page', async ({ join }) => {
  const ada = await join('Ada');
  await synced(ada.page);
  await ada.page.evaluate(async () => {
    void window.gossipstore?.store.set('large', 'x'.repeat(2_000_000));
    await window.gossipstore?.store.close();
  });
  const ben = await join('Ben');
  await synced(ben.page);
  expect(await get(ben.page, 'large')).toHaveLength(2_000_000);
});

test('writes are pending until a mailbox holds them, also those of another tab', async ({ join }) => {
  const ada = await join('Ada', { expectedErrors: [RELAY_NOT_REACHED] });
  await synced(ada.page);
  await ada.goOffline();
  await set(await ada.newTab(), 'offline', 'write');
  await expect.poll(() => ada.status).toMatchObject({ pending: 1, mailboxes: [{ state: 'waiting' }] });
  ada.goOnline();
  await expect.poll(() => ada.status).toMatchObject({ pending: 0, mailboxes: [{ state: 'saved' }] });
});

test('a newcomer finds nothing after `eraseMailbox`', async ({ join }) => {
  const ada = await join('Ada');
  await ada.add('secret');
  await synced(ada.page);
  await ada.page.evaluate(() => window.gossipstore?.store.eraseMailbox());
  await ada.page.close();
  const ben = await join('Ben');
  await synced(ben.page);
  expect(await ben.entries()).toEqual([]);
});
