/** The collections of a store, by their names. */
import { invalidOptions } from '../basics/check.js';
import { CollectionDefinition, checkCollectionName } from '../definitions/collection-definition.js';
import { RowFormat } from '../definitions/row-format.js';
import { type UpgradesStore, UsedUpgrades } from '../definitions/used-upgrades.js';
import type { DocumentFormat } from '../documents/document-format.js';
import type { RowQueryRequest } from '../gossipstore.js';
import { indexRequest } from '../queries/query.js';
import { sourceCells } from '../rows/copies.js';
import type { Row } from '../rows/row.js';
import { UNCHECKED } from '../rows/validation.js';
import { Collection, type CollectionStore } from './collection.js';
import type { SchemaDefinition } from './schema.js';

export class Collections {
  readonly usedUpgrades: UsedUpgrades;
  readonly #store: CollectionStore;
  /** `undefined` if collections are untyped. */
  readonly #declared: SchemaDefinition['collections'];
  readonly #untyped = new CollectionDefinition(UNCHECKED);
  readonly #byName = new Map<string, Collection>();
  readonly #raw = new Map<string, Collection>();
  /** The requests that build the declared indexes. */
  readonly #indexes: RowQueryRequest[] = [];

  constructor(store: CollectionStore & UpgradesStore, { collections }: SchemaDefinition) {
    this.#store = store;
    this.#declared = collections;
    this.usedUpgrades = new UsedUpgrades(store, collections);
  }

  get(name: string): Collection {
    const collection = this.#byName.get(name) ?? this.#create(name);
    this.#byName.set(name, collection);
    return collection;
  }

  /** The names of the collections that the application has declared or asked for. */
  get names(): string[] {
    return [...(this.#declared ?? this.#byName).keys()];
  }

  /** Returns a collection without its definition. */
  raw(name: string): Collection {
    const collection = this.#raw.get(name) ?? new Collection(name, this.#format(name, this.#untyped), this.#store);
    this.#raw.set(name, collection);
    return collection;
  }

  /** Returns why the application's collection leaves out a row of `raw`, if it does. */
  problemOf(name: string, row: Row<object>): string | undefined {
    const definition = this.#declared?.get(name);
    const cell = sourceCells.get(row.conflicts);
    return definition && cell && this.#format(name, definition).problemOf({ ...cell, row: undefined });
  }

  /** Returns the application's name of a stored field, or `undefined` if rows do not show it. */
  nameOf(collection: string, field: string): string | undefined {
    return (this.#declared?.get(collection) ?? this.#untyped).nameOf(field);
  }

  /** Returns the declared format of the documents in a stored field. */
  documentFormat(collection: string, field: string): DocumentFormat | undefined {
    const definition = this.#declared?.get(collection);
    return definition?.docs.get(definition.nameOf(field) ?? '');
  }

  /** Returns the stored names of all declared documents, by collection and format. */
  documents(): { collection: string; format: DocumentFormat; fields: string[] }[] {
    return [...(this.#declared ?? [])].flatMap(([collection, definition]) =>
      Array.from(new Set(definition.docs.values()), (format) => {
        const names = [...definition.docs.keys()].filter((name) => definition.docs.get(name) === format);
        return { collection, format, fields: names.map((name) => definition.storedName('docs', name)) };
      }),
    );
  }

  /** Has a new leader build the declared indexes. */
  onReopened(): void {
    for (const request of this.#indexes) this.#build(request);
  }

  #create(name: string): Collection {
    checkCollectionName('collection', name);
    const definition = this.#declared ? this.#declared.get(name) : this.#untyped;
    if (!definition)
      throw invalidOptions('collection', `the schema has no \`${name}\`; its collections are ${this.names.join(', ')}`);
    for (const request of definition.indexes.map((keys) => indexRequest(name, definition, keys))) {
      this.#indexes.push(request);
      this.#build(request);
    }
    void this.usedUpgrades.follow();
    return new Collection(name, this.#format(name, definition, this.usedUpgrades), this.#store);
  }

  #format(name: string, definition: CollectionDefinition, usedUpgrades?: UsedUpgrades): RowFormat {
    const { documents, views } = this.#store;
    return new RowFormat(name, definition, {
      documents,
      usedUpgrades,
      reportError: (error) => views.reportError(error),
    });
  }

  #build(request: RowQueryRequest): void {
    const { scheduler, views } = this.#store;
    scheduler.callNow({ call: 'query', ...request }).catch((error) => views.reportError(error));
  }
}
