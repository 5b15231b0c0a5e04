/**
 * Uses a store as an `abstract-level` database, for packages that keep their data in one.
 *
 * Experimental: it may change in a minor version.
 * @module
 */
import { type AbstractDatabaseOptions, AbstractIterator, AbstractLevel } from 'abstract-level';
import type { AnySchema } from '../data/values/schema-types.js';
import type { GossipStore, Range } from '../replicated-store.js';
import { keysIn } from '../stores/store/keys-in.js';

interface GossipLevelOptions<K, V> extends AbstractDatabaseOptions<K, V> {
  /** The keys of the database begin with this in the store; by default with `level/`. */
  prefix?: string | undefined;
}

interface Bounds {
  gte?: Uint8Array;
  gt?: Uint8Array;
  lte?: Uint8Array;
  lt?: Uint8Array;
  reverse?: boolean;
  limit?: number;
}

type Change = { type: 'put'; key: Uint8Array; value: Uint8Array } | { type: 'del'; key: Uint8Array };

/**
 * An `abstract-level` database that keeps its entries in a store.
 *
 * Keys are bytes. Each byte becomes a character with the same code, which keeps their order, so
 * ASCII keys are the same in the store. Values are `Uint8Array`s in the store.
 */
export class GossipLevel<K = string, V = string> extends AbstractLevel<Uint8Array, K, V> {
  readonly #pendingStore: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>;
  readonly #prefix: string;
  #store!: GossipStore;

  /** @param store stays open when the database is closed */
  constructor(store: GossipStore<AnySchema> | Promise<GossipStore<AnySchema>>, options: GossipLevelOptions<K, V> = {}) {
    const { prefix = 'level/', ...rest } = options;
    super({ encodings: { view: true }, has: true, implicitSnapshots: false }, rest);
    this.#pendingStore = store;
    this.#prefix = prefix;
  }

  async _open(): Promise<void> {
    this.#store = await this.#pendingStore;
  }

  async _get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#store.get<Uint8Array>(this.#toStoreKey(key));
  }

  async _getMany(keys: Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#store.getMany<Uint8Array>(keys.map((key) => this.#toStoreKey(key)));
  }

  async _has(key: Uint8Array): Promise<boolean> {
    return this.#store.has(this.#toStoreKey(key));
  }

  async _hasMany(keys: Uint8Array[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this._has(key)));
  }

  async _put(key: Uint8Array, value: Uint8Array): Promise<void> {
    await this.#store.set(this.#toStoreKey(key), value);
  }

  async _del(key: Uint8Array): Promise<void> {
    await this.#store.delete(this.#toStoreKey(key));
  }

  async _batch(changes: Change[]): Promise<void> {
    await this.#store.transaction((tx) => {
      for (const change of changes) {
        const name = this.#toStoreKey(change.key);
        if (change.type === 'put') tx.set(name, change.value);
        else tx.delete(name);
      }
    });
  }

  async _clear(bounds: Bounds): Promise<void> {
    await this.#store.deleteMany(await keysIn(this.#store, this.#toRange(bounds)));
  }

  _iterator(options: Bounds): GossipIterator<K, V> {
    const entries = (bounds: Bounds) => this.#store.entries<Uint8Array>(this.#toRange(bounds));
    return new GossipIterator<K, V>(this, options, entries, (name) => this.#toLevelKey(name));
  }

  #toStoreKey(key: Uint8Array): string {
    let name = this.#prefix;
    for (const byte of key) name += String.fromCharCode(byte);
    return name;
  }

  #toLevelKey(name: string): Uint8Array {
    return Uint8Array.from(name.slice(this.#prefix.length), (character) => character.charCodeAt(0));
  }

  #toRange({ gte, gt, lte, lt, reverse, limit = -1 }: Bounds): Range {
    const from = gte ? { gte: this.#toStoreKey(gte) } : gt && { gt: this.#toStoreKey(gt) };
    const to = lte ? { lte: this.#toStoreKey(lte) } : lt && { lt: this.#toStoreKey(lt) };
    return { prefix: this.#prefix, ...from, ...to, reverse, ...(limit >= 0 && { limit }) };
  }
}

type Entries = AsyncGenerator<[name: string, value: Uint8Array], undefined, undefined>;

class GossipIterator<K, V> extends AbstractIterator<GossipLevel<K, V>, K, V> {
  readonly #bounds: Bounds;
  readonly #read: (bounds: Bounds) => Entries;
  readonly #toLevelKey: (name: string) => Uint8Array;
  #entries: Entries;

  constructor(
    level: GossipLevel<K, V>,
    options: Bounds,
    read: (bounds: Bounds) => Entries,
    toLevelKey: (name: string) => Uint8Array,
  ) {
    super(level, options as object);
    // The base class counts entries.
    this.#bounds = { ...options, limit: -1 };
    this.#read = read;
    this.#toLevelKey = toLevelKey;
    this.#entries = read(this.#bounds);
  }

  async _next(): Promise<[Uint8Array, Uint8Array] | undefined> {
    const { value } = await this.#entries.next();
    return value && [this.#toLevelKey(value[0]), value[1]];
  }

  async _nextv(size: number): Promise<[Uint8Array, Uint8Array][]> {
    const entries: [Uint8Array, Uint8Array][] = [];
    while (entries.length < size) {
      const entry = await this._next();
      if (!entry) break;
      entries.push(entry);
    }
    return entries;
  }

  _seek(target: Uint8Array): void {
    void this.#entries.return(undefined);
    this.#entries = this.#read(this.#boundsFrom(target));
  }

  async _close(): Promise<void> {
    await this.#entries.return(undefined);
  }

  /** Returns the bounds with another beginning. A target outside the range leaves nothing. */
  #boundsFrom(target: Uint8Array): Bounds {
    const { reverse, gte, gt, lte, lt } = this.#bounds;
    const [start, isStartIncluded] = reverse ? [lte ?? lt, lte !== undefined] : [gte ?? gt, gte !== undefined];
    const order = start ? compare(target, start) * (reverse ? -1 : 1) : 1;
    const isOutside = order < 0 || (order === 0 && !isStartIncluded);
    if (isOutside) return { ...this.#bounds, limit: 0 };
    return reverse ? { ...this.#bounds, lte: target } : { ...this.#bounds, gte: target };
  }
}

/** Compares two keys byte by byte. */
function compare(a: Uint8Array, b: Uint8Array): number {
  for (let i = 0; i < Math.min(a.length, b.length); i += 1) {
    const difference = (a[i] as number) - (b[i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
