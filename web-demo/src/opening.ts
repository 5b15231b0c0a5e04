// Opens the list of a link, also if the link has invalid relays or its name is already taken.
import { GossipStore, GossipStoreError } from '@gossipstore/core';
import { type Link, OWN_LIST, type OwnLink } from './link.js';

/** How many lists of the same name a device may have before joining a further one fails. */
const SAME_NAME_MAX = 9;

export interface OpenedList {
  readonly store: GossipStore;
  /** Why the list has no relay, although the link names some. */
  readonly problem?: string;
  /**
   * Relays that the link names and the list does not use yet. They are not used without asking,
   * because the operator of a relay sees who opens the list, and when.
   */
  readonly offered?: readonly string[];
}

/**
 * Opens the list of a link. If the link contains an invalid relay address, the list is opened
 * without relays.
 */
export async function openList(link: Link): Promise<OpenedList> {
  try {
    return 'invitation' in link ? { store: await join(link.invitation) } : await openOwn(link);
  } catch (error) {
    if (!hasCode(error, 'InvalidRelayAddress')) throw error;
    const store = await ('invitation' in link ? join(link.invitation, []) : GossipStore.open(link.name));
    return { store, problem: `This list is on this device only: ${error.message}` };
  }
}

/**
 * Opens a list of this device. A new, empty list uses the relays of the link. A list that has
 * entries or other relays does not, unless the user agrees.
 */
async function openOwn({ name, relays = [] }: OwnLink): Promise<OpenedList> {
  const store = await GossipStore.open(name);
  const used = relaysOf(store);
  const offered = relays.filter((relay) => !used.includes(relay));
  if (offered.length === 0) return { store };
  if (used.length > 0 || store.size > 0) return { store, offered };
  await store.close();
  return { store: await GossipStore.open(name, { relays: offered }) };
}

/** Adds relays to a list, for its next opening. Closes the store. */
export async function addRelays(store: GossipStore, relays: readonly string[]): Promise<void> {
  const all = [...relaysOf(store), ...relays];
  await store.close();
  await (await GossipStore.open(store.name, { relays: all })).close();
}

function relaysOf(store: GossipStore): string[] {
  return store.status.relays.map(({ address }) => address);
}

/** Joins a list. If another list on this device has the same name, a number is added to it. */
async function join(invitation: string, relays?: string[]): Promise<GossipStore> {
  const invited = await GossipStore.readInvitation(invitation);
  // Keep the default list's name free: a list of somebody else must not open without a link.
  const name = invited.name === OWN_LIST ? 'Shared list' : invited.name;
  for (let n = 1; ; n += 1) {
    try {
      return await GossipStore.join(invitation, { name: n === 1 ? name : `${name} (${n})`, relays });
    } catch (error) {
      if (!hasCode(error, 'NameTaken') || n === SAME_NAME_MAX) throw error;
    }
  }
}

function hasCode(error: unknown, code: GossipStoreError['code']): error is GossipStoreError {
  return error instanceof GossipStoreError && error.code === code;
}
