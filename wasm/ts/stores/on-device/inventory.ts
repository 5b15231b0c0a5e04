/**
 * Tells which stores this device has: those with a database or a folder, and those of which the
 * browser has kept only the recovery copy. An error never means that there is no store.
 */
import { invalidOptions } from '../../basics/check.js';
import { databaseName, databaseNames, isForbidden } from '../../basics/platform/databases.js';
import type { StorageOption } from '../../data/options.js';
import { ACCOUNT_PREFIX } from '../../data/values/account-names.js';
import { isStore, storesIn } from '../../hosts/directory/folder.js';
import { type Place, placeOf } from '../../hosts/directory/place.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { loadRecoveryCopy, recoveryCopyNames } from '../../hosts/engine/recovery-copy.js';
import { toError, toStorageFailure } from '../../hosts/requests/failure.js';
import { inspect, isOpen } from '../openings/open-stores.js';

export interface FoundStore {
  readonly name: string;
  /** Why its folder cannot be read. */
  readonly error?: unknown;
}

/**
 * What a device has of a store. `data`: it is open, or has a database or a folder. `recovery copy`:
 * its data is lost, and the next opening restores its member and reports the loss.
 */
export type Holding = 'data' | 'recovery copy' | 'nothing';

/** Returns the stores outside accounts, in the alphabetical order of their names. */
export async function findStores(method: string, storage: StorageOption): Promise<FoundStore[]> {
  if (storage === 'memory') throw invalidOptions(method, 'stores in memory are not kept; leave `storage` out');
  return (await findAll(storage)).filter(({ name }) => !name.startsWith(ACCOUNT_PREFIX));
}

/** Also returns the names under which the stores of an account are kept. */
export async function allNamesIn(storage: StorageOption): Promise<string[]> {
  return (await findAll(storage)).map(({ name }) => name);
}

export async function holdingOf(name: string, place: Place): Promise<Holding> {
  if (isOpen(name, place)) return 'data';
  if (place === 'memory') return 'nothing';
  if (place !== 'indexeddb') return (await isStore(place.folder)) ? 'data' : 'nothing';
  if ((await namesWithDatabase()).includes(name)) return 'data';
  return loadRecoveryCopy(name) === undefined ? 'nothing' : 'recovery copy';
}

/** Returns whether this device has a store outside its accounts, or can restore it. */
export async function hasStore(name: string, storage: StorageOption): Promise<boolean> {
  return !name.startsWith(ACCOUNT_PREFIX) && (await holdingOf(name, await placeOf(name, storage))) !== 'nothing';
}

/** Returns the id of the store that `open` would find under a name. */
export async function storeIdOf(name: string, place: Place): Promise<string | undefined> {
  // The copy tells it without loading the store.
  const copy = place === 'indexeddb' ? loadRecoveryCopy(name) : undefined;
  const id = copy === undefined ? undefined : (await loadWasm()).readRecoveryCopy(copy);
  if (id !== undefined || (await holdingOf(name, place)) !== 'data') return id;
  return inspect(name, place, async ({ state }) => state.opened.store);
}

async function findAll(storage: StorageOption): Promise<FoundStore[]> {
  if (storage === 'memory') return [];
  const stores =
    storage === 'indexeddb'
      ? Array.from(new Set([...(await namesWithDatabase()), ...recoveryCopyNames()]), (name) => ({ name }))
      : await storesIn(storage.directory);
  return stores.sort((a, b) => (a.name < b.name ? -1 : 1));
}

async function namesWithDatabase(): Promise<string[]> {
  let names: string[];
  try {
    names = globalThis.indexedDB ? await databaseNames() : [];
  } catch (error) {
    // Only a browser that forbids storage is known to have no stores.
    if (isForbidden(error)) return [];
    throw toError(toStorageFailure(error));
  }
  const prefix = databaseName('');
  return names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
}
