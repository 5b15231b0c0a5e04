/**
 * `@gossipstore/core`: a replicated key-value store for browser tabs, and an LRU cache.
 *
 * Importing it has no side effects: the engine is fetched when the first store is opened.
 */
export { LRUCache, type LRUCacheOptions } from './lru-cache.js';
export * from './replicated-store.js';
