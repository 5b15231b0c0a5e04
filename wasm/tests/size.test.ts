/** `size` is never older than the status, which does not wait for the disk as changes do. */
import type { GossipStore } from '@gossipstore/core';
import type * as Testing from '@gossipstore/core/testing';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { STATUS_INTERVAL_MS } from '../ts/hosts/engine/status-reporter.js';
import { emptyTab, open, tab } from './tabs.js';

declare global {
  var testing: typeof Testing;
  var peer: GossipStore;
  var sizeInStatusEvent: Promise<number>;
}

/** Adds the unconnected member `peer`, and keeps the database from finishing any later write. */
async function addPeerAndBlockDisk(leader: Page): Promise<void> {
  // As text, because the test runner rewrites imports.
  await leader.evaluate(`import('/adapters/testing.js').then((module) => void (globalThis.testing = module))`);
  await leader.evaluate(async () => {
    const store = stores.list as GossipStore;
    globalThis.peer = await testing.addMember(store, { connected: false });
    // A read waits until everything so far is stored.
    await store.get('key');
    const opening = indexedDB.open('gossipstore/list');
    await new Promise((resolve) => opening.addEventListener('success', resolve));
    const records = opening.result.transaction('records', 'readwrite').objectStore('records');
    const keepBusy = () => records.count().addEventListener('success', keepBusy);
    keepBusy();
  });
}

async function receiveKey(leader: Page): Promise<void> {
  await leader.evaluate(async () => {
    await peer.set('key', new Uint8Array(1_000));
    await testing.connect(stores.list as GossipStore, peer);
  });
}

it('counts the received keys in the status event that reports their bytes', async () => {
  const pages = [await tab(), await tab()] as const;
  await addPeerAndBlockDisk(pages[0]);
  for (const page of pages) {
    await page.evaluate(() => {
      const store = stores.list as GossipStore;
      globalThis.sizeInStatusEvent = new Promise((resolve) => {
        store.addEventListener('status', ({ status }) => status.storage.usedBytes > 1_000 && resolve(store.size));
      });
    });
  }
  await receiveKey(pages[0]);
  for (const page of pages) expect(await page.evaluate(() => sizeInStatusEvent)).toBe(1);
});

it('counts the received keys when `synced` resolves', async () => {
  const leader = await tab();
  await addPeerAndBlockDisk(leader);
  const sizes = await leader.evaluate(async () => {
    const store = stores.list as GossipStore;
    const sizes = [];
    for (const write of [() => peer.set('a', 1), () => peer.set('b', 1), () => peer.delete('a')]) {
      await write();
      const separate = await testing.connect(store, peer);
      await store.synced();
      sizes.push(store.size);
      separate();
    }
    return sizes;
  });
  expect(sizes).toEqual([1, 2, 1]);
});

it('counts the received keys in a tab that opens while status events are throttled', async () => {
  const leader = await emptyTab();
  // Once the peer is added, the interval between two status events never ends.
  await leader.addInitScript((statusIntervalMs) => {
    const { setTimeout } = globalThis;
    const isStalled = (ms: number) => ms === statusIntervalMs && 'peer' in globalThis;
    Object.assign(globalThis, {
      setTimeout: (run: () => void, ms: number) => setTimeout(() => isStalled(ms) || run(), ms),
    });
  }, STATUS_INTERVAL_MS);
  await leader.reload();
  await open(leader, 'list');
  await addPeerAndBlockDisk(leader);
  await receiveKey(leader);
  const follower = await tab();
  expect(await follower.evaluate(() => stores.list?.status.storage.usedBytes)).toBeGreaterThan(1_000);
  expect(await follower.evaluate(() => stores.list?.size)).toBe(1);
});
