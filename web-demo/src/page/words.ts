// Errors and the status of a store, in words for people who have never heard of replicas.
import type { ErrorCode, Member, MemberRole, Members, Status, UndoResult } from '@gossipstore/core';

const ASK_AGAIN = 'Ask for a new link.';

const ERRORS: Partial<Record<ErrorCode | 'InvalidRelay', string>> = {
  InvalidInvitation: `This link is incomplete, or was changed on its way. ${ASK_AGAIN}`,
  NotAllowed: 'Your role on this board does not allow that. Ask an admin.',
  RemovalUndone: 'Somebody is still here whom a former admin has removed. Open People to decide.',
  OwnerConflict: 'This board was handed over to two people at once. Some devices no longer sync with this one.',
  UnsavedWrites: 'Your last changes have not gone out yet. Please try again when you are online.',
  NoSuchMember: 'That person or link is no longer part of this board.',
  LimitReached: 'This board has reached one of its limits, such as the number of people.',
  MailboxUnreachable: 'That needs the relay, which cannot be reached at the moment. Please try again later.',
  WritesRejected: 'Your last changes came after you lost the right to edit. They stay on this device only.',
  NoSuchStore: 'This address opens a board on another device. Press Invite there, and use that link.',
  InvalidRelay: 'The address of the relay is not valid, so this board stays on this device.',
  InvalidRow: 'Somebody wrote something that this version of the board cannot show. It is kept.',
  ValueCorrupt: 'Somebody sent something that this version of the board cannot read. It is skipped.',
  NoSuchRow: 'That is no longer on the board.',
  TooLarge: 'That is too long to be saved. Please shorten it.',
  InvalidFile: 'That photo could not be read. Please choose it again.',
  QuotaExceeded: 'This device has no space left, so it cannot save. Please free some, and check your last change.',
  NotDurable: 'The browser could not save the change on this device yet.',
  StorageLost: 'The browser has deleted this board from this device. It comes back from the mailbox and the others.',
  StorageUnavailable:
    'The browser does not reach the copy on this device. Close other tabs of this page, and try again.',
  StorageUnreadable: 'The copy on this device is damaged. Delete the data of this site, and open an invitation again.',
  Outdated: 'Another tab runs a newer version of this page. Please reload this one.',
  Forgotten: 'This board was removed from this device in another tab.',
  EngineUnavailable: 'A part of this page could not be loaded. Check the connection, and reload.',
};

export function describeError(error: unknown): string {
  const { code } = Object(error) as { code: ErrorCode };
  return ERRORS[code] ?? 'That did not work. Please reload the page: everything that was saved stays.';
}

export const ROLES: Record<MemberRole, string> = { reader: 'Can view', writer: 'Can edit', admin: 'Admin' };

export const describeRole = ({ isOwner, role }: Member): string => (isOwner ? 'Owner' : ROLES[role as MemberRole]);

export const dateOf = (time: number): string =>
  new Date(time).toLocaleDateString('en-GB', { day: 'numeric', month: 'long' });

export function describeLink({
  role,
  used,
  uses,
  expires,
  expired,
  public: isPublic,
}: Members['invitations'][number]): string {
  if (expired) return isPublic ? 'Expired public link' : 'Expired. Its holders can still ask to join';
  const until = expires === undefined ? '' : `, until ${dateOf(expires)}`;
  return isPublic ? `Anybody can view${until}` : `${ROLES[role]}, used by ${used} of ${uses}${until}`;
}

export const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

export const listOf = (names: readonly string[]): string => new Intl.ListFormat('en-GB').format(names);

export function timeAgo(elapsedMs: number): string {
  const minutes = Math.floor(elapsedMs / 60_000);
  if (!(minutes >= 1)) return 'just now';
  if (minutes < 60) return `${plural(minutes, 'minute')} ago`;
  if (minutes < 24 * 60) return `${plural(Math.floor(minutes / 60), 'hour')} ago`;
  return `${plural(Math.floor(minutes / 24 / 60), 'day')} ago`;
}

/** One part of the sentence "Your changes are …". */
export type Whereabouts = readonly [kind: 'saved' | 'encrypted' | 'waiting' | 'fault', text: string];

/** More peers than this are counted and not named. */
const NAMED_PEERS_MAX = 3;

/** @param behind the people who have left before this device's last change */
export function describeWhereabouts(
  { storage, peers, mailboxes, files, inMailbox, sync }: Status,
  behind: readonly string[],
  nameOf: (by: string) => string,
): Whereabouts[] {
  const parts: Whereabouts[] = [];
  if (storage.kind === 'memory') parts.push(['fault', 'only in this tab']);
  else parts.push(storage.problem ? ['fault', 'not saved on this device'] : ['saved', 'on this device']);
  // The round trip is that of a device; a person with two links is named once.
  const known = [...new Map(peers.map((peer) => [peer.by, peer] as const))];
  for (const [by, { inSync, unresponsive, path, rttMs }] of known.slice(0, NAMED_PEERS_MAX)) {
    const route = rttMs === undefined ? '' : `, ${path === 'direct' ? 'directly' : 'by relay'}, ${Math.ceil(rttMs)} ms`;
    parts.push(
      inSync && !unresponsive ? ['saved', `with ${nameOf(by)}${route}`] : ['waiting', `going to ${nameOf(by)}`],
    );
  }
  const more = known.slice(NAMED_PEERS_MAX).filter(([, { inSync }]) => inSync).length;
  if (more > 0) parts.push(['saved', `with ${more} more`]);
  if (inMailbox || mailboxes.some(({ state }) => state === 'saved'))
    parts.push(['encrypted', 'in the encrypted mailbox']);
  else if (mailboxes.some(({ state }) => state !== 'waiting')) parts.push(['waiting', 'going to the mailbox']);
  // After a reload, the store may know only that there is a copy.
  else if (mailboxes.length > 0 && sync === 'saved' && peers.length === 0) parts.push(['saved', 'saved elsewhere']);
  else if (mailboxes.length > 0) parts.push(['waiting', 'not in the mailbox yet']);
  if (files.pending > 0) parts.push(['waiting', `${plural(files.pending, 'photo')} still to go out`]);
  if (behind.length > 0)
    parts.push(['waiting', `not with ${listOf(behind.slice(0, NAMED_PEERS_MAX).map(nameOf))} yet`]);
  return parts;
}

