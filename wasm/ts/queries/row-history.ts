/** The history of a collection: the rows of a hidden one, which the engine writes. */
import { checkOptions, invalidOptions } from '../basics/check.js';
import { CollectionDefinition, isName } from '../definitions/collection-definition.js';
import { RowFormat } from '../definitions/row-format.js';
import type { Row } from '../rows/row.js';
import { UNCHECKED } from '../rows/validation.js';
import type { ReadStore } from './row-reads.js';
import { RowViews } from './row-views.js';

/** A change of the value that a field shows. */
export type HistoryEntry<T> = {
  [K in keyof T & string]: {
    /** Tells the entries apart, as the `key` in React. */
    readonly key: string;
    /** The id of the row. */
    readonly id: string;
    readonly field: K;
    /**
     * The values before and after. `undefined` stands for a missing field. No validator has checked
     * them, and the bytes of a replaced file are not kept.
     */
    readonly from: Row<T>[K & keyof Row<T>] | undefined;
    readonly to: Row<T>[K & keyof Row<T>] | undefined;
    /** Set if the writer's device had lost the value before. */
    readonly isFromLost?: true;
    /** The member, and the time in milliseconds since 1970. */
    readonly by: string;
    readonly at: number;
  };
}[keyof T & string];

/** Which entries a history has. */
export interface HistoryQuery {
  /** The id of a row. Default: all rows. */
  id?: string | undefined;
  limit?: number | undefined;
}

type Stored = Row<{ row: unknown; field: unknown; from?: unknown; to?: unknown; lost?: true }>;

export class RowHistory {
  readonly #definition: CollectionDefinition;
  readonly #views: RowViews;
  readonly #entries = new WeakMap<object, object>();

  constructor(collection: string, definition: CollectionDefinition, store: ReadStore) {
    const name = `${collection}\x01history`;
    const reportError = (error: unknown) => store.views.reportError(error);
    const format = new RowFormat(name, new CollectionDefinition(UNCHECKED), {
      documents: store.documents,
      reportError,
    });
    this.#definition = definition;
    this.#views = new RowViews(name, format, store, () => {});
  }

  view(options: HistoryQuery | undefined) {
    const { id, limit } = checkOptions('history', options, ['id', 'limit']);
    if (!this.#definition.history)
      throw invalidOptions('history', "the collection records none; declare its fields, as in `history: ['status']`");
    if (id !== undefined && !isName(id)) throw invalidOptions('history', '`id` is the id of a row');
    const query =
      id === undefined
        ? { orderBy: '-updatedAt' }
        : { where: { id: { startsWith: `${id}\x01` }, row: id }, orderBy: '-id' };
    return this.#views.view({ ...query, limit } as never, this.#entryOf);
  }

  readonly #entryOf = (stored: object): object | undefined => {
    const { id: key, row: id, field: storedField, from, to, lost, updatedBy: by, updatedAt: at } = stored as Stored;
    if (typeof id !== 'string' || typeof storedField !== 'string') return undefined;
    const field = this.#definition.nameOf(storedField) ?? storedField;
    const fallback = this.#definition.defaults.get(field)?.value;
    const orDefault = (value: unknown) => (value === undefined ? fallback : value);
    const values = { from: lost ? undefined : orDefault(from), to: orDefault(to), ...(lost && { isFromLost: true }) };
    const entry = this.#entries.get(stored) ?? Object.freeze({ key, id, field, ...values, by, at });
    this.#entries.set(stored, entry);
    return entry;
  };
}
