// Several tabs of one browser share one replica, even if the leader fails.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { longestGap, missingWrites, startWriting, stopWriting, waitForWrites } from '../load.ts';
import { get, role, set } from '../store.ts';
import { injectFault, TAB_FAULTS, type TabFault } from '../tab-faults.ts';
import { chromiumOnly, expect, leaderOf, RELAY_NOT_REACHED, test } from '../world.ts';

declare global {
  interface Window {
    backup?: { store: GossipStore; roles: string[] };
  }
}

/**
 * How many keys a lane writes to in turn while leaders fail. Few enough that many rounds do not
 * fill the store.
 */
const KEYS = 64;

/** More writes than a lane makes in a round. */
const ROUND_WRITES = 1_000_000;

test.use({ stallFactor: 1 });

test('when the leader fails, no acknowledged write is lost or repeated', { tag: '@alone' }, async ({
  browsers,
  join,
}) => {
  const faults = browsers[0] === 'chromium' ? TAB_FAULTS : (['closed'] as const);
  // `GOSSIPSTORE_TAKEOVERS=200 npm test -- e2e` runs more rounds than one for each fault.
  const rounds = Number(process.env.GOSSIPSTORE_TAKEOVERS ?? faults.length);
  test.setTimeout(60_000 + rounds * 30_000);
  // A tab that is closed while it connects reports that it could not connect. Some tabs crash on
  // purpose.
  const cat = await join('Cat', { expectedErrors: [RELAY_NOT_REACHED, /the tab crashed/] });
  const [ann, ben] = [await join('Ann'), await join('Ben')];
  const tabs = new Map([['Cat 0', cat.page]]);
  for (let n = 1; n <= 2; n += 1) tabs.set(`Cat ${n}`, await cat.newTab());
  let tabCount = tabs.size;
  const totals = {
    acknowledged: new Map<string, number>(),
    counters: new Map<string, { min: number; max: number }>(),
  };
  const previousCount = (tab: string) => totals.counters.get(`n/${tab}`) ?? { min: 0, max: 0 };

  for (let round = 0; round < rounds; round += 1) {
    const fault = faults[round % faults.length] as TabFault;
    const acknowledged = new Map<string, number>();
    const counters = new Map<string, { min: number; max: number }>();
    // Wait until there is one leader. On a busy machine, a tab may not have noticed the others yet
    // and also believe that it leads. Its writes would then fail.
    await leaderOf(tabs);
    for (const [tab, page] of tabs) await startWriting(page, tab, KEYS, round * ROUND_WRITES);
    for (const page of tabs.values()) await waitForWrites(page);

    const leader = await leaderOf(tabs);
    const victim = tabs.get(leader) as Page;
    tabs.delete(leader);
    const recover = await injectFault(victim, fault);
    await Promise.all([...tabs.values()].map(waitForWrites));
    const gap = await Promise.all([...tabs.values()].map(longestGap));
    await recover?.();
    if (recover) tabs.set(leader, victim);
    else counters.set(`n/${leader}`, { ...previousCount(leader), max: Number.POSITIVE_INFINITY });

    for (const [tab, page] of tabs) {
      const load = await stopWriting(page);
      expect(load.failures, `round ${round}, ${fault}, ${tab}`).toEqual([]);
      for (const [key, value] of load.acknowledged) acknowledged.set(key, Math.max(value, acknowledged.get(key) ?? 0));
      const { min, max } = previousCount(tab);
      counters.set(`n/${tab}`, { min: min + load.counted, max: max + load.requested });
    }
    // All tabs show the same, because they share one replica.
    for (const page of tabs.values()) {
      expect(await missingWrites(page, acknowledged, counters), `round ${round}, ${fault}`).toEqual([]);
    }
    for (const entry of acknowledged) totals.acknowledged.set(...entry);
    for (const entry of counters) totals.counters.set(...entry);
    if (!recover) {
      const tab = `Cat ${tabCount}`;
      tabCount += 1;
      tabs.set(tab, await cat.newTab());
    }
    console.log(
      `  round ${round + 1}: ${fault}, longest time without an acknowledgement ${Math.round(Math.max(...gap))} ms`,
    );
  }
  // After the last round, check the writes of all earlier rounds again.
  for (const page of tabs.values()) {
    expect(await missingWrites(page, totals.acknowledged, totals.counters)).toEqual([]);
  }

  // The two other browsers have the same entries, and each sees two members in all: the tabs count
  // as one replica.
  const [some] = [...tabs.values()] as [Page, ...Page[]];
  const entriesOf = (page: Page) =>
    page.evaluate(async () => {
      const found: [string, unknown][] = [];
      const store = window.gossipstore?.store as GossipStore;
      for await (const entry of store.entries()) found.push(entry);
      return found;
    });
  await ann.waitForSync(2);
  await ben.waitForSync(2);
  const [ofCat, ofAnn, ofBen] = [await entriesOf(some), await entriesOf(ann.page), await entriesOf(ben.page)];
  expect(ofAnn).toEqual(ofCat);
  expect(ofBen).toEqual(ofCat);
});

