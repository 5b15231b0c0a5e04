/**
 * The recovery copy: the secrets of the member beside the store's own database. If the browser
 * loses or deletes the database, the secret of the member is lost with it. Opening the store by its
 * name would then create another store, which never finds the members of the first.
 *
 * The copy is in `localStorage`, which Chromium keeps in other files, and which is deleted with the
 * rest when the user clears the site's data.
 */
import { isServer } from '../../basics/platform/server.js';
import { DEFAULT_SETTINGS } from './stored-settings.js';

const PREFIX = 'gossipstore/';
const SETTINGS_PREFIX = 'gossipstore:settings/';

/** Node and Deno have one, too. It would put the secrets of a store in memory on disk. */
function pageStorage(): Storage | undefined {
  return isServer() ? undefined : globalThis.localStorage;
}

/**
 * Returns the recovery copy of the store of this name, as it was when the store was last
 * open.
 */
export function loadRecoveryCopy(name: string): string | undefined {
  return load(PREFIX + name);
}

/** Returns the stored settings that belong to the recovery copy, unless they are the defaults. */
export function loadRecoverySettings(name: string): string | undefined {
  return load(SETTINGS_PREFIX + name);
}

/** Returns the names of the stores that have a recovery copy. */
export function recoveryCopyNames(): string[] {
  try {
    const keys = Object.keys(pageStorage() ?? {});
    return keys.filter((key) => key.startsWith(PREFIX)).map((key) => key.slice(PREFIX.length));
  } catch {
    // `loadRecoveryCopy` finds none either.
    return [];
  }
}

/** Returns whether there is no copy, in a page that could have one. */
export function isRecoveryCopyGone(name: string): boolean {
  try {
    return pageStorage()?.getItem(PREFIX + name) === null;
  } catch {
    return false;
  }
}

/** Saves the recovery copy of a store, and the record of its settings. */
export function saveRecoveryCopy(name: string, copy: string, settings: string): void {
  try {
    // The settings first, so that no copy restores a store without them.
    if (settings === DEFAULT_SETTINGS) pageStorage()?.removeItem(SETTINGS_PREFIX + name);
    else pageStorage()?.setItem(SETTINGS_PREFIX + name, settings);
    if (loadRecoveryCopy(name) !== copy) pageStorage()?.setItem(PREFIX + name, copy);
  } catch {
    // The quota is exhausted. The store works without the copy.
  }
}

/** Deletes the recovery copy, so that a later `open` does not restore the store. */
export function deleteRecoveryCopy(name: string): void {
  try {
    pageStorage()?.removeItem(PREFIX + name);
    pageStorage()?.removeItem(SETTINGS_PREFIX + name);
  } catch {
    // If `localStorage` cannot be accessed, `loadRecoveryCopy` finds nothing there either.
  }
}

function load(key: string): string | undefined {
  try {
    return pageStorage()?.getItem(key) ?? undefined;
  } catch {
    // A browser that stores nothing for the page throws on access. The store opens without the
    // copy.
    return undefined;
  }
}
