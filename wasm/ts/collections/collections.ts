/** The collections of a store, by their names. */
import { invalidOptions } from '../check.js';
import type { RowQueryRequest } from '../gossipstore.js';
import { Collection, type CollectionStore } from './collection.js';
import { indexRequest } from './query.js';
import type { Row } from './row.js';
import { newCell } from './row-cell.js';
import { type CollectionOptions, fieldsOf, isName, RowFormat } from './row-format.js';

/** The longest name, in characters. It is part of the key of every field. */
const NAME_LENGTH_MAX = 128;

/** How many sets of options are remembered for one name. Hot reload makes a new one each time. */
const FORMATS_MAX = 4;

export class Collections {
  readonly #store: CollectionStore;
  /** For each name, the collections with different options, the latest first. */
  readonly #byName = new Map<string, { readonly format: RowFormat; readonly collection: unknown }[]>();
  readonly #raw = new Map<string, Collection>();
  /** The requests that build the declared indexes. */
  readonly #indexes = new Map<string, RowQueryRequest>();

  constructor(store: CollectionStore) {
    this.#store = store;
  }

  /** Returns the collection with this name and these options. Without any, the latest count. */
  get<T extends object>(name: string, options: CollectionOptions<T> | undefined): Collection<T> {
    if (!isName(name) || name.length > NAME_LENGTH_MAX) {
      throw invalidOptions(
        'collection',
        `the name is a text of 1 to ${NAME_LENGTH_MAX} whole characters, without U+0000`,
      );
    }
    const known = this.#byName.get(name) ?? [];
    if (known[0] && options === undefined) return known[0].collection as Collection<T>;
    const format = new RowFormat(name, options as CollectionOptions<never>, (error) =>
      this.#store.views.reportError(error),
    );
    const existing = known.find((other) => other.format.equals(format));
    if (existing) return existing.collection as Collection<T>;
    for (const request of format.indexes.map((fields) => indexRequest(name, format, fields))) {
      this.#indexes.set(JSON.stringify(request), request);
      this.#build(request);
    }
    const collection = new Collection<T>(name, format, this.#store);
    this.#byName.set(name, [{ format, collection }, ...known].slice(0, FORMATS_MAX));
    return collection;
  }

  /** The names of the collections that the application has asked for. */
  get names(): string[] {
    return [...this.#byName.keys()];
  }

  /** Returns a collection without options, which later calls of `get` do not return. */
  raw(name: string): Collection {
    const collection =
      this.#raw.get(name) ?? new Collection(name, new RowFormat(name, {}, this.#store.reportError), this.#store);
    this.#raw.set(name, collection);
    return collection;
  }

  /** Returns why the application's collection leaves out a row of `raw`, if it does. */
  problemOf(name: string, row: Row<object>): string | undefined {
    const { id, updatedAt, updatedBy } = row;
    return this.#byName.get(name)?.[0]?.format.problemOf(newCell(id, fieldsOf(row as never), updatedAt, updatedBy));
  }

  /** Has a new leader build the declared indexes. */
  onReopened(): void {
    for (const request of this.#indexes.values()) this.#build(request);
  }

  #build(request: RowQueryRequest): void {
    const { scheduler, views } = this.#store;
    scheduler.callNow({ call: 'query', ...request }).catch((error) => views.reportError(error));
  }
}
