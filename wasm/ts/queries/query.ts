/** Queries of rows: checks them, and splits them into a request and the work of the tab. */
import { classOf } from '../basics/built-in.js';
import { checkFlag, checkFunction, checkLimit, invalidOptions } from '../basics/check.js';
import type { StoredDoc } from '../data/values/stored-doc.js';
import type { CollectionDefinition } from '../definitions/collection-definition.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { RowQueryRequest } from '../gossipstore.js';
import type { RowRequest } from '../hosts/requests/host.js';
import { idKey } from '../hosts/requests/row-request.js';
import type { Row, RowInfo } from '../rows/row.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';
import { Collation, type OrderKey } from './collation.js';
import { type Column, columnOf, encodeColumn } from './column.js';
import { type ConditionOn, EVERYTHING, intersect, type KeyRange } from './condition.js';
import { compareBytes, END, inverted, sortKey } from './sort-key.js';
import { Where } from './where.js';

/** The properties of a row that a query can name. */
export type Queryable<T> = { [K in keyof T as T[K] extends StoredDoc ? never : K]: T[K] } & Omit<
  RowInfo<T>,
  'conflicts'
>;

/** The name of a property, after `-` for the descending order. */
export type Order<T> = (keyof Queryable<T> & string) | `-${keyof Queryable<T> & string}`;

/** A condition for each of some fields. A row must meet all. */
export type Conditions<T> = {
  [K in keyof Queryable<T>]?: ConditionOn<K extends 'updatedAt' ? number | Date : Queryable<T>[K]>;
};

/** Which rows to return, and in which order. */
export interface Query<T> {
  /**
   * A condition for each field: a value; a range by `gt`, `gte`, `lt` and `lte`; `in` for any of
   * some values; `not` with a value or a condition; `startsWith` for a text; or `has` with a value
   * or a condition for a member of a set or array. `null` also matches a missing field. A range
   * leaves out missing fields and values of other types. A value may have up to 1 KiB. A list of
   * such objects selects the rows that meet any of them.
   *
   * Throws `InvalidOptions` for `undefined`, `{}`, an invalid date, and a bound such as NaN.
   */
  where?: Conditions<T> | readonly Conditions<T>[] | undefined;
  /**
   * The properties by which rows are sorted, such as `['done', '-due']`: missing values and `null`
   * first, then booleans, numbers, bigints, dates, texts by code point, and all others by their
   * encodings. Ties are sorted by `id`, in the direction of the first key. Default: `id`, which for
   * generated ids is the order of the inserts.
   */
  orderBy?: Order<T> | readonly Order<T>[] | undefined;
  /** A language tag, to sort texts by `Intl.Collator`. It does not affect `where`. */
  locale?: string | undefined;
  /**
   * Only rows that contain each of these words, in any of the fields that the collection declares
   * as `search`. A word may be a part of another one. Case and accents do not matter. An empty text
   * selects all rows.
   */
  search?: string | undefined;
  /** Only rows with a change that this device lacked at a `store.mark()`, whatever its time. */
  changedSince?: string | undefined;
  /** Whether `changedSince` leaves out the changes of `store.me`. */
  exceptMine?: boolean | undefined;
  /** How many rows to skip, as for a scroll bar. For the next page, prefer `after`. */
  offset?: number | undefined;
  /** The highest number of rows. */
  limit?: number | undefined;
  /** Only the rows that come after this one: the last row of the previous page. */
  after?: Row<T> | undefined;
  /** Only rows that pass this test. It runs in the tab, for each row that `where` selects. */
  filter?: ((row: Row<T>) => unknown) | undefined;
}

/** The options that the engine selects rows by. */
export const CONDITIONS = ['where', 'search', 'changedSince', 'exceptMine'] as const;

/** The longest `search`, in characters. Each word is one pass over the texts. */
const SEARCH_LENGTH_MAX = 1_000;

export const QUERY_OPTIONS = [...CONDITIONS, 'orderBy', 'locale', 'offset', 'limit', 'after', 'filter'] as const;

const JSON_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

const BY_ID: OrderKey = { name: 'id', isDescending: false };

/** A column of the engine's order, and whether its sort key is inverted. */
type Sorted = readonly [column: Column, isDescending: boolean];

