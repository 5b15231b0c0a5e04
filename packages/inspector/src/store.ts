import type { GossipStore } from '@gossipstore/core';

// biome-ignore lint/suspicious/noExplicitAny: the types of the application's own data do not matter.
export type Store = GossipStore<any>;

/** Sets a key and keeps its expiry. A write without a time to live would make the value stay. */
export async function setKeepingExpiry(store: Store, key: string, value: unknown, context?: Uint8Array): Promise<void> {
  const expiresAt = await store.expiresAt(key);
  await store.set(key, value, { context, ttl: expiresAt && Math.max(1, expiresAt - Date.now()) });
}
