// Invitations for tests that begin without a member.
import { randomBytes } from 'node:crypto';
import { GossipStore } from '@gossipstore/core';
import { inviteRepeatably } from './page/repeatable-invitation.js';

/** A process can open only one store of a name at a time. */
let previous = Promise.resolve();

/** Returns the secret of a new owner. */
export const newSecret = () => new Uint8Array(randomBytes(32));

/**
 * Returns an invitation to the list of the test page. The store that makes it tells nobody. So it
 * works only after a page has been opened with `asOwner`.
 * @param {Uint8Array} secret
 * @param {string[]} relays
 * @returns {Promise<string>}
 */
export function invitationToList(secret, relays) {
  const invitation = previous.then(async () => {
    const store = await GossipStore.open('shopping', { secret, relays, storage: 'memory', mailbox: false });
    // `link` would wait for the clock of a relay, on a line whose sockets a test may count.
    await store.disconnect();
    return inviteRepeatably(store).finally(() => store.close());
  });
  previous = Promise.allSettled([invitation]);
  return invitation;
}

/**
 * Returns the end of an address with which the test page is the owner, and opens the invitation.
 * @param {Uint8Array} secret
 */
export const asOwner = (secret) => `&owner=${secret.join('.')}`;
