/** Deletes a store from this device, and from no other. */

import { unregister } from '../engine/open-stores.js';
import { deleteRecoveryInvitation } from '../engine/recovery-invitation.js';
import { GossipStoreError } from '../errors.js';
import type { StorageOption } from '../options.js';
import type { Announcement } from '../tabs/messages.js';
import { storeName } from '../tabs/names.js';
import { removeDirectory } from './directory.js';

/** How long to wait for other tabs to close the database, in milliseconds. */
const BLOCKED_TIMEOUT_MS = 5_000;

/**
 * Deletes the store's database and its recovery invitation. Resolves when both are gone. If the
 * store is opened meanwhile, that waits for the deletion. A store in memory is closed, and one in
 * the database with the same name stays.
 */
export async function forget(store: string, storage: StorageOption): Promise<void> {
  if (storage !== 'indexeddb') {
    await unregister(store, storage)?.call({ call: 'close' });
    if (typeof storage === 'object') await removeDirectory(storage.directory, store);
    return;
  }
  unregister(store);
  const name = storeName(store);
  notifyTabs(name);
  const remove = () => {
    deleteRecoveryInvitation(store);
    return deleteDatabase(name);
  };
  try {
    // The lock is stolen because a tab that the browser has frozen would never release it.
    await navigator.locks.request(name, { steal: true }, remove);
  } catch (error) {
    if (error instanceof GossipStoreError) throw error;
    // This browser has no locks, so there is no other tab to wait for.
    await remove();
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

function deleteDatabase(name: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (message: string, cause?: unknown) =>
      reject(new GossipStoreError('NotDurable', `the store was not deleted from this device: ${message}`, { cause }));
    let request: IDBOpenDBRequest;
    try {
      request = indexedDB.deleteDatabase(name);
    } catch {
      // If the browser does not allow IndexedDB, nothing is stored.
      resolve();
      return;
    }
    let timeout: ReturnType<typeof setTimeout> | undefined;
    request.onblocked = () => {
      const remedy = 'close it, and the browser deletes the store';
      timeout = setTimeout(() => fail(`a tab that does not respond has it open; ${remedy}`), BLOCKED_TIMEOUT_MS);
    };
    request.onsuccess = () => {
      clearTimeout(timeout);
      resolve();
    };
    request.onerror = () => fail(`${request.error?.message}; try again`, request.error);
  });
}
