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
  /** Keyv 5 offers `iterator` only for a storage with the dialect of one of its own. */
  readonly opts = { dialect: 'sqlite' };
  readonly #store: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>;
  #namespace: string | undefined;
  /** How many Keyv objects use this storage. */
  #users = 0;
  #isKeyv6 = false;

  constructor(store: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>) {
    this.#store = store;
    // If the store cannot be opened, each call rejects with the reason.
    Promise.resolve(store).catch(() => {});
  }

  get namespace(): string | undefined {
    return this.#namespace;
  }

  /** Keyv sets this. It throws for a second Keyv that would move the first into its namespace. */
  set namespace(namespace: string | undefined) {
    if (this.#users > 1 && (namespace ?? '') !== (this.#namespace ?? ''))
      throw new TypeError('KeyvGossip: a storage has one namespace; give each Keyv a `new KeyvGossip(store)`');
    this.#namespace = namespace;
  }

  /** Only Keyv 6 reads this. It expects another result of `deleteMany` than Keyv 5. */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    return undefined;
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

  async setMany(entries: KeyvEntry[]): Promise<boolean[]> {
    if (entries.some(({ ttl }) => ttl))
      await Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
    else await (await this.#store).setMany(entries.map(({ key, value }) => [this.#prefix + key, value]));
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#delete([key])).includes(true);
  }

  /** Returns for each key whether it had a value, and to Keyv 5 whether any had. */
  async deleteMany(keys: string[]): Promise<boolean | boolean[]> {
    const existed = await this.#delete(keys);
    return this.#isKeyv6 ? existed : existed.includes(true);
  }

  async *iterator(): AsyncGenerator<[key: string, value: unknown]> {
    const prefix = this.#prefix;
    for await (const [key, value] of (await this.#store).entries({ prefix })) yield [key.slice(prefix.length), value];
  }

  /** Deletes the keys of the namespace, on all replicas. */
  async clear(): Promise<void> {
    const store = await this.#store;
    await store.deleteMany(await keysIn(store, { prefix: this.#prefix }));
  }

  /** Each Keyv listens to errors here, once. This class rejects instead. */
  on(): this {
    this.#users += 1;
    return this;
  }

  async #delete(keys: string[]): Promise<boolean[]> {
    const store = await this.#store;
    const stored = keys.map((key) => this.#prefix + key);
    // Both at once, so that a later `set` is not deleted.
    const [values] = await Promise.all([store.getMany(stored), store.deleteMany(stored)]);
    return values.map((value) => value !== undefined);
  }

  get #prefix(): string {
    return `keyv/${encodeURIComponent(this.namespace ?? '')}/`;
  }
}
