/**
 * Tests an app with several members in one process, on a simulated network without a relay.
 * @module
 */

import type { AnySchema, Schema } from '../data/values/schema-types.js';
import type { Account } from '../extensions/account/account.js';
import { linkDirectly } from '../extensions/simulation/direct-link.js';
import type { LocalHost } from '../hosts/engine/local-host.js';
import { GossipStore, type MemberRole } from '../replicated-store.js';

export type { MessageInFlight } from '../extensions/simulation/link.js';
export { createNetwork, type Network } from '../extensions/simulation/network.js';

interface AddMemberOptions {
  /** Default: `writer`. Only the owner can add an admin. */
  role?: MemberRole | undefined;
  /** The name that the other members see. */
  name?: string | undefined;
  /**
   * Whether it is linked to the store that has invited it. Default: `true`. Pass `false` to use
   * `connect` yourself.
   */
  connected?: boolean | undefined;
}

let added = 0;

/** For each account without relays, the stores that it and its other devices have opened. */
const replicasOf = new WeakMap<Account, GossipStore[]>();

/**
 * Invites another member to a store, whose own member must be an admin. Resolves with the new
 * member's store, which is in memory and has the data and the schema. Close it like any other.
 */
export async function addMember<S extends Schema>(
  store: GossipStore<S>,
  options: AddMemberOptions = {},
): Promise<GossipStore<S>> {
  const { role, name, connected = true, ...unknown } = options;
  for (const option in unknown) throw new TypeError(`addMember: there is no option \`${option}\``);
  const host = await hostOf(store);
  const invitation = await store.link({ role: role === 'admin' ? 'writer' : role, uses: 1, withoutRelays: true });
  const member = await GossipStore.join(invitation, {
    schema: store.internals.schema as S,
    name: `added member ${++added}`,
    memberName: name,
    storage: 'memory',
    relays: [],
  });
  host.exchangeLogs(await hostOf(member));
  if (role === 'admin') await store.members.setRole(member.me, role);
  const separate = await connect(store, member);
  await member.synced();
  if (!connected) separate();
  return member;
}

/**
 * Signs in another device of an account that was created with `{ relays: [], storage: 'memory' }`.
 * The stores that the devices open are linked as by `connect`, and keep their data until the
 * account is closed. Close the new device like any other.
 */
export async function addDevice(account: Account): Promise<Account> {
  if (account.session.relays.length > 0) throw new TypeError('addDevice: the account has relays; use `Account.signIn`');
  const all = replicasOf.get(account) ?? [];
  const link = async (store: GossipStore) => {
    const others = all.filter(({ id, internals }) => id === store.id && !internals.host.endedBy);
    all.push(store);
    for (const other of others) await connect(other, store);
  };
  const device = await account.addDevice();
  for (const one of [account, device].filter((one) => !replicasOf.has(one))) {
    replicasOf.set(one, all);
    await one.session.replicas.forEachInMemory(link);
  }
  await device.session.store.synced();
  await device.session.refresh();
  return device;
}

/**
 * Links two stores of this process as if a network connected them: they exchange data and
 * presences, pass on those of others, and each sees the other in `status.peers`. Roles are checked
 * as on any link. Both must be the same store under different names: see `addMember`, or `join`
 * with a `name`. One in IndexedDB must be led by this tab.
 *
 * Resolves with a function that separates them again, as when a device goes offline. Closing one of
 * the stores separates them, too, and so does a change of the leading tab.
 */
export async function connect(one: GossipStore<AnySchema>, other: GossipStore<AnySchema>): Promise<() => void> {
  if (one.id !== other.id) {
    throw new Error('connect: these are two different stores; use `addMember`, or join by invitation');
  }
  if (one.internals.shared === other.internals.shared) {
    throw new Error('connect: both are the same replica; join the store a second time under another name');
  }
  return linkDirectly(await hostOf(one), await hostOf(other));
}

async function hostOf({ name, internals: { host, shared } }: GossipStore<AnySchema>): Promise<LocalHost> {
  // A store may show its stored screen, while its engine still starts.
  if (!shared.local && !host.endedBy) await host.call({ call: 'status' });
  if (shared.local && !host.endedBy) return shared.local;
  const problem = host.endedBy ? 'is closed' : 'is led by another tab';
  throw new Error(`connect: the store \`${name}\` ${problem}; open it with \`storage: 'memory'\``);
}
