/**
 * Reports that an account has signed in, changed or ended, in this page or in another tab. The
 * listeners are global, because `/account` and `/react` are different bundles.
 */

import { Listeners } from '../../basics/platform/listeners.js';
import { onPageRestored } from '../../basics/platform/page-cache.js';
import { isServer } from '../../basics/platform/server.js';

const LISTENERS = Symbol.for('@gossipstore/core account listeners');
const CHANNEL = 'gossipstore:account/changes';

/** Calls `listener` after each change, until the returned function is called. */
export function onAccountChange(listener: () => void): () => void {
  const channel = openChannel();
  channel?.addEventListener('message', listener);
  const unsubscribe = listeners().add(listener);
  // A page in the back/forward cache misses the messages.
  const stopWatchingCache = onPageRestored(listener);
  return () => {
    stopWatchingCache();
    channel?.close();
    unsubscribe();
  };
}

/** @param isForAllTabs whether the device has signed in, or is unlocked */
export function notifyAccountChange(isForAllTabs: boolean): void {
  listeners().notify();
  const channel = isForAllTabs ? openChannel() : undefined;
  channel?.postMessage(undefined);
  channel?.close();
}

/** Returns a channel to the other tabs, if the browser allows one. */
export function openChannel(name = CHANNEL): BroadcastChannel | undefined {
  try {
    // An open channel would keep a process running.
    return isServer() ? undefined : new BroadcastChannel(name);
  } catch {
    return undefined;
  }
}

function listeners(): Listeners {
  const page = globalThis as { [LISTENERS]?: Listeners };
  page[LISTENERS] ??= new Listeners();
  return page[LISTENERS];
}
