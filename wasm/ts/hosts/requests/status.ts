import type { Status as EngineStatus } from '../../gossipstore.js';

/** Where the data of a store is, whom it is connected to, and why something does not work. */
export interface Status extends Omit<EngineStatus, 'refused' | 'confirmation'> {}

/** Leaves out the counters that only `/inspect` shows, and the confirmation for `forget`. */
export function toStatus({ refused: _, confirmation: __, ...status }: EngineStatus): Status {
  return status;
}
