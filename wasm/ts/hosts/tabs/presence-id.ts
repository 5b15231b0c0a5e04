/**
 * The id under which a tab is present. It survives a reload, so that others do not see the tab
 * twice until its former page expires.
 *
 * A page saves its ids in `sessionStorage` when it is left, and the next page in the tab removes
 * them from there. Otherwise a duplicated tab, whose storage is copied, would have the same ids.
 */

/** This page's ids by store id. */
const ids = new Map<string, string>();

const storageKey = (store: string) => `gossipstore/tab/${store}`;

/** Returns this tab's presence id for a store. No other tab has the same one. */
export function presenceId(store: string): string {
  const saved = takeSavedId(store);
  const id = saved ?? toPresenceId(crypto.getRandomValues(new Uint8Array(8)));
  if (ids.size === 0) {
    globalThis.window?.addEventListener('pagehide', saveIds);
    // The page returns from the back/forward cache and keeps its ids.
    globalThis.window?.addEventListener('pageshow', () => {
      for (const store of ids.keys()) takeSavedId(store);
    });
  }
  ids.set(store, id);
  return id;
}

function saveIds(): void {
  try {
    for (const [store, id] of ids) storage()?.setItem(storageKey(store), id);
  } catch {
    // The quota is exhausted. The next page gets a new id.
  }
}

function takeSavedId(store: string): string | undefined {
  try {
    const id = storage()?.getItem(storageKey(store));
    storage()?.removeItem(storageKey(store));
    return id && /^[0-9a-f]{16}$/.test(id) ? id : undefined;
  } catch {
    return undefined;
  }
}

/** Returns `undefined` in workers and Node, and if the browser denies access. */
function storage(): Storage | undefined {
  try {
    return globalThis.window?.sessionStorage;
  } catch {
    return undefined;
  }
}

/** Returns the first 64 bits in hexadecimal, the format that the engine uses. */
export function toPresenceId(random: Uint8Array): string {
  return Array.from(random.subarray(0, 8), (byte) => byte.toString(16).padStart(2, '0')).join('');
}