test('a new tab takes the lead from an unresponsive one within seconds, and the old leader becomes its follower', {
  tag: '@alone',
}, async ({ browsers, join }) => {
  chromiumOnly(browsers);
  const ada = await join('Ada');
  await set(ada.page, 'before', 'kept');
  const resume = await injectFault(ada.page, 'stopped');
  const startedAt = performance.now();
  const second = await ada.newTab();
  // The leader counts as unresponsive after one second. The rest is time for a busy machine to load
  // the page.
  expect(performance.now() - startedAt).toBeLessThan(8_000);
  expect(await role(second)).toBe('leader');
  expect(await get(second, 'before')).toBe('kept');
  await set(second, 'meanwhile', 'by the second');

  await resume?.();
  await expect.poll(() => role(ada.page)).toBe('follower');
  expect(await get(ada.page, 'meanwhile')).toBe('by the second');
  await set(ada.page, 'after', 'by the first');
  expect(await get(second, 'after')).toBe('by the first');
  expect(await role(second)).toBe('leader');
});

test('a follower continues after a debugger has paused it', async ({ browsers, join }) => {
  chromiumOnly(browsers);
  const ada = await join('Ada');
  const second = await ada.newTab();
  for (const [page, name] of [
    [ada.page, 'leader'],
    [second, 'follower'],
  ] as const) {
    await startWriting(page, name);
    await waitForWrites(page);
  }
  const resume = await injectFault(second, 'paused');
  await waitForWrites(ada.page);
  await resume?.();
  await waitForWrites(second);
  for (const page of [second, ada.page]) {
    const { failures, requested, counted } = await stopWriting(page);
    expect(failures).toEqual([]);
    expect(counted).toBe(requested);
  }
  expect(await Promise.all([ada.page, second].map(role))).toEqual(['leader', 'follower']);
});

test('a backup of a large store does not move the lead to another tab', { tag: ['@alone', '@gate'] }, async ({
  browsers,
  join,
}) => {
  chromiumOnly(browsers);
  const ada = await join('Ada');
  const tabs = [ada.page, await ada.newTab()] as const;
  for (const tab of tabs) {
    await tab.evaluate(async () => {
      const Store = window.gossipstore?.store.constructor as typeof GossipStore;
      // Almost all values have to be read from the disk.
      const store = await Store.open('backup', { cache: { maxMemoryBytes: 1_000_000 } });
      const roles = [store.status.tab];
      store.addEventListener('status', ({ status }) => {
        if (status.tab !== roles.at(-1)) roles.push(status.tab);
      });
      window.backup = { store, roles };
    });
  }
  const bytes = await tabs[1].evaluate(async () => {
    const { store } = window.backup as NonNullable<typeof window.backup>;
    // Random, because a backup is compressed.
    const part = () => crypto.getRandomValues(new Uint8Array(50_000));
    for (let n = 0; n < 100; n += 1) await store.set(`value ${n}`, Array.from({ length: 20 }, part));
    return (await store.export()).size;
  });
  expect(bytes).toBeGreaterThan(100_000_000);
  const roles = tabs.map((tab) => tab.evaluate(() => window.backup?.roles));
  expect(await Promise.all(roles)).toEqual([['leader'], ['follower']]);
});

test('a new tab finds all data after all tabs were closed @quick', async ({ join }) => {
  const ada = await join('Ada', { fragment: '#list=alone' });
  const second = await ada.newTab();
  await ada.add('milk');
  await set(second, 'key', 'by the follower');
  for (const page of [ada.page, second]) await page.close();
  const third = await ada.newTab();
  expect(await role(third)).toBe('leader');
  expect(await get(third, 'key')).toBe('by the follower');
  await expect(third.locator('#list .text', { hasText: 'milk' })).toBeVisible();
});
