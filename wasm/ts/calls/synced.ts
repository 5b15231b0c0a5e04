/** Waiting until other replicas hold the same data. */
import { unlessAborted } from '../basics/abort.js';
import { checkOptions, checkSignal, invalidOptions } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import type { StoreHost } from '../hosts/requests/host.js';
import type { Status } from '../hosts/requests/status.js';
import { accessErrors, isShutOut } from './access.js';

export interface SyncedOptions {
  /**
   * How many other writers must hold the same data. Default: one writer, or else a mailbox. If that
   * writer is in memory, a mailbox must have the writes of this device, too.
   */
  peers?: number | undefined;
  /** Aborting it ends the wait, which throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

export function checkSynced(options: SyncedOptions | undefined): SyncedOptions {
  const { peers, signal } = checkOptions('synced', options, ['peers', 'signal']);
  if (peers !== undefined && (!Number.isInteger(peers) || peers < 1))
    throw invalidOptions('synced', '`peers` must be a whole number from 1');
  return { peers, signal: checkSignal('synced', signal) };
}

export type StatusSource = Pick<StoreHost, 'call' | 'subscribe'>;

/**
 * Resolves when others hold the same data. Rejects if the store is closed, the signal aborts, or
 * this device is shut out.
 */
export async function untilSynced({ peers, signal }: SyncedOptions, host: StatusSource): Promise<void> {
  signal?.throwIfAborted();
  const { mailboxes } = await unlessAborted(host.call({ call: 'status' }), signal);
  // Each mailbox must answer or fail after this call: it may have news that a linked writer lacks.
  if (peers === undefined && mailboxes.length > 0) await unlessAborted(host.call({ call: 'refreshMailboxes' }), signal);
  await untilStatus(host, (status) => signal?.throwIfAborted() ?? isSynced(status, peers), signal);
}

/**
 * Returns the first status after all earlier calls that `accepts` accepts.
 * @param signal its abortion makes `accepts` be called once more
 */
export async function untilStatus(
  host: StatusSource,
  accepts: (status: Status) => boolean,
  signal: AbortSignal | undefined,
): Promise<Status> {
  for (;;) {
    // Subscribed before reading, so that no change is missed in between.
    let wake = () => {};
    const changed = new Promise<void>((resolve) => {
      wake = resolve;
    });
    const unsubscribe = host.subscribe(({ event }) => (event === 'status' || event === 'ended') && wake());
    signal?.addEventListener('abort', wake);
    try {
      const status = await host.call({ call: 'status' });
      if (accepts(status)) return status;
      await changed;
    } finally {
      unsubscribe();
      signal?.removeEventListener('abort', wake);
    }
  }
}

/** Returns whether all writes of this device exist elsewhere, also before the store has arrived. */
export function hasCopy({ sync, pending, files }: Status): boolean {
  return (sync === 'saved' || pending === 0) && !files.checking;
}

function isSynced(status: Status, minPeers: number | undefined): boolean {
  const { access, mailboxes, files, pending } = status;
  if (status.outdated) throw new GossipStoreError('Outdated', 'the store needs a newer version; update the app');
  // Only the news of its leaving can still go out, and that counts as one pending write.
  if (access === 'left' && pending === 0 && status.arrived) return true;
  if (isShutOut(access) || status.writesRejected) {
    const [error] = accessErrors(status);
    if (error) throw error;
    return false;
  }
  const peers = status.peers.filter(({ role }) => role !== 'reader');
  // Members fetch a file only when they read it, so its copy is the mailbox's.
  if ((files.pending > 0 || files.checking) && mailboxes.length > 0) return false;
  const synced = peers.filter(({ inSync, unresponsive }) => inSync && !unresponsive);
  // A member in memory is no copy, so it cannot stand in for a mailbox.
  const needsMailbox = mailboxes.length > 0 && pending > 0 && synced.every(({ inMemory }) => inMemory);
  if (minPeers === undefined ? synced.length > 0 && !needsMailbox : synced.length >= minPeers) return true;
  // A linked member may have newer data than a mailbox, and so may a mailbox that is not read yet.
  if (minPeers !== undefined || peers.length > 0 || (access === 'reader' && pending > 0)) return false;
  // A mailbox with `missingFiles` has all writes, and the files of others are no reason to wait.
  const hasWrites = mailboxes.some(({ state, missingFiles }) => state === 'saved' || missingFiles);
  // An empty mailbox proves nothing while another one cannot be read. `arrived` tells that.
  return hasWrites && status.arrived && !mailboxes.some(({ state }) => state === 'reading');
}
