/** Opens a store as a follower, with its leader in the same page. */
import type { GossipStore } from '@gossipstore/core';
import { openStores } from '../../ts/stores/openings/registry.js';
import type { Internals } from '../../ts/stores/store/internals.js';

const sharedHostOf = (store: object) => (store as { internals: Internals }).internals.shared;

/**
 * Calls `open` for the leader, and again for the follower. The two have their own locks and
 * channels, as tabs do. The leader closes with the follower.
 */
export async function openAsFollower<Store extends Pick<GossipStore, 'close'>>(
  name: string,
  open: () => Promise<Store>,
): Promise<Store> {
  const key = `indexeddb/${name}`;
  if (openStores().has(key)) return open();
  const leader = await open();
  // Otherwise the next opening would share this one.
  openStores().delete(key);
  const follower = await open();
  sharedHostOf(follower).subscribe(({ event }) => event === 'ended' && void leader.close());
  // `connect` links the engines of two stores.
  Object.defineProperty(sharedHostOf(follower), 'local', { get: () => sharedHostOf(leader).local });
  return follower;
}
