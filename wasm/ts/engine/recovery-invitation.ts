/**
 * The recovery invitation: a copy of the membership beside the store's own database. If the browser
 * loses or deletes the database, the store secret is lost with it. Opening the store by its name
 * would then create another store, which never finds the members of the first.
 *
 * The copy is in `localStorage`, which Chromium keeps in other files, and which is deleted with the
 * rest when the user clears the site's data.
 */
const PREFIX = 'gossipstore/';

/**
 * Returns the recovery invitation of the store of this name, as it was when the store was last
 * open.
 */
export function loadRecoveryInvitation(name: string): string | undefined {
  try {
    return globalThis.localStorage?.getItem(PREFIX + name) ?? undefined;
  } catch {
    // A browser that stores nothing for the page throws on access. The recovery invitation is only
    // a copy, so the store opens without it.
    return undefined;
  }
}

/** Saves the recovery invitation of a store. */
export function saveRecoveryInvitation(name: string, invitation: string): void {
  if (loadRecoveryInvitation(name) === invitation) return;
  try {
    globalThis.localStorage?.setItem(PREFIX + name, invitation);
  } catch {
    // The quota is exhausted. The recovery invitation is only a copy, so the store works without
    // it.
  }
}

/** Deletes the recovery invitation, so that a later `open` does not restore the store. */
export function deleteRecoveryInvitation(name: string): void {
  try {
    globalThis.localStorage?.removeItem(PREFIX + name);
  } catch {
    // If `localStorage` cannot be accessed, `loadRecoveryInvitation` finds nothing there either.
  }
}
