// Messages between the tabs of a browser: changes, and retransmission of lost messages.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { startWriting, stopWriting, waitForWrites } from '../load.ts';
import { get, role, set } from '../store.ts';
import { expect, test } from '../world.ts';

declare global {
  interface Window {
    /** The changes that the store reported: key, value and origin. */
    changes?: [string, unknown, string][];
    /** Returns whether to lose a message of this kind that the tab sends or receives. */
    shouldDrop?: ((type: string) => boolean) | undefined;
    /** How many messages were lost. */
    dropped?: { sent: number; received: number };
  }
}

test.use({ stallFactor: 1 });

test('a follower receives changes of the leader, of another follower, of itself and of remote members', async ({
  join,
}) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  const [one, another] = [await ada.newTab(), await ada.newTab()];
  expect(await Promise.all([ada.page, one, another].map(role))).toEqual(['leader', 'follower', 'follower']);
  await ada.waitForSync(1);
  await one.evaluate(() => {
    const changes: [string, unknown, string][] = [];
    window.changes = changes;
    const follow = async (store: GossipStore) => {
      for await (const { key, value, origin } of store.changes({ prefix: 'watched/' }))
        changes.push([key, value, origin]);
    };
    void follow((window.gossipstore as { store: GossipStore }).store);
  });
  const expected: [string, string, string][] = [];
  for (const [key, page, origin] of [
    // The tab's own write comes first. With it the leader learns which changes the tab subscribes
    // to. Concurrent writes of others might otherwise come before that.
    ['watched/itself', one, 'local'],
    ['watched/leader', ada.page, 'local'],
    ['watched/another', another, 'local'],
    ['watched/elsewhere', ben.page, 'remote'],
  ] as const) {
    await set(page, `not ${key}`, 'outside of the prefix');
    await set(page, key, `by ${key}`);
    expected.push([key, `by ${key}`, origin]);
    await expect.poll(() => one.evaluate(() => window.changes)).toEqual(expected);
  }
});

/** Lets the test choose which messages between tabs are lost. */
function allowMessageLoss(): void {
  const dropped = { sent: 0, received: 0 };
  window.dropped = dropped;
  const isDropped = ({ name }: BroadcastChannel, message: unknown) =>
    name.startsWith('gossipstore') && window.shouldDrop?.((message as { type: string }).type) === true;
  window.BroadcastChannel = class extends BroadcastChannel {
    constructor(name: string) {
      super(name);
      // This listener comes before all others.
      this.addEventListener('message', (event) => {
        if (!isDropped(this, event.data)) return;
        dropped.received += 1;
        event.stopImmediatePropagation();
      });
    }

    override postMessage(message: unknown): void {
      if (isDropped(this, message)) dropped.sent += 1;
      else super.postMessage(message);
    }
  };
}

/** Waits until at least this number of messages was lost. */
async function waitForDrops(page: Page, min: { sent: number; received: number }): Promise<void> {
  const hasDropped = (min: { sent: number; received: number }) => {
    const { sent, received } = window.dropped as { sent: number; received: number };
    return sent >= min.sent && received >= min.received;
  };
  await page.waitForFunction(hasDropped, min, { polling: 50 });
}

test('retransmits lost messages: each call runs once and in order, each change is delivered once', async ({ join }) => {
  const ada = await join('Ada', { initScript: allowMessageLoss });
  const second = await ada.newTab();
  const tabs = new Map([
    ['leader', ada.page],
    ['follower', second],
  ]);
  await second.evaluate(() => {
    const changes: [string, unknown, string][] = [];
    window.changes = changes;
    const follow = async (store: GossipStore) => {
      for await (const { key, value, origin } of store.changes({ prefix: 'w/leader/' }))
        changes.push([key, value, origin]);
    };
    void follow((window.gossipstore as { store: GossipStore }).store);
  });
  await set(second, 'first', 'tells the leader which changes the tab subscribes to');
  for (const [name, page] of tabs) await startWriting(page, name);
  await Promise.all([...tabs.values()].map(waitForWrites));

  // Lose all messages except pings, so that the leader still counts as responsive.
  const read = second.evaluate(async () => {
    window.shouldDrop = (type) => !['ping', 'pong'].includes(type);
    const store = window.gossipstore?.store as GossipStore;
    const reads: Promise<number | undefined>[] = [];
    const writes: Promise<void>[] = [];
    for (let n = 0; n < 100; n += 1) {
      writes.push(store.set('in order', n));
      reads.push(store.get('in order'));
    }
    await Promise.all(writes);
    return await Promise.all(reads);
  });
  await waitForDrops(second, { sent: 300, received: 20 });
  // Then lose ten messages in a row, at random. At regular intervals, the same retransmitted
  // messages might be lost each time.
  await second.evaluate(() => {
    let burstLeft = 0;
    window.shouldDrop = (type) => {
      if (['ping', 'pong'].includes(type)) return false;
      if (burstLeft === 0 && Math.random() < 0.01) burstLeft = 10;
      if (burstLeft === 0) return false;
      burstLeft -= 1;
      return true;
    };
  });
  expect(await read).toEqual(Array.from({ length: 100 }, (_, n) => n));
  await Promise.all([...tabs.values()].map(waitForWrites));
  await second.evaluate(() => {
    window.shouldDrop = undefined;
  });
  await Promise.all([...tabs.values()].map(waitForWrites));

  for (const [name, page] of tabs) {
    const { failures, requested, counted } = await stopWriting(page);
    const value = await page.evaluate(
      (key) => (window.gossipstore as { store: GossipStore }).store.get(key),
      `n/${name}`,
    );
    expect(failures, name).toEqual([]);
    expect([counted, value], name).toEqual([requested, requested]);
  }
  const written = await ada.entries('w/leader/');
  const received = async () => {
    const changes = await second.evaluate(() => window.changes ?? []);
    return changes.map(([key, value]) => [key, value]).sort(([a], [b]) => ((a as string) < (b as string) ? -1 : 1));
  };
  await expect.poll(received).toEqual(written);
  // Either tab may lead: if the machine stalls for a second, the follower takes over. All checks
  // above hold then, too.
  expect((await Promise.all([ada.page, second].map(role))).sort()).toEqual(['follower', 'leader']);
});

test('a tab that misses the announcement of a new leader asks for it', async ({ join }) => {
  const ada = await join('Ada', { initScript: allowMessageLoss });
  const second = await ada.newTab();
  const third = await ada.newTab();
  expect(await Promise.all([second, third].map(role))).toEqual(['follower', 'follower']);
  await third.evaluate(() => {
    window.shouldDrop = (type) => type === 'leading';
  });
  await ada.page.close();
  // The announcements that the new leader is about to lead, and that it leads.
  await waitForDrops(third, { sent: 0, received: 2 });
  await third.evaluate(() => {
    window.shouldDrop = undefined;
  });
  await set(third, 'key', 'by the third');
  expect(await get(second, 'key')).toBe('by the third');
  expect(await Promise.all([second, third].map(role))).toEqual(['leader', 'follower']);
});
