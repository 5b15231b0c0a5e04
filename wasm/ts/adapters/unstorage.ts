/**
 * Uses a store as a driver of unstorage, with `getItem` and `setItem`.
 *
 * Do not use it for a package that reads once and writes all its state, as Zustand's `persist`
 * does: that erases the changes of others. `@gossipstore/core/zustand` does not.
 *
 * Experimental: it may change in a minor version.
 * @module
 */

import type { AnySchema } from '../data/values/schema-types.js';
import type { GossipStore } from '../replicated-store.js';
import { keysIn } from '../stores/store/keys-in.js';

interface ItemStorageOptions {
  /** The keys of the items begin with this in the store; by default with `item/`. */
  prefix?: string | undefined;
}

interface ItemStorage {
  readonly name: string;
  // biome-ignore lint/suspicious/noExplicitAny: each package has a type of its own for values.
  getItem(key: string): Promise<any>;
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  getItemRaw(key: string): Promise<any>;
  hasItem(key: string): Promise<boolean>;
  setItem(key: string, value: unknown): Promise<void>;
  setItemRaw(key: string, value: unknown): Promise<void>;
  removeItem(key: string): Promise<void>;
  getKeys(base?: string): Promise<string[]>;
  /** Deletes the items whose keys begin with `base`, on all replicas. */
  clear(base?: string): Promise<void>;
  /**
   * Reports changes, also by others, until the returned function is called. If that is not
   * possible, the store has an `error` event.
   */
  watch(callback: (event: 'update' | 'remove', key: string) => void): () => void;
}

/** Returns a driver of unstorage that keeps each item under a key of the store. */
export function itemStorage(
  store: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>,
  { prefix = 'item/' }: ItemStorageOptions = {},
): ItemStorage {
  // If the store cannot be opened, each call rejects with the reason.
  const opened = Promise.resolve(store).catch(() => undefined);
  const getItem = async (key: string) => (await (await store).get(prefix + key)) ?? null;
  const setItem = async (key: string, value: unknown) => (await store).set(prefix + key, value);
  const keys = async (base = '') => keysIn(await store, { prefix: prefix + base });
  return {
    name: 'gossipstore',
    getItem,
    getItemRaw: getItem,
    hasItem: async (key) => (await store).has(prefix + key),
    setItem,
    setItemRaw: setItem,
    removeItem: async (key) => (await store).delete(prefix + key),
    getKeys: async (base) => (await keys(base)).map((key) => key.slice(prefix.length)),
    clear: async (base) => (await store).deleteMany(await keys(base)),
    watch(callback) {
      const watching = new AbortController();
      const forwardChanges = async (open: GossipStore) => {
        try {
          for await (const { key, value } of open.changes({ prefix, signal: watching.signal })) {
            callback(value === undefined ? 'remove' : 'update', key.slice(prefix.length));
          }
        } catch (error) {
          if (!watching.signal.aborted) open.reportError(error);
        }
      };
      void opened.then((open) => open && forwardChanges(open));
      return () => watching.abort();
    },
  };
}