export interface Problem {
  readonly kind: 'offline' | 'waiting' | 'fault' | 'viewing';
  readonly title: string;
  readonly text: string;
}

/** Returns the worst lasting problem. */
export function describeProblem(status: Status, isOnline: boolean, me = ''): Problem | undefined {
  const { storage, relays, mailboxes, peers, pending, disconnected, access } = status;
  const isCutOff = status.writesRejected || (pending > 0 && (access === 'removed' || access === 'left'));
  const rejected = isCutOff ? `${ERRORS.WritesRejected} ` : '';
  if (access === 'removed') {
    return {
      kind: 'fault',
      title: 'You were removed from this board.',
      text: `${rejected}You see it as it was then. A new link lets you in again.`,
    };
  }
  if (access === 'signed-out') {
    const text = 'You see the board as it was then. Nothing here is lost.';
    return { kind: 'fault', title: 'Another device has signed this one out.', text };
  }
  if (access === 'left')
    return { kind: 'viewing', title: 'You have left this board.', text: `${rejected}You see it as it was then.` };
  if (access === 'waiting') {
    return { kind: 'waiting', title: 'An admin has to let you in.', text: `Tell them your code: ${me}` };
  }
  if (access === 'refused') return { kind: 'fault', title: 'This link lets nobody in any more.', text: ASK_AGAIN };
  if (storage.problem && storage.kind !== 'memory') {
    const text = 'This page keeps trying, so leave it open. If the device is full, free some space.';
    return { kind: 'fault', title: 'This device cannot save at the moment.', text };
  }
  if (status.partial) {
    const percent = Math.min(99, Math.floor((100 * status.partial.done) / status.partial.expected));
    const text = status.network === 'offline' ? 'The rest comes when you are online.' : 'You can use it already.';
    return { kind: 'waiting', title: `This board is still arriving: ${percent} %.`, text };
  }
  const hasNoSocket = relays.length > 0 && relays.every(({ state, error }) => state !== 'connected' && error);
  const isRelayDown = hasNoSocket && status.network !== 'mailbox' && status.network !== 'connecting';
  if (storage.kind === 'memory' && !disconnected) {
    const copy = relays.length > 0 && !isRelayDown ? 'The mailbox keeps a copy.' : 'Keep this tab open.';
    const text = `${copy} Saving needs https, and the permission to store site data.`;
    return { kind: 'waiting', title: 'This browser does not save the board.', text };
  }
  const later = access === 'reader' ? 'Changes arrive later.' : 'Changes go out later.';
  const kept = pending > 0 ? 'Your changes are saved here, and go out later.' : later;
  if (disconnected || (!isOnline && isRelayDown)) return { kind: 'offline', title: 'Offline. Keep going.', text: kept };
  if (isRelayDown) {
    const text = peers.length > 0 ? 'People who are connected still get your changes; the others later.' : kept;
    return { kind: 'waiting', title: 'The relay cannot be reached. Keep going.', text };
  }
  if (status.files.problem && mailboxes.length > 0) {
    const text = 'It may be full. Other changes go out, and people get your photos while they are online with you.';
    return { kind: 'waiting', title: 'The mailbox takes no photos at the moment.', text };
  }
  if (status.sync === 'blocked' && mailboxes.length > 0) {
    const text = 'It may be full. People get your changes while they are online with you.';
    return { kind: 'waiting', title: 'The mailbox takes no changes at the moment.', text };
  }
  if (mailboxes.some(({ hasStrandedWrites }) => hasStrandedWrites)) {
    return { kind: 'waiting', title: 'Some changes are held back.', text: 'They appear when their author is online.' };
  }
  if (status.network === 'mailbox') {
    return { kind: 'waiting', title: 'There is no live connection now.', text: 'Changes take some seconds.' };
  }
  if (relays.some(({ clockAheadMs }) => clockAheadMs !== undefined)) {
    return { kind: 'waiting', title: 'The clock of this device may be wrong.', text: 'Times may be shown wrongly.' };
  }
  if (access === 'reader')
    return {
      kind: 'viewing',
      title: 'You can view this board.',
      text: `${rejected}Ask an admin if you want to edit it.`,
    };
  return undefined;
}

/** Says why an undo or a redo has left something alone, if it has. */
export function describeKept({ outcome, kept }: UndoResult): string | undefined {
  if (kept.length === 0) return undefined;
  const reason = kept.some(({ reason }) => reason === 'changed') ? 'changed' : 'deleted';
  return `${outcome === 'partial' ? 'A part of that' : 'That'} stays as it is, because it was ${reason} since.`;
}
