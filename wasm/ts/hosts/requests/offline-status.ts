import type { Status } from '../../gossipstore.js';

/**
 * Returns the final status of a store that is closed or has failed: offline and without data.
 * `reason` becomes the error of each relay.
 */
export function offlineStatus(last: Status, reason: string): Status {
  return {
    ...last,
    network: 'offline',
    peers: [],
    relays: last.relays.map(({ address }) => ({ address, state: 'waiting', error: reason })),
    storage: { ...last.storage, usedBytes: 0 },
    mailboxes: [],
    sync: last.sync === 'saved' ? 'saved' : 'offline',
  };
}
