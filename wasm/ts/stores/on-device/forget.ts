/** Deletes a store from this device, and from no other. */

import { invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { databaseName, deleteDatabase, isForbidden, nameOf } from '../../basics/platform/databases.js';
import { isShutOut } from '../../calls/access.js';
import { hasCopy } from '../../calls/synced.js';
import type { StorageOption, TokenOptions } from '../../data/options.js';
import { relaysOf } from '../../data/relay-set.js';
import { removeDirectory } from '../../hosts/directory/directory.js';
import { type Place, placeOf } from '../../hosts/directory/place.js';
import { deleteRecoveryCopy } from '../../hosts/engine/recovery-copy.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import type { Status } from '../../hosts/requests/status.js';
import type { Announcement } from '../../hosts/tabs/messages.js';
import { storeName } from '../../hosts/tabs/names.js';
import { type AcquiredStore, endOpenings, inspect, isOpen, visit, whileDeleting } from '../openings/open-stores.js';
import { hasKeyElsewhere, whyKeyNeeded, whyLostKeyNeeded } from './admin-key.js';
import { admissionOf } from './admission.js';
import { holdingOf } from './inventory.js';
import {
  hasCurrentCopy,
  isConfirmedOffline,
  isInMailbox,
  UNKNOWN_SETTINGS,
  whyUnsaved,
  whyUnstored,
} from './saving.js';

/** How long to wait for a mailbox or a member, in milliseconds. Openings of the store wait, too. */
const CHECK_TIMEOUT_MS = 10_000;

const UNCONFIRMED = 'no member or mailbox has confirmed all of its writes; open it and await `synced()`';

interface CheckOptions extends TokenOptions {
  /** Whether an account has taken the store over, with the key of its member. */
  readonly isAdopted?: boolean;
}

/**
 * Deletes a store, unless something of it exists only here. If the store is opened meanwhile, that
 * waits for the deletion.
 * @param storage the option, or the place of an open store
 */
export function forget(
  store: string,
  storage: StorageOption | Place,
  discard: unknown,
  options: CheckOptions = {},
): Promise<void> {
  if (discard !== undefined && typeof discard !== 'boolean') {
    throw invalidOptions('forget', '`discard` must be true or false');
  }
  return whileDeleting(store, async () => {
    try {
      const place = await placeOf(store, storage);
      const holding = discard ? 'nothing' : await holdingOf(store, place);
      if (holding === 'data') await refuseFor(whyDataNeeded(store, place, options));
      if (holding === 'recovery copy')
        await refuseFor(whyLostKeyNeeded(store, options, AbortSignal.timeout(CHECK_TIMEOUT_MS)));
      await remove(store, place);
    } catch (error) {
      throw toError(toFailure(error));
    }
  });
}

/** Rejects if a check returns a reason to keep the store, or fails. */
async function refuseFor(check: Promise<string | undefined>): Promise<void> {
  const remedy = 'or pass `{ discard: true }` to delete it nevertheless';
  const reason = await check.catch((error) => {
    const { code, message } = toFailure(error);
    throw { code, message: `the store was not deleted, because it may have unsaved writes: ${message}; ${remedy}` };
  });
  if (reason) throw new GossipStoreError('UnsavedWrites', `the store was not deleted, because ${reason}, ${remedy}`);
}

async function whyDataNeeded(name: string, place: Place, options: CheckOptions): Promise<string | undefined> {
  const describe = async (store: AcquiredStore) => ({
    status: await store.host.call({ call: 'status' }),
    mayGoOnline: store.state.opened.areSettingsKnown,
    isBlank: !store.state.opened.areSettingsKnown && (await isBlank(name, store)),
  });
  const closed = isOpen(name, place) ? undefined : await inspect(name, place, describe);
  // Going online uploads. That must only renew a confirmation: the application may have erased
  // the mailbox, or have wanted none.
  if (closed && closed.status.tab !== 'follower' && !options.isAdopted) {
    const { status, mayGoOnline, isBlank } = closed;
    if (!hasCopy(status)) return UNCONFIRMED;
    if (isBlank) return undefined;
    if (!mayGoOnline) return status.access === 'reader' || isShutOut(status.access) ? undefined : UNKNOWN_SETTINGS;
  }
  const admission = closed && options.token ? admissionOf(relaysOf(closed.status), options) : {};
  return visit(name, place, admission, (store) => whyNeeded(name, store, options));
}

/** Returns the reason and its remedy, if this device has the only copy of something. */
async function whyNeeded(name: string, store: AcquiredStore, { isAdopted }: CheckOptions): Promise<string | undefined> {
  const checked = { statusSource: store.host, unstoredEdits: store.unstoredEdits };
  const unstored = await whyUnstored(checked);
  if (unstored) return unstored;
  if (await isBlank(name, store)) return undefined;
  const timeout = AbortSignal.timeout(CHECK_TIMEOUT_MS);
  const isCopied = (status: Status) => hasCurrentCopy(status) || isConfirmedOffline(status);
  const unsaved = await whyUnsaved(checked, isAdopted ? isInMailbox : isCopied, timeout).catch((error) => {
    if (error !== timeout.reason) throw error;
    return 'that takes too long';
  });
  if (unsaved) return `no member or mailbox confirms all of its writes (${unsaved}); await \`synced()\``;
  return isAdopted ? undefined : whyKeyNeeded(name, store.state);
}

/** Returns whether a store has no write, and cannot have members who depend on this device. */
async function isBlank(name: string, { host, state }: AcquiredStore): Promise<boolean> {
  const [vector, status] = await Promise.all([host.call({ call: 'vector' }), host.call({ call: 'status' })]);
  const { members, invitations } = state.members;
  const isShared = status.access === 'admin' && (members.length > 1 || invitations.length > 0);
  // A store that the recovery copy has restored does not know its members until it has arrived.
  const isRestored = !status.arrived && (status.access === 'admin' || status.storage.lost !== undefined);
  const mayBeShared = isShared || (isRestored && !hasKeyElsewhere(name, state.opened));
  return vector.length === 0 && hasCopy(status) && !mayBeShared;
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
