/**
 * The inside of a store, for `/inspect`, `/testing` and the adapters. These are bundled apart, so
 * they reach the store's code only through the objects here.
 */
import type { Collections } from './collections/collections.js';
import type { Environment } from './engine/environment.js';
import type { StoreHost } from './engine/host.js';
import type { GossipStoreError } from './errors.js';
import type { EngineHost } from './openings/registry.js';
import type { Scheduler } from './operations/scheduler.js';
import type { WatchedPrefixes } from './operations/watched-prefixes.js';

export interface Internals {
  /** The host of this opening, and the one that all openings share. */
  readonly host: StoreHost;
  readonly shared: EngineHost;
  readonly scheduler: Scheduler;
  readonly watched: WatchedPrefixes;
  readonly collections: Collections;
  readonly environment: Environment;
  /** The errors of the last `error` events, the oldest first. */
  readonly errors: { readonly at: number; readonly error: GossipStoreError }[];
}
