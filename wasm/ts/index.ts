/**
 * Opens a store, and reads, writes and shares its data. Begin with `GossipStore`.
 *
 * Importing it has no side effects: the engine is fetched when the first store is opened.
 * @module
 */
export { LRUCache, type LRUCacheOptions } from './lru-cache.js';
export * from './replicated-store.js';
