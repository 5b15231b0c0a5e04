/** The collections of a store, by their names. */
import { checkKey } from '../check.js';
import { Collection, type CollectionOptions, type CollectionStore } from './collection.js';

export class Collections {
  readonly #store: CollectionStore;
  /** Held weakly: a collection that nobody uses costs nothing. */
  readonly #byName = new Map<string, WeakRef<object>>();

  constructor(store: CollectionStore) {
    this.#store = store;
  }

  /** Returns the collection of this name. The options of the first call count. */
  get<T extends object>(name: string, options: CollectionOptions<T> | undefined): Collection<T> {
    const existing = this.#byName.get(name)?.deref();
    if (existing) return existing as Collection<T>;
    const collection = new Collection<T>(checkKey(name, this.#store.limits), options, this.#store);
    this.#byName.set(name, new WeakRef(collection));
    return collection;
  }
}
