// Invitations for tests that begin without a member.
import { randomBytes } from 'node:crypto';
import { GossipStore } from '@gossipstore/core';

/** A process can open only one store of a name at a time. */
let previous = Promise.resolve();

/** Returns a new store secret. */
export const newSecret = () => new Uint8Array(randomBytes(32));

/**
 * Returns an invitation to the list of the test page. The store that makes it is closed before it
 * can join the others.
 * @param {Uint8Array} secret
 * @param {string[]} relays
 * @returns {Promise<string>}
 */
export function invitationToList(secret, relays) {
  const invitation = previous.then(async () => {
    const store = await GossipStore.open('shopping', { secret, relays, storage: 'memory', mailbox: false });
    return store.invite({ withoutRelays: true }).finally(() => store.close());
  });
  previous = Promise.allSettled([invitation]);
  return invitation;
}
