/**
 * `@gossipstore/core/keyv`: a store as the storage of `keyv`, and so of the caches and sessions
 * that are built on it.
 */
import { keysIn } from '../operations/keys-in.js';
import type { GossipStore } from '../replicated-store.js';

interface KeyvEntry {
  key: string;
  value: unknown;
}

/** Keys are those of Keyv, such as `keyv:user`. Values are what Keyv serialises. */
export class KeyvGossip {
  /** Keyv expects this property. */
  readonly opts = {};
  /** Keyv sets this. It also puts it before each key. */
  namespace: string | undefined;
  readonly #store: GossipStore | Promise<GossipStore>;

  constructor(store: GossipStore | Promise<GossipStore>) {
    this.#store = store;
  }

  async get<T>(key: string): Promise<T | undefined> {
    return (await this.#store).get<T>(key);
  }

  async getMany<T>(keys: string[]): Promise<(T | undefined)[]> {
    return (await this.#store).getMany<T>(keys);
  }

  async has(key: string): Promise<boolean> {
    return (await this.#store).has(key);
  }

  async set(key: string, value: unknown): Promise<void> {
    await (await this.#store).set(key, value);
  }

  async setMany(entries: KeyvEntry[]): Promise<void> {
    await (await this.#store).setMany(entries.map(({ key, value }) => [key, value]));
  }

  async delete(key: string): Promise<boolean> {
    return this.deleteMany([key]);
  }

  /** Returns whether one of the keys had a value. */
  async deleteMany(keys: string[]): Promise<boolean> {
    const store = await this.#store;
    const values = await store.getMany(keys);
    await store.deleteMany(keys);
    return values.some((value) => value !== undefined);
  }

  /** Deletes the keys of the namespace, on all replicas. */
  async clear(): Promise<void> {
    const store = await this.#store;
    const range = this.namespace === undefined ? {} : { prefix: `${this.namespace}:` };
    await store.deleteMany(await keysIn(store, range));
  }

  /** Keyv listens to errors here. This class rejects instead. */
  on(): this {
    return this;
  }
}
