/** The errors that tell a device that it is not let in, or not any more. */
import { GossipStoreError } from '../errors.js';
import type { Status } from '../gossipstore.js';

const REFUSALS = {
  expired: ['InvitationExpired', 'the invitation has expired; ask an admin for a new one'],
  usedUp: ['InvitationUsedUp', 'the invitation was used as often as it allows; ask an admin for a new one'],
  revoked: ['InvitationRevoked', 'the invitation was revoked; ask an admin for a new one'],
  tooManyMembers: ['TooManyMembers', 'the store has as many members as it may; ask an admin for a public link'],
} as const;

/** Returns what a status says about lost or refused rights, the gravest first. */
export function accessErrors(status: Status): GossipStoreError[] {
  const { access, invitationRefused, writesRejected, network, mailboxes } = status;
  // The first contact may show that the member is back, by an invitation on another device.
  const isChecking = network === 'connecting' || mailboxes.some(({ state }) => state === 'reading');
  if (access === 'removed' && isChecking) return [];
  const errors: GossipStoreError[] = [];
  if (access === 'removed') {
    const remedy = 'this device keeps the data that it has, and a new invitation lets it in again';
    errors.push(new GossipStoreError('Removed', `this member was removed from the store; ${remedy}`));
  }
  if (writesRejected) {
    const remedy = 'they stay here until it is a writer again, and `export` saves them';
    errors.push(
      new GossipStoreError(
        'WritesRejected',
        `this member may no longer write, and the others lack its last writes; ${remedy}`,
      ),
    );
  }
  if (invitationRefused) {
    const [code, message] = REFUSALS[invitationRefused];
    errors.push(new GossipStoreError(code, message));
  }
  return errors;
}