/** A checked query. The *position* of a row is the sort keys of its order, and then its id. */
export class QueryPlan {
  readonly collection: string;
  readonly #format: RowFormat;
  readonly where: Where;
  /** The conditions that only the engine can test, if there are any. */
  readonly local: Pick<RowRequest, 'search' | 'since'> | undefined;
  /** The columns of `orderBy`, without the id that ends it. */
  readonly order: readonly Column[];
  /** The engine's order, and its name. */
  readonly #sorted: readonly Sorted[];
  readonly #index: string;
  /** Whether the engine reads backwards. Its ids always ascend. */
  readonly #isReverse: boolean;
  /** The positions of the engine that `after` selects. */
  readonly #bounds: KeyRange = EVERYTHING;
  /** Set if the tab sorts. Positions are then those of the collation, as is `after`. */
  readonly collation: Collation | undefined;
  readonly after: string | undefined;
  /** Whether it has no condition, so that only its limit leaves rows out. */
  readonly selectsAll: boolean;
  readonly offset: number;
  readonly limit: number;
  readonly filter: ((row: never) => unknown) | undefined;
  /** The same for queries with the same rows, apart from their filters. */
  readonly key: string;

  /** @param sortsInTab whether to sort in the tab even if the engine could */
  constructor(method: string, collection: string, format: RowFormat, query: Query<Fields>, sortsInTab = false) {
    const { orderBy = 'id', locale, offset = 0, after } = query;
    const { definition } = format;
    this.collection = collection;
    this.#format = format;
    this.limit = checkLimit(method, query.limit);
    if (!(Number.isSafeInteger(offset) && offset >= 0))
      throw invalidOptions(method, '`offset` must be a whole number, 0 or more');
    this.offset = offset;
    this.filter = checkFilter(method, query.filter);
    this.where = new Where(method, format, query.where);
    const local = { search: toSearch(method, definition, query.search), since: toSince(method, query) };
    this.local = local.search || local.since ? local : undefined;
    this.selectsAll = !this.where.filter && !this.local && !this.filter && after === undefined && offset === 0;
    const keys = parseOrder(method, orderBy);
    this.order = keys.slice(0, -1).map(({ name }) => columnOf(method, definition, name));
    // Only the tab knows the rules of a language, and can convert the old values of an upgrade.
    const needsTab = sortsInTab || locale !== undefined || this.order.some(({ isUpgraded }) => isUpgraded);
    const collation = needsTab ? new Collation(method, locale, keys) : undefined;
    this.collation = this.order.length > 0 ? collation : undefined;
    this.#isReverse = !this.collation && keys.at(-1)?.isDescending === true;
    this.#sorted = this.collation ? [] : sortColumns(method, definition, keys);
    this.#index = JSON.stringify(this.#sorted.map(([{ field }, isDescending]) => [field, isDescending]));

    if (after !== undefined) {
      const cell = checkAfter(method, format, after, keys);
      // The row may show a value that the validator has filled in, and queries do not see.
      const read = (column: Column) => (cell ? column.valueIn(cell, format) : own(after, column.name));
      this.after = this.collation?.positionOf(this.order.map(read), after.id);
      if (!this.collation) this.#bounds = this.#boundsAfter(keysIn(this.#sorted, read) + idKey(after.id));
    }
    this.key = JSON.stringify([
      this.where.filter,
      this.local,
      this.#bounds,
      keys,
      locale,
      this.after,
      offset,
      this.limit,
    ]);
  }

  /**
   * Whether the tab may leave out rows that the engine selects, so that the engine cannot count.
   */
  get isFiltered(): boolean {
    return this.filter !== undefined || this.after !== undefined;
  }

