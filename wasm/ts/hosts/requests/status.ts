import type { Status as EngineStatus } from '../../gossipstore.js';

/** Where the data of a store is, whom it is connected to, and why something does not work. */
export interface Status extends Omit<EngineStatus, 'refused'> {}

/** Leaves out the counters of the engine that only `/inspect` shows. */
export function toStatus({ refused: _, ...status }: EngineStatus): Status {
  return status;
}
