// The store that a page has open.
import type { GossipStore, Status } from '@gossipstore/core';
import type { Page } from '@playwright/test';

/** Returns whether the page's tab leads or follows. */
export function role(page: Page): Promise<Status['tab']> {
  return page.evaluate(() => (window.gossipstore as { store: GossipStore }).store.status.tab);
}

export function get(page: Page, key: string): Promise<unknown> {
  return page.evaluate(async (key) => await (window.gossipstore as { store: GossipStore }).store.get(key), key);
}

/** Writes a value and waits until it is durable. */
export async function set(page: Page, key: string, value: string): Promise<void> {
  await page.evaluate(([key, value]) => (window.gossipstore as { store: GossipStore }).store.set(key, value), [
    key,
    value,
  ] as const);
}

export function status(page: Page): Promise<Status> {
  return page.evaluate(() => (window.gossipstore as { store: GossipStore }).store.status);
}

/** Waits until a member or a mailbox holds the same data. */
export function synced(page: Page): Promise<void> {
  return page.evaluate(() => (window.gossipstore as { store: GossipStore }).store.synced());
}
