/** Finds the stores of this device. */
import { checkOptions, invalidOptions } from '../../basics/check.js';
import type { GossipStoreError } from '../../basics/errors.js';
import { databaseName, databaseNames, isForbidden } from '../../basics/platform/databases.js';
import { checkOpen, type EngineOptions, type OpenOptions, type StorageOption } from '../../data/options.js';
import { ACCOUNT_PREFIX } from '../../data/values/account-names.js';
import type { Summary } from '../../gossipstore.js';
import { isStore, storesIn } from '../../hosts/directory/folder.js';
import { type Place, placeOf } from '../../hosts/directory/place.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { findDatabase } from '../../hosts/engine/open-engine.js';
import { unlessDefect } from '../../hosts/requests/defects.js';
import { toError, toFailure, toStorageFailure } from '../../hosts/requests/failure.js';
import { storeName } from '../../hosts/tabs/names.js';
import { inspect, isOpen } from '../openings/open-stores.js';

export interface ListOptions extends EngineOptions, Pick<OpenOptions, 'storage'> {}

/** A store that is kept on this device. */
export interface ListedStore {
  readonly name: string;
  /** As `status.pending`: how many writes, files and changes of members exist only here. */
  readonly pending: number;
  /** The relays that the store was last opened with. */
  readonly relays: readonly string[];
  /** Why the store cannot be read. It may have unsent writes then, although `pending` is 0. */
  readonly error?: GossipStoreError;
}

/** Returns the stores that are kept on this device, in the alphabetical order of their names. */
export async function list(options: ListOptions | undefined): Promise<ListedStore[]> {
  const { storage } = checkOpen('any', checkOptions('list', options, ['storage', 'wasm']));
  const stores: ListedStore[] = [];
  for (const name of await namesIn('list', storage)) {
    const store = await describe(name, storage);
    if (store) stores.push(store);
  }
  return stores;
}

/** Returns whether this device has a store of this name in this place. */
export async function exists(name: string, place: Place): Promise<boolean> {
  if (isOpen(name, place)) return true;
  if (typeof place === 'object') return isStore(place.folder);
  return place === 'indexeddb' && (await namesInBrowser()).includes(name);
}

export async function namesIn(method: string, storage: StorageOption): Promise<string[]> {
  if (storage === 'memory') throw invalidOptions(method, 'stores in memory are not kept; leave `storage` out');
  return (await allNamesIn(storage)).filter((name) => !name.startsWith(ACCOUNT_PREFIX));
}

/** Also returns the names under which the stores of an account are kept. */
export async function allNamesIn(storage: StorageOption): Promise<string[]> {
  if (storage === 'memory') return [];
  return (storage === 'indexeddb' ? await namesInBrowser() : await storesIn(storage.directory)).sort();
}

/** Returns `undefined` if the store has been deleted meanwhile. */
export async function describe(name: string, storage: StorageOption): Promise<ListedStore | undefined> {
  try {
    const summary = await summarize(name, await placeOf(name, storage));
    return summary && { name, ...summary };
  } catch (error) {
    return { name, pending: 0, relays: [], error: toError(toFailure(error)) };
  }
}

async function summarize(name: string, place: Place): Promise<Summary | undefined> {
  if (place === 'indexeddb' && !(await isInUse(name))) {
    const engine = await loadWasm();
    const database = await findDatabase(name);
    try {
      return database && (await unlessDefect(engine.summarize(name, database)));
    } catch {
      // A tab may have opened the store and written meanwhile. If it is damaged, opening says so.
    }
  }
  if (!(await exists(name, place))) return undefined;
  return inspect(name, place, async ({ host }) => {
    const adding = await host.call({ call: 'addingFiles' });
    const { pending, relays } = await host.call({ call: 'status' });
    return { pending: pending + adding, relays: relays.map(({ address }) => address) };
  });
}

/** Returns whether a tab has a store open. It knows better than the database. */
async function isInUse(name: string): Promise<boolean> {
  if (isOpen(name, 'indexeddb')) return true;
  const locks = await navigator.locks?.query().catch(() => undefined);
  return locks?.held?.some((lock) => lock.name === storeName(name)) ?? false;
}

async function namesInBrowser(): Promise<string[]> {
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
