/**
 * Uses a store as the storage of Keyv, and so of the caches and sessions that are built on it.
 *
 * Experimental: it may change in a minor version.
 * @module
 */

import type { AnySchema } from '../data/values/schema-types.js';
import type { GossipStore } from '../replicated-store.js';
import { keysIn } from '../stores/store/keys-in.js';

interface KeyvEntry {
  key: string;
  value: unknown;
  ttl?: number | undefined;
}

/**
 * The storage of one Keyv. Its entries lie under `keyv/NAMESPACE/`, with the values that Keyv
 * serialises, and expire in the store by their `ttl`. It suits Keyv 5 and 6.
 */
export class KeyvGossip {
  /** Keyv expects this property. */
  readonly opts = {};
  /** Keyv sets this. */
  namespace: string | undefined;
  readonly #store: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>;

  constructor(store: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>) {
    this.#store = store;
    // If the store cannot be opened, each call rejects with the reason.
    Promise.resolve(store).catch(() => {});
  }

  async get<T>(key: string): Promise<T | undefined> {
    return (await this.#store).get<T>(this.#prefix + key);
  }

  async getMany<T>(keys: string[]): Promise<(T | undefined)[]> {
    return (await this.#store).getMany<T>(keys.map((key) => this.#prefix + key));
  }

  // Keyv 6 sets `namespace` only on a storage that also has these two methods. Without them, all
  // namespaces would share one prefix, and `clear` would delete the entries of all.
  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  async hasMany(keys: string[]): Promise<boolean[]> {
    return (await this.getMany(keys)).map((value) => value !== undefined);
  }

  async set(key: string, value: unknown, ttl?: number): Promise<void> {
    // Keyv takes 0 for no expiry, and a negative time for one in the past.
    await (await this.#store).set(this.#prefix + key, value, ttl ? { ttl: Math.max(ttl, 1) } : undefined);
  }

  async setMany(entries: KeyvEntry[]): Promise<void> {
    if (entries.some(({ ttl }) => ttl))
      await Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
    else await (await this.#store).setMany(entries.map(({ key, value }) => [this.#prefix + key, value]));
  }

  async delete(key: string): Promise<boolean> {
    return this.deleteMany([key]);
  }

  /** Returns whether one of the keys had a value. Keyv 6 repeats that answer for each key. */
  async deleteMany(keys: string[]): Promise<boolean> {
    const store = await this.#store;
    const stored = keys.map((key) => this.#prefix + key);
    // Both at once, so that a later `set` is not deleted.
    const [values] = await Promise.all([store.getMany(stored), store.deleteMany(stored)]);
    return values.some((value) => value !== undefined);
  }

  /** Deletes the keys of the namespace, on all replicas. */
  async clear(): Promise<void> {
    const store = await this.#store;
    await store.deleteMany(await keysIn(store, { prefix: this.#prefix }));
  }

  /** Keyv listens to errors here. This class rejects instead. */
  on(): this {
    return this;
  }

  get #prefix(): string {
    return `keyv/${encodeURIComponent(this.namespace ?? '')}/`;
  }
}
