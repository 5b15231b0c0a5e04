/** The errors that tell a device that it is not let in, or not any more. */
import { GossipStoreError } from '../basics/errors.js';
import type { MemberList } from '../gossipstore.js';
import type { Status } from '../hosts/requests/status.js';

const REFUSALS = {
  expired: ['InvitationEnded', 'the invitation has expired; ask an admin for a new one'],
  usedUp: ['InvitationEnded', 'the invitation was used as often as it allows; ask an admin for a new one'],
  revoked: ['InvitationEnded', 'the invitation was revoked; ask an admin for a new one'],
  tooManyMembers: ['LimitReached', 'the store has as many members as it may; ask an admin for a public link'],
} as const;

/** Returns whether nobody exchanges data with this device until an admin acts. */
export function isShutOut(access: Status['access']): boolean {
  return ['waiting', 'refused', 'left', 'removed', 'signed-out'].includes(access);
}

/** Returns the errors in a status that concern lost or refused rights, the gravest first. */
export function accessErrors(status: Status): GossipStoreError[] {
  const { access, invitationRefused, writesRejected, network, mailboxes, arrived, sync } = status;
  // The first contact may show that the member is back, by an invitation on another device.
  const isChecking = network === 'connecting' || mailboxes.some(({ state }) => state === 'reading');
  if (['removed', 'waiting', 'left'].includes(access) && isChecking) return [];
  // Until a relay has told its time, the invitation has expired only by the clock of this device.
  if (invitationRefused === 'expired' && isChecking) return [];
  const errors: GossipStoreError[] = [];
  if (access === 'removed') {
    const remedy = 'this device keeps the data that it has, and a new invitation lets it in again';
    errors.push(new GossipStoreError('Removed', `this member was removed from the store; ${remedy}`));
  }
  // The device that has left knows that. Another one may wait for the data, or have unsent writes.
  if (access === 'left' && (!arrived || sync === 'blocked')) {
    const remedy = 'this device keeps the data that it has; to come back, join by a new invitation';
    const unsent = sync === 'blocked' ? ', and this device has unsent writes, which `export` saves' : '';
    errors.push(new GossipStoreError('Removed', `this member has left the store${unsent}; ${remedy}`));
  }
  if (access === 'signed-out') {
    const remedy = 'it keeps its data; call `account.unlock`, and it sends its writes';
    errors.push(new GossipStoreError('LockedOut', `another device has signed this one out; ${remedy}`));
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
  if (access === 'waiting') {
    const [code, reason] = REFUSALS[invitationRefused ?? 'revoked'];
    const wait = 'this device waits until an admin accepts it, and its writes stay here';
    const isUnseen = (invitationRefused ?? 'revoked') === 'revoked';
    errors.push(new GossipStoreError(isUnseen ? 'AwaitingApproval' : code, isUnseen ? wait : `${wait}: ${reason}`));
  } else if (invitationRefused) {
    const [code, message] = REFUSALS[invitationRefused];
    errors.push(new GossipStoreError(code, message));
  }
  return errors;
}

/** Returns the problems in a list of members. The message of each is the same while it lasts. */
export function memberErrors({ members, hasOwnerConflict }: MemberList): GossipStoreError[] {
  const errors: GossipStoreError[] = [];
  const ids = members.filter(({ returned, canChange }) => returned && canChange).map(({ id }) => id);
  if (ids.length > 0) {
    const reason = `a former admin has removed or demoted ${ids.join(', ')}, which has arrived too late to count`;
    const remedy = 'pass the ids in `members.returned` to `members.remove`, or call `members.keepReturned`';
    errors.push(new GossipStoreError('RemovalUndone', `${reason}; ${remedy}`));
  }
  if (hasOwnerConflict) {
    const reason = 'an owner has handed the store over twice, and a relay or a device follows the other successor';
    errors.push(
      new GossipStoreError('OwnerConflict', `${reason}; move to another relay, and let such devices join anew`),
    );
  }
  return errors;
}
