/**
 * The names of a store's Web Locks and BroadcastChannels. The fixed part comes first and the
 * store's name last, so that no two stores get the same name by accident.
 */

/** A tab's id, a random number. It is also the caller id of the tab's writes. */
export type TabId = number;

/** The leader's lock, and the channel that all tabs receive. */
export function storeName(store: string): string {
  return `gossipstore/${store}`;
}

/** The lock under which tabs take over from an unresponsive leader, one at a time. */
export function failoverLockName(store: string): string {
  return `gossipstore:succession/${store}`;
}

/** The lock that a tab holds as long as it is open, and its own channel. */
export function tabName(store: string, tab: TabId): string {
  return `gossipstore:tab:${tab}/${store}`;
}

/** The lock that tabs share while they have an edit that could not be stored. */
export function unstoredLockName(store: string): string {
  return `gossipstore:unstored/${store}`;
}
