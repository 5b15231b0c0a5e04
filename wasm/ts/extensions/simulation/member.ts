import type { AnySchema } from '../../data/values/schema-types.js';
import type { WasmStore } from '../../gossipstore.js';
import type { LocalHost } from '../../hosts/engine/local-host.js';
import type { GossipStore } from '../../replicated-store.js';

export type Store = GossipStore<AnySchema>;

/** A store of a simulated network. */
export class Member {
  /** The number by which the other engines know it. */
  readonly number: number;
  readonly store: Store;
  /** By how many milliseconds its clock is ahead. */
  readonly clockOffset: number;

  constructor(number: number, store: Store, clockOffset: number) {
    this.number = number;
    this.store = store;
    this.clockOffset = clockOffset;
  }

  get host(): LocalHost | undefined {
    return this.store.internals.shared.local;
  }

  /** `undefined` when the store is closed. */
  get engine(): WasmStore | undefined {
    return this.host?.engine;
  }

  get isOnline(): boolean {
    return this.engine !== undefined && !this.store.status.disconnected;
  }
}
