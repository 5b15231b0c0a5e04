/** Where a store is kept on this device. */
import type { StorageOption } from '../../data/options.js';
import { folderOf } from './folder.js';

/** As `StorageOption`, with the path of the store's own folder, which has only one spelling. */
export type Place = 'indexeddb' | 'memory' | { readonly folder: string };

/** Returns the place of a store. It is known at once, unless it is a folder. */
export function placeOf(name: string, storage: StorageOption | Place): Place | Promise<Place> {
  if (typeof storage === 'string' || 'folder' in storage) return storage;
  return folderOf(storage.directory, name).then((folder) => ({ folder }));
}
