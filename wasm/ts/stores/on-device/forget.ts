/** Deletes a store from this device, and from no other. */

import { unlessAborted } from '../../basics/abort.js';
import { invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { databaseName, deleteDatabase, isForbidden, nameOf } from '../../basics/platform/databases.js';
import { hasCopy, untilStatus } from '../../calls/synced.js';
import type { StorageOption } from '../../data/options.js';
import { removeDirectory } from '../../hosts/directory/directory.js';
import { type Place, placeOf } from '../../hosts/directory/place.js';
import { deleteRecoveryCopy } from '../../hosts/engine/recovery-copy.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import type { StoreHost } from '../../hosts/requests/host.js';
import type { Status } from '../../hosts/requests/status.js';
import type { Announcement } from '../../hosts/tabs/messages.js';
import { storeName } from '../../hosts/tabs/names.js';
import { endOpenings, inspect, isOpen, whileDeleting } from '../openings/open-stores.js';
import { holdingOf } from './inventory.js';
import { isBusy } from './saving.js';

/** How long to wait for writes that are on their way to a member or a mailbox, in milliseconds. */
const SAVING_TIMEOUT_MS = 5_000;

/**
 * Deletes a store, unless some of its writes exist only here. If the store is opened meanwhile,
 * that waits for the deletion.
 * @param storage the option, or the place of an open store
 */
export function forget(store: string, storage: StorageOption | Place, discard: unknown): Promise<void> {
  if (discard !== undefined && typeof discard !== 'boolean') {
    throw invalidOptions('forget', '`discard` must be true or false');
  }
  return whileDeleting(store, async () => {
    try {
      const place = await placeOf(store, storage);
      if (!discard && (await holdingOf(store, place)) === 'data') await refuseUnsaved(store, place);
      await remove(store, place);
    } catch (error) {
      throw toError(toFailure(error));
    }
  });
}

async function refuseUnsaved(store: string, place: Place): Promise<void> {
  const remedy = 'or pass `{ discard: true }` to delete it nevertheless';
  const wasOpen = isOpen(store, place);
  const isSaved = await inspect(store, place, ({ host }) => untilSettled(host, wasOpen)).catch((error) => {
    const { code, message } = toFailure(error);
    throw { code, message: `the store was not deleted, because it may have unsaved writes: ${message}; ${remedy}` };
  });
  if (isSaved) return;
  const reason = 'no member or mailbox has confirmed all of its writes';
  throw new GossipStoreError(
    'UnsavedWrites',
    `the store was not deleted, because ${reason}; await \`synced()\`, ${remedy}`,
  );
}

/**
 * Returns whether all writes have a copy on another device or in a mailbox. If they are being sent,
 * or a mailbox is being read that may have lost them, waits a little for that.
 * @param wasOpen whether this page had the store open before `forget` was called
 */
async function untilSettled(host: StoreHost, wasOpen: boolean): Promise<boolean> {
  // A file that is still being added has no copy, and the status does not count it yet.
  if (await host.call({ call: 'addingFiles' })) return false;
  const signal = AbortSignal.timeout(SAVING_TIMEOUT_MS);
  // A mailbox may have lost data that it has confirmed. The status of a flush ignores the writes
  // that others make meanwhile.
  const flush = host.call({ call: 'refreshMailboxes' }).then(() => host.call({ call: 'flushMailboxes' }));
  const flushed = await unlessAborted(flush, signal).catch((error) => {
    if (!signal.aborted) throw error;
  });
  if (flushed && isKept(flushed)) return true;
  // If the store was not open here and this tab is its leader, no other tab runs it. It is then
  // open only for this check, which stays offline.
  const isSettled = (status: Status) => signal.aborted || !isBusy(status) || (!wasOpen && status.tab === 'leader');
  return isKept(await untilStatus(host, isSettled, signal));
}

/** While relays answer, a writer needs a present confirmation. Otherwise the last one counts. */
function isKept(status: Status): boolean {
  const { access, network, mailboxes, peers } = status;
  const isOnline = network !== 'offline' && network !== 'connecting';
  const canAsk = isOnline && mailboxes.length > 0 && (access === 'writer' || access === 'admin');
  const isConfirmed =
    mailboxes.some(({ state }) => state === 'saved') || peers.some(({ role, inSync }) => inSync && role !== 'reader');
  return hasCopy(status) && (isConfirmed || !canAsk);
}

/** Ends a store and deletes its data. One with the same name in another place stays. */
async function remove(store: string, place: Place): Promise<void> {
  // The other tabs first, so that none of them takes the store over from this one.
  if (place === 'indexeddb') notifyTabs(storeName(store));
  await endOpenings(store, place);
  if (place === 'indexeddb') await removeFromBrowser(store);
  else if (place !== 'memory') await removeDirectory(place.folder, store);
}

/** Deletes the store's database and its recovery copy. Resolves when both are gone. */
async function removeFromBrowser(store: string): Promise<void> {
  const removeBoth = () => {
    deleteRecoveryCopy(store);
    return removeDatabase(store);
  };
  try {
    // The lock is stolen because a tab that the browser has frozen would never release it.
    await navigator.locks.request(storeName(store), { steal: true }, removeBoth);
  } catch (error) {
    // `removeBoth` throws only this class. Any other error comes from the request for the lock.
    if (error instanceof GossipStoreError) throw error;
    // This browser has no locks, so there is no other tab to wait for.
    await removeBoth();
  }
}

function notifyTabs(name: string): void {
  try {
    const tabs = new BroadcastChannel(name);
    tabs.postMessage({ type: 'forgotten' } satisfies Announcement);
    tabs.close();
  } catch {
    // If the browser does not allow channels, tabs share no storage, and none has to be notified.
  }
}

async function removeDatabase(store: string): Promise<void> {
  try {
    if (globalThis.indexedDB) await deleteDatabase(databaseName(store));
  } catch (cause) {
    // If the browser does not allow IndexedDB, nothing is stored.
    if (isForbidden(cause)) return;
    const problem =
      nameOf(cause) === 'TimeoutError'
        ? 'a tab that does not respond has it open; show or close that tab, and the browser deletes the store'
        : `${(cause as Error | undefined)?.message}; try again`;
    throw new GossipStoreError('NotDurable', `the store was not deleted from this device: ${problem}`, { cause });
  }
}
