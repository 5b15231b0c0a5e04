/**
 * Tells whether something exists only on this device. `forget`, `leave`, `signOut` and `adopt` all
 * ask `whyUnsaved` before they delete anything.
 */

import { unlessAborted } from '../../basics/abort.js';
import { accessErrors, isShutOut } from '../../calls/access.js';
import { hasCopy, type StatusSource, untilStatus } from '../../calls/synced.js';
import type { Status as EngineStatus } from '../../gossipstore.js';
import type { Status } from '../../hosts/requests/status.js';
import type { UnstoredEdits } from '../openings/unstored-edits.js';

/** How long a store may be offline or blocked before it is given up, in milliseconds. */
const STALL_TIMEOUT_MS = 5_000;

/** How long the confirmation of a mailbox counts while none can be asked: a day. */
const CONFIRMATION_LIFETIME_MS = 24 * 3_600_000;

/** The status does not tell an erased mailbox from a relay that keeps none. */
const NO_MAILBOX =
  'the store has no mailbox: open it with `mailbox: true` and a relay that keeps them, or after `eraseMailbox`, write to the store again';

/** Why the package does not take a closed store online; see `areSettingsKnown`. */
export const UNKNOWN_SETTINGS =
  'the store has never had a mailbox, and an earlier version has not stored whether it may have one; open it once';

/** The parts of an opening that the check needs. */
export interface CheckedStore {
  readonly statusSource: StatusSource;
  readonly unstoredEdits: UnstoredEdits;
}

/**
 * Reads the mailboxes, and uploads. Returns the reason if the status does not become `isSaved`, or
 * if any opening of any tab has something that the status does not count.
 */
export async function whyUnsaved(
  store: CheckedStore,
  isSaved: (status: Status) => boolean,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  return (await whyStalled(store.statusSource, isSaved, signal)) ?? whyUnstored(store);
}

/** Returns the reason if a write has not even reached the engine. */
export async function whyUnstored({ statusSource, unstoredEdits }: CheckedStore): Promise<string | undefined> {
  if (await statusSource.call({ call: 'addingFiles' })) return 'a file is still being added; try again later';
  if (await unstoredEdits.exist()) return 'an open document, perhaps in another tab, has an edit that cannot be stored';
  return undefined;
}

/**
 * Waits until all is saved, or until nothing has been on its way for `STALL_TIMEOUT_MS`. Returns
 * the reason if something is not saved then. It does not wait for writes that other members make
 * meanwhile.
 */
export async function whyStalled(
  host: StatusSource,
  isSaved: (status: Status) => boolean,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const isStalled = (status: Status) => !isSaved(status) && !isBusy(status);
  const isUploading = ({ mailboxes }: Status) => mailboxes.some(({ state }) => state === 'saving');
  const isNews = (status: Status) =>
    signal?.throwIfAborted() ?? (isSaved(status) || isUploading(status) || !isBusy(status));
  // A mailbox may have lost what it has confirmed. The status shows if it cannot be read.
  await unlessAborted(host.call({ call: 'refreshMailboxes' }), signal);
  for (;;) {
    let status = await untilStatus(host, isNews, signal);
    // While another member keeps writing, the usual status never shows a mailbox as `saved`.
    if (!isSaved(status) && isUploading(status)) {
      status = (await unlessAborted(host.call({ call: 'flushMailboxes' }), signal)) ?? status;
    }
    if (isStalled(status)) {
      if (status.relays.length + status.peers.length === 0) return reasonOf(status);
      const timeout = AbortSignal.timeout(STALL_TIMEOUT_MS);
      const moved = untilStatus(host, (status) => timeout.aborted || !isStalled(status), timeout);
      status = await unlessAborted(moved, signal);
      if (isStalled(status)) return reasonOf(status);
    }
    if (isSaved(status)) return undefined;
  }
}

/**
 * Returns whether somebody has all of a store now: a mailbox, or without mailboxes a linked writer
 * with a disk. An earlier confirmation does not count, because its holder may have lost the data.
 */
export function hasCurrentCopy(status: Status): boolean {
  const { access, mailboxes, peers } = status;
  if (mailboxes.length > 0) return isInMailbox(status);
  const holders = peers.filter(({ role, inMemory }) => role !== 'reader' && (!inMemory || isForTests(status)));
  const isHeld = holders.some(({ inSync, unresponsive }) => inSync && !unresponsive);
  return hasCopy(status) && !isBusy(status) && (isHeld || access === 'reader' || isShutOut(access));
}

/**
 * Returns whether a mailbox that was read since the opening has all that this device has. The word
 * of another device does not count: it may delete its copy at the same time.
 */
export function isInMailbox(status: Status): boolean {
  const { pending, access, mailboxes } = status;
  if (isForTests(status)) return true;
  // Until a mailbox is read, `pending` also counts the word of a device.
  if (pending > 0 || access === 'signed-out') return false;
  if (!mailboxes.every(({ state }) => state === 'saved' || state === 'waiting')) return false;
  // Writes of others may be only here, too, after a relay has lost them.
  return access === 'reader' || isShutOut(access) || mailboxes.some(({ state }) => state === 'saved');
}

/**
 * Returns whether no relay answers, but a mailbox has recently had all that this device has. A
 * confirmation says nothing about files, of which this device may have the last copy.
 */
export function isConfirmedOffline(status: Status & Pick<EngineStatus, 'confirmation'>): boolean {
  const { confirmation, network, mailboxes, relays, pending, files } = status;
  const isOffline = network === 'offline' && !relays.some(({ refused }) => refused);
  if (!isOffline || pending > 0 || files.bytes > 0 || !confirmation) return false;
  const isPresent = mailboxes.some(({ relay }) => relay === confirmation.relay);
  return isPresent && Math.abs(Date.now() - confirmation.at) < CONFIRMATION_LIFETIME_MS;
}

/** Returns whether a store keeps nothing anyway. */
function isForTests({ relays, storage }: Status): boolean {
  return relays.length === 0 && storage.kind === 'memory';
}

/** Returns whether writes are on their way, or a mailbox is about to tell what it has. */
function isBusy(status: Status): boolean {
  const { sync, network, mailboxes } = status;
  const isAsking = status.files.checking && mailboxes.some(({ state }) => state !== 'waiting');
  if (!hasCopy(status)) return sync === 'saving' || sync === 'checking' || isAsking;
  return network === 'connecting' || mailboxes.some(({ state }) => state === 'reading' || state === 'saving');
}

function reasonOf(status: Status): string {
  const { storage, files, mailboxes, relays } = status;
  const errors = [...mailboxes, ...relays].map(({ error }) => error);
  const reasons = [accessErrors(status)[0]?.message, storage.problem, ...errors, files.problem];
  return reasons.find((reason) => reason !== undefined) ?? NO_MAILBOX;
}
