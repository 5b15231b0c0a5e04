/** Finds the stores of this device. */
import { isOpen } from '../engine/open-stores.js';
import { storeName } from '../tabs/names.js';
import { isStore } from './folder.js';
import type { Place } from './place.js';

/** Returns the names of the stores that are kept in this browser, in alphabetical order. */
export async function list(): Promise<string[]> {
  let databases: IDBDatabaseInfo[];
  try {
    databases = await indexedDB.databases();
  } catch {
    // The browser stores nothing for this page.
    return [];
  }
  const prefix = storeName('');
  const names = databases.map(({ name = '' }) => name).filter((name) => name.startsWith(prefix));
  return names.map((name) => name.slice(prefix.length)).sort();
}

/** Returns whether this device has a store of this name in this place. */
export async function exists(name: string, place: Place): Promise<boolean> {
  if (isOpen(name, place)) return true;
  if (typeof place === 'object') return isStore(place.folder);
  return place === 'indexeddb' && (await list()).includes(name);
}
