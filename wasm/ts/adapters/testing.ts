/** `@gossipstore/core/testing`: several members in one process, without a relay. */
import type { LocalHost } from '../engine/local-host.js';
import type { GossipStore } from '../replicated-store.js';

export type { MessageInFlight } from '../simulation/link.js';
export {
  createNetwork,
  type LinkConditions,
  type MemberOptions,
  type Network,
  type NetworkOptions,
} from '../simulation/network.js';

/**
 * Links two stores of this process as if a network connected them: they exchange data and
 * presences, pass on those of others, and each sees the other in `status.peers`. Both must be the
 * same store under different names, opened with one `secret` or by an invitation. One in IndexedDB
 * must be led by this tab.
 *
 * Resolves with a function that separates them again, as when a device goes offline. Closing one of
 * the stores separates them, too, and so does a change of the leading tab.
 */
export async function connect<V, P>(one: GossipStore<V, P>, other: GossipStore<V, P>): Promise<() => void> {
  if (one.id !== other.id) {
    throw new Error('connect: these are two different stores; open both with the same `secret`, or join by invitation');
  }
  if (one.me === other.me) {
    throw new Error('connect: both are the same replica; open the store a second time under another name');
  }
  return hostOf(one).connect(hostOf(other));
}

function hostOf<V, P>({ name, internals: { host, shared } }: GossipStore<V, P>): LocalHost {
  if (shared.local && !host.hasEnded) return shared.local;
  const problem = host.hasEnded ? 'is closed' : 'is led by another tab';
  throw new Error(`connect: the store \`${name}\` ${problem}; open it with \`storage: 'memory'\``);
}
