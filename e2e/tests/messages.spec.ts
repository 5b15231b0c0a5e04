// Messages between the tabs of a browser: changes, and retransmission of lost messages.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { moreWrites, startWriting, stopWriting } from '../load.ts';
import { get, role, set } from '../store.ts';
import { expect, test } from '../world.ts';

declare global {
  interface Window {
    /** The changes that the store reported: key, value and origin. */
    changes?: [string, unknown, string][];
    /** Returns whether to lose a message of this kind that the tab sends or receives. */
    loses?: ((type: string) => boolean) | undefined;
    /** How many messages were lost. */
    lost?: { sent: number; received: number };
  }
}

test('a follower receives changes of the leader, of another follower, of itself and of remote members', async ({
  join,
}) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  const [one, another] = [await ada.anotherTab(), await ada.anotherTab()];
  expect(await Promise.all([ada.page, one, another].map(role))).toEqual(['leader', 'follower', 'follower']);
  await ada.inSyncWith(1);
  await one.evaluate(() => {
    const told: [string, unknown, string][] = [];
    window.changes = told;
    const follow = async (store: GossipStore) => {
      for await (const { key, value, origin } of store.changes({ prefix: 'told/' })) told.push([key, value, origin]);
    };
    void follow((window.gossipstore as { store: GossipStore }).store);
  });
  const expected: [string, string, string][] = [];
  for (const [key, page, origin] of [
    // The tab's own write comes first. With it the leader learns which changes the tab subscribes
    // to. Concurrent writes of others might otherwise come before that.
    ['told/itself', one, 'local'],
    ['told/leader', ada.page, 'local'],
    ['told/another', another, 'local'],
    ['told/elsewhere', ben.page, 'remote'],
  ] as const) {
    await set(page, `not ${key}`, 'outside of the prefix');
    await set(page, key, `by ${key}`);
    expected.push([key, `by ${key}`, origin]);
    await expect.poll(() => one.evaluate(() => window.changes)).toEqual(expected);
  }
});

/** Lets the test choose which messages between tabs are lost. */
function loseMessages(): void {
  const lost = { sent: 0, received: 0 };
  window.lost = lost;
  const isLost = ({ name }: BroadcastChannel, message: unknown) =>
    name.startsWith('gossipstore') && window.loses?.((message as { type: string }).type) === true;
  window.BroadcastChannel = class extends BroadcastChannel {
    constructor(name: string) {
      super(name);
      // This listener comes before all others.
      this.addEventListener('message', (event) => {
        if (!isLost(this, event.data)) return;
        lost.received += 1;
        event.stopImmediatePropagation();
      });
    }

    override postMessage(message: unknown): void {
      if (isLost(this, message)) lost.sent += 1;
      else super.postMessage(message);
    }
  };
}

/** Waits until at least this number of messages was lost. */
async function lose(page: Page, least: { sent: number; received: number }): Promise<void> {
  const areLost = (least: { sent: number; received: number }) => {
    const { sent, received } = window.lost as { sent: number; received: number };
    return sent >= least.sent && received >= least.received;
  };
  await page.waitForFunction(areLost, least, { polling: 50 });
}

test('retransmits lost messages: each call runs once and in order, each change is delivered once', async ({ join }) => {
  const ada = await join('Ada', { before: loseMessages });
  const second = await ada.anotherTab();
  const tabs = new Map([
    ['leader', ada.page],
    ['follower', second],
  ]);
  await second.evaluate(() => {
    const told: [string, unknown, string][] = [];
    window.changes = told;
    const follow = async (store: GossipStore) => {
      for await (const { key, value, origin } of store.changes({ prefix: 'w/leader/' }))
        told.push([key, value, origin]);
    };
    void follow((window.gossipstore as { store: GossipStore }).store);
  });
  await set(second, 'first', 'tells the leader which changes the tab subscribes to');
  for (const [name, page] of tabs) await startWriting(page, name);
  await Promise.all([...tabs.values()].map(moreWrites));

  // Lose all messages except pings, so that the leader still counts as responsive.
  const read = second.evaluate(async () => {
    window.loses = (type) => !['ping', 'pong'].includes(type);
    const store = window.gossipstore?.store as GossipStore<number>;
    const reads: Promise<number | undefined>[] = [];
    const writes: Promise<void>[] = [];
    for (let n = 0; n < 100; n += 1) {
      writes.push(store.set('in order', n));
      reads.push(store.get('in order'));
    }
    await Promise.all(writes);
    return await Promise.all(reads);
  });
  await lose(second, { sent: 300, received: 20 });
  // Then lose ten messages in a row, at random. At regular intervals, the same retransmitted
  // messages might be lost each time.
  await second.evaluate(() => {
    let losing = 0;
    window.loses = (type) => {
      if (['ping', 'pong'].includes(type)) return false;
      if (losing === 0 && Math.random() < 0.01) losing = 10;
      if (losing === 0) return false;
      losing -= 1;
      return true;
    };
  });
  expect(await read).toEqual(Array.from({ length: 100 }, (_, n) => n));
  await Promise.all([...tabs.values()].map(moreWrites));
  await second.evaluate(() => {
    window.loses = undefined;
  });
  await Promise.all([...tabs.values()].map(moreWrites));

  for (const [name, page] of tabs) {
    const { failures, requested, counted } = await stopWriting(page);
    const value = await page.evaluate(
      (key) => (window.gossipstore as { store: GossipStore }).store.counter(key).value(),
      `n/${name}`,
    );
    expect(failures, name).toEqual([]);
    expect([counted, value], name).toEqual([requested, requested]);
  }
  const written = await ada.entries('w/leader/');
  const told = async () => {
    const changes = await second.evaluate(() => window.changes ?? []);
    return changes.map(([key, value]) => [key, value]).sort(([a], [b]) => ((a as string) < (b as string) ? -1 : 1));
  };
  await expect.poll(told).toEqual(written);
  // Either tab may lead: if the machine stalls for a second, the follower takes over. All checks
  // above hold then, too.
  expect((await Promise.all([ada.page, second].map(role))).sort()).toEqual(['follower', 'leader']);
});

test('a tab that misses the announcement of a new leader asks for it', async ({ join }) => {
  const ada = await join('Ada', { before: loseMessages });
  const second = await ada.anotherTab();
  const third = await ada.anotherTab();
  expect(await Promise.all([second, third].map(role))).toEqual(['follower', 'follower']);
  await third.evaluate(() => {
    window.loses = (type) => type === 'leading';
  });
  await ada.page.close();
  // The announcements that the new leader is about to lead, and that it leads.
  await lose(third, { sent: 0, received: 2 });
  await third.evaluate(() => {
    window.loses = undefined;
  });
  await set(third, 'key', 'by the third');
  expect(await get(second, 'key')).toBe('by the third');
  expect(await Promise.all([second, third].map(role))).toEqual(['leader', 'follower']);
});