  /** Returns a negative number if position `a` is shown before `b`. */
  get compare(): (a: string, b: string) => number {
    return this.collation?.compare ?? (this.#isReverse ? (a, b) => compareBytes(b, a) : compareBytes);
  }

  /** Returns the position of a row, or `undefined` unless `where` and `after` select it. */
  positionOf(cell: RowCell): string | undefined {
    if (!this.where.matches(cell)) return undefined;
    const read = (column: Column) => column.valueIn(cell, this.#format);
    if (this.collation) {
      const position = this.collation.positionOf(this.order.map(read), cell.id);
      return this.after === undefined || this.collation.compare(position, this.after) > 0 ? position : undefined;
    }
    if (cell.index !== this.#index) {
      cell.position = keysIn(this.#sorted, read) + idKey(cell.id);
      cell.index = this.#index;
    }
    const [position, [from, until]] = [cell.position as string, this.#bounds];
    return from <= position && position < until ? position : undefined;
  }

  /** Returns the request for the page after a position of the engine. */
  request(select: RowQueryRequest['select'], limit: number, after?: string): RowRequest {
    const [from, until] = after === undefined ? this.#bounds : this.#boundsAfter(after);
    const columns = this.#sorted.map((sorted) => encodeColumn(...sorted));
    const { collection, where } = this;
    return {
      collection,
      filter: where.filter,
      columns,
      from,
      until,
      reverse: this.#isReverse,
      limit,
      select,
      ...this.local,
    };
  }

  #boundsAfter(position: string): KeyRange {
    return intersect(this.#bounds, this.#isReverse ? ['', position] : [`${position}\0`, END]);
  }
}

/** Returns the request that builds an index of these sort keys, and keeps it. */
export function indexRequest(
  collection: string,
  definition: CollectionDefinition,
  keys: readonly string[],
): RowQueryRequest {
  const columns = sortColumns('collection', definition, parseOrder('collection', keys)).map((one) =>
    encodeColumn(...one),
  );
  return { collection, columns, from: '', until: '', reverse: false, limit: 0, select: 'count', isDeclared: true };
}

/** Returns the keys of an order. The last is `id`. */
function parseOrder(method: string, orderBy: unknown): OrderKey[] {
  const keys = [orderBy].flat().map((key) => {
    if (typeof key !== 'string')
      throw invalidOptions(method, "`orderBy` is the name of a field, or a list such as ['done', '-due']");
    return { name: key.replace(/^-/, ''), isDescending: key.startsWith('-') };
  });
  keys.push({ ...BY_ID, ...keys[0], name: 'id' });
  return keys.slice(0, keys.findIndex(({ name }) => name === 'id') + 1);
}

/** Returns the columns for an order. It shares them with its exact reverse. */
function sortColumns(method: string, definition: CollectionDefinition, order: readonly OrderKey[]): Sorted[] {
  return order.slice(0, -1).map(({ name, isDescending }) => {
    if (definition.upgrades.has(name))
      throw invalidOptions(
        method,
        `no index can hold \`${name}\`, which has an \`upgrade\`; leave it out of \`indexes\``,
      );
    return [columnOf(method, definition, name), isDescending !== order.at(-1)?.isDescending];
  });
}

function keysIn(columns: readonly Sorted[], read: (column: Column) => unknown): string {
  const keys = columns.map(([column, isDescending]) =>
    isDescending ? inverted(sortKey(read(column))) : sortKey(read(column)),
  );
  return keys.join('');
}

function toSearch(method: string, definition: CollectionDefinition, words: unknown): RowRequest['search'] {
  if (words === undefined) return undefined;
  const { strings, documents } = definition.search;
  if (strings.length + documents.size === 0)
    throw invalidOptions(
      method,
      "`search` has no fields; declare them in `defineCollection`, as in `search: ['title']`",
    );
  if (typeof words !== 'string' || words.length > SEARCH_LENGTH_MAX)
    throw invalidOptions(method, `\`search\` is a text of up to ${SEARCH_LENGTH_MAX} characters`);
  const columns = strings.map((name) => encodeColumn(columnOf(method, definition, name)));
  return words.trim() === '' ? undefined : [words.trim(), columns, [...documents.keys()]];
}

function toSince(method: string, { changedSince: mark, exceptMine }: Query<Fields>): RowRequest['since'] {
  const isExcepting = checkFlag(method, 'exceptMine', exceptMine);
  if (typeof mark === 'string') return { mark, exceptMine: isExcepting };
  if (mark === undefined && !isExcepting) return undefined;
  throw invalidOptions(method, '`changedSince` takes the result of `await store.mark()`');
}

function checkFilter<F>(method: string, filter: F): F {
  if (filter !== undefined) checkFunction(method, 'filter', filter);
  if (classOf(filter) === 'AsyncFunction')
    throw invalidOptions(method, '`filter` is `async`, so every row would pass it');
  return filter;
}

/** Returns the cell of `after`. Refuses a copy of a row whose position is in doubt. */
function checkAfter(method: string, format: RowFormat, row: Fields, order: readonly OrderKey[]): RowCell | undefined {
  if (typeof row?.id !== 'string')
    throw invalidOptions(method, '`after` has no id; pass the last row of the previous page');
  const cell = format.cellOf(row);
  const remedy = 'pass the row that `find` or `get(id)` returns';
  for (const { name } of cell ? [] : order.slice(0, -1)) {
    const value = row[name];
    // A copy of a whole row may lack the field because the row does.
    if (!(name in row || 'conflicts' in row)) throw invalidOptions(method, `\`after\` has no \`${name}\`; ${remedy}`);
    if (typeof value === 'string' && JSON_DATE.test(value))
      throw invalidOptions(method, `\`after.${name}\` may be a date that JSON has turned into text; ${remedy}`);
  }
  return cell;
}
