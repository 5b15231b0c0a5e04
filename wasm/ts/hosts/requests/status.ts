import { isLocalNetworkDenied } from '../../basics/platform/local-network.js';
import type { Status as EngineStatus } from '../../gossipstore.js';

/** Where the data of a store is, whom it is connected to, and why something does not work. */
export interface Status extends Omit<EngineStatus, 'refused' | 'confirmation'> {
  /**
   * True if a mailbox has confirmed all local writes, and otherwise absent. It stays true while
   * the relay is down. A reload may lose a confirmation of the last minute.
   */
  readonly inMailbox?: boolean;
}

/** Leaves out the counters that only `/inspect` shows, and the details of the confirmation. */
export function toStatus({ refused: _, confirmation, ...rest }: EngineStatus): Status {
  const status = confirmation ? { ...rest, inMailbox: true } : rest;
  if (!isLocalNetworkDenied()) return status;
  const remedy = "this site may not reach the local network; if the relay is there, allow that in the site's settings";
  const relays = status.relays.map((relay) =>
    relay.error && !relay.refused ? { ...relay, error: `${relay.error}; ${remedy}` } : relay,
  );
  return { ...status, relays };
}
