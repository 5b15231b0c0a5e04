/** Queries of rows: splits them into a range of an index, and the work that is left to the tab. */
import { classOf } from '../basics/built-in.js';
import { checkFunction, checkLimit, checkObject, invalidOptions } from '../basics/check.js';
import type { StoredDoc } from '../data/values/stored-doc.js';
import type { CollectionDefinition } from '../definitions/collection-definition.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { RowQueryRequest } from '../gossipstore.js';
import { idKey } from '../hosts/requests/row-request.js';
import type { Row, RowInfo } from '../rows/row.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';
import { Collation, type OrderKey } from './collation.js';
import {
  type Condition,
  type ConditionOn,
  contains,
  EVERYTHING,
  intersect,
  isList,
  type KeyRange,
  matches,
  namesScalar,
  parseCondition,
} from './condition.js';
import { compareBytes, END, inverted, sortKey } from './sort-key.js';

/** The properties of a row that a query can name. */
type Queryable<T> = { [K in keyof T as T[K] extends StoredDoc ? never : K]: T[K] } & Omit<RowInfo<T>, 'conflicts'>;

/** The name of a property, after `-` for the descending order. */
export type Order<T> = (keyof Queryable<T> & string) | `-${keyof Queryable<T> & string}`;

/** Which rows to return, and in which order. */
export interface Query<T> {
  /**
   * A condition for each field: a value; a range by `gt`, `gte`, `lt` and `lte`; `in` for any of
   * some values; `not` with a value or a condition; `startsWith` for a text; or `has` with a value
   * or a condition for a member of a set or array. `null` also matches a missing field. A range
   * leaves out missing fields and values of other types. A value may have up to 1 KiB.
   *
   * Throws `InvalidOptions` for `undefined`, `{}`, an invalid date, and a bound such as NaN.
   *
   * An index answers equal values, `in` up to 1,000 combinations of values, and a range or prefix
   * of the first key of `orderBy`. The tab checks all other conditions row by row.
   */
  where?:
    | { [K in keyof Queryable<T>]?: ConditionOn<K extends 'updatedAt' ? number | Date : Queryable<T>[K]> }
    | undefined;
  /**
   * The properties by which rows are sorted, such as `['done', '-due']`: missing values and `null`
   * first, then booleans, numbers, bigints, dates, texts by code point, and all others by their
   * encodings. Ties are sorted by `id`, in the direction of the first key. Default: `id`, which for
   * generated ids is the order of the inserts.
   */
  orderBy?: Order<T> | readonly Order<T>[] | undefined;
  /**
   * A language tag, to sort texts by `Intl.Collator`. The tab then reads all selected rows,
   * regardless of the `limit`. It does not affect `where`.
   */
  locale?: string | undefined;
  /** The highest number of rows. */
  limit?: number | undefined;
  /** Only the rows that come after this one: the last row of the previous page. */
  after?: Row<T> | undefined;
  /** Only rows that pass this test. It runs in the tab, for each row that `where` selects. */
  filter?: ((row: Row<T>) => unknown) | undefined;
}

export const QUERY_OPTIONS = ['where', 'orderBy', 'locale', 'limit', 'after', 'filter'] as const;

const JSON_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

/** The name of a nested property in other libraries, such as `address.city`. */
const PATH = /^[a-z_]\w*(\.\w+)+$/i;

const BY_ID: OrderKey = { name: 'id', isDescending: false };

/** The most ranges that an index merges for `in`. A page compares the next row of each. */
const RANGES_MAX = 1_000;

/** A field of an index. */
interface Column extends OrderKey {
  readonly field: string;
  readonly fallback?: Uint8Array | undefined;
  valueIn(cell: RowCell): unknown;
}

/**
 * A checked query. Its index has the columns whose values `where` lists, and then those of the
 * order. The sort keys of the former are the *prefix* of a row. Those of the latter and its id are
 * its *position*.
 */
export class QueryPlan {
  readonly #collection: string;
  readonly #format: RowFormat;
  readonly #listed: readonly Column[];
  readonly #sorted: readonly Column[];
  /** Names the index. */
  readonly #index: string;
  readonly #prefixes: ReadonlySet<string>;
  /** The positions that `where` selects, and those that `after` does. */
  readonly #ranges: readonly KeyRange[];
  readonly #bounds: KeyRange = EVERYTHING;
  /** Whether the index is read backwards. Its ids always ascend. */
  readonly #isReverse: boolean;
  /** The conditions that the index does not answer. */
  readonly #residual = new Map<string, Condition>();
  /** Set if the tab sorts. Positions are then those of the collation, as is `#after`. */
  readonly collation: Collation | undefined;
  /** Whether rows are read in the order of a field, so that a change can move them. */
  readonly usesIndexOrder: boolean;
  readonly #after: string | undefined;
  /** Whether it has no condition, so that only its limit leaves rows out. */
  readonly selectsAll: boolean;
  readonly limit: number;
  readonly filter: ((row: never) => unknown) | undefined;
  /** The same for queries with the same rows, apart from their filters. */
  readonly key: string;

  /** @param sortsInTab whether to sort in the tab even if an index has the order */
  constructor(method: string, collection: string, format: RowFormat, query: Query<Fields>, sortsInTab = false) {
    const { where = {}, orderBy = 'id', locale, after } = query;
    const { definition } = format;
    this.#collection = collection;
    this.#format = format;
    this.limit = checkLimit(method, query.limit);
    this.filter = checkFilter(method, query.filter);
    if (typeof where === 'function') throw invalidOptions(method, '`where` takes values; pass a function as `filter`');
    for (const [name, given] of checkObject(method, 'where', where).sort(([a], [b]) => compareBytes(a, b))) {
      const condition = parseCondition(method, name, given);
      if (isList(definition.defaults.get(name)?.value) && namesScalar(condition))
        throw invalidOptions(method, `\`${name}\` is a set or an array; select its members by { has: … }`);
      this.#residual.set(name, condition);
    }
    this.selectsAll = this.#residual.size === 0 && !this.filter && after === undefined;
    const order = parseOrder(method, orderBy);
    for (const name of [...this.#residual.keys(), ...order.map(({ name }) => name)])
      columnOf(method, definition, { ...BY_ID, name });
    // No index holds a field with an upgrade, because only the tab can convert its old values.
    const isIndexed = locale === undefined && !order.some(({ name }) => definition.upgrades.has(name));
    // Rows with listed ids are read directly, and sorted in the tab.
    const hasListedIds = this.#residual.get('id')?.isValues === true;
    const isSortedInTab = !isIndexed || sortsInTab || (hasListedIds && order.length > 1);
    this.collation = isSortedInTab ? new Collation(method, locale, order) : undefined;
    this.usesIndexOrder = !this.collation && order.length > 1;

    const indexed = this.collation ? [BY_ID] : order;
    this.#isReverse = indexed.at(-1)?.isDescending === true;
    const sorted = sortColumns(method, definition, indexed);
    const first = sorted[0] ?? BY_ID;
    this.#ranges = (!first.isDescending && this.#takeRanges(first.name)) || [EVERYTHING];
    const listed: Column[] = [];
    let prefixes = [''];
    for (const [name, { isValues, ranges }] of this.#residual) {
      const isFew = ranges.length <= 1 || ranges.length * prefixes.length * (this.#ranges.length || 1) <= RANGES_MAX;
      if (!isValues || !isFew || hasListedIds || name === first.name || definition.upgrades.has(name)) continue;
      this.#takeRanges(name);
      listed.push(columnOf(method, definition, { ...BY_ID, name }));
      prefixes = prefixes.flatMap((prefix) => ranges.map(([key]) => prefix + key));
    }
    this.#listed = listed;
    this.#sorted = sorted;
    this.#prefixes = new Set(prefixes);
    this.#index = JSON.stringify(
      [listed, sorted].map((columns) => columns.map(({ field, isDescending }) => [field, isDescending])),
    );

    if (after !== undefined) {
      const cell = checkAfter(method, format, after, order);
      this.#after = this.collation?.positionOf(after);
      // The row may show a value that the validator has filled in, and the index has none.
      const position =
        keysIn(sorted, (column) => (cell ? column.valueIn(cell) : own(after, column.name))) + idKey(after.id);
      if (!this.collation) this.#bounds = this.#boundsAfter(position);
    }
    const selected = [this.#index, prefixes, this.#ranges, this.#bounds, [...this.#residual]];
    this.key = JSON.stringify([selected, order, locale, this.#after, this.limit]);
  }

  /** Whether the tab may leave out rows of the index, so that the engine cannot count them. */
  get isFiltered(): boolean {
    return this.filter !== undefined || this.#residual.size > 0 || this.#after !== undefined;
  }

  /** Returns a negative number if position `a` is shown before `b`. */
  get compare(): (a: string, b: string) => number {
    return this.collation?.compare ?? (this.#isReverse ? (a, b) => compareBytes(b, a) : compareBytes);
  }

  /** Returns whether a row in the range of the index is selected. Throws if the filter does. */
  selects(row: Fields): boolean {
    for (const [name, condition] of this.#residual) if (!matches(name, condition, own(row, name))) return false;
    if (this.#after !== undefined && this.collation && this.compare(this.collation.positionOf(row), this.#after) <= 0)
      return false;
    return !this.filter || Boolean(this.filter(row as never));
  }

  /** Returns the position of a row, or `undefined` if it is not in the range. */
  positionOf(cell: RowCell): string | undefined {
    if (cell.index !== this.#index) {
      const read = (column: Column) => column.valueIn(cell);
      cell.prefix = keysIn(this.#listed, read);
      cell.position = keysIn(this.#sorted, read) + idKey(cell.id);
      cell.index = this.#index;
    }
    const isIn = (ranges: readonly KeyRange[]) => contains(ranges, cell.position as string);
    if (!this.#prefixes.has(cell.prefix as string) || !isIn(this.#ranges) || !isIn([this.#bounds])) return undefined;
    if (!this.collation) return cell.position;
    const row = this.#format.rowOf(cell);
    return row && this.collation.positionOf(row as Fields);
  }

  /** Returns the request for the page after a position of the index. */
  request(select: RowQueryRequest['select'], limit: number, after?: string): RowQueryRequest {
    const [from, until] = after === undefined ? this.#bounds : this.#boundsAfter(after);
    return {
      collection: this.#collection,
      columns: encodeColumns([...this.#listed, ...this.#sorted]),
      prefixes: [...this.#prefixes],
      ranges: this.#ranges,
      from,
      until,
      reverse: this.#isReverse,
      limit,
      select,
    };
  }

  #boundsAfter(position: string): KeyRange {
    return intersect(this.#bounds, this.#isReverse ? ['', position] : [`${position}\0`, END]);
  }

  /** Takes the ranges of a field out of the residual conditions. Its other tests stay there. */
  #takeRanges(name: string): readonly KeyRange[] | undefined {
    const condition = this.#residual.get(name);
    if (condition?.has === undefined && !condition?.not) this.#residual.delete(name);
    return condition?.ranges;
  }
}

/** Returns the request that builds an index of these sort keys, and keeps it. */
export function indexRequest(
  collection: string,
  definition: CollectionDefinition,
  keys: readonly string[],
): RowQueryRequest {
  const columns = encodeColumns(sortColumns('collection', definition, parseOrder('collection', keys)));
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
function sortColumns(method: string, definition: CollectionDefinition, order: readonly OrderKey[]): Column[] {
  return order.slice(0, -1).map(({ name, isDescending }) => {
    if (definition.upgrades.has(name))
      throw invalidOptions(
        method,
        `no index can hold \`${name}\`, which has an \`upgrade\`; leave it out of \`indexes\``,
      );
    return columnOf(method, definition, { name, isDescending: isDescending !== order.at(-1)?.isDescending });
  });
}

/** Throws if a query cannot name this field. */
function columnOf(method: string, definition: CollectionDefinition, key: OrderKey): Column {
  const { name } = key;
  if (name === 'id') return { ...key, field: name, valueIn: ({ id }) => id };
  if (name === 'updatedAt') return { ...key, field: name, valueIn: ({ at }) => at };
  if (name === 'updatedBy') return { ...key, field: name, valueIn: ({ by }) => by };
  if (definition.docs.has(name))
    throw invalidOptions(method, `queries do not see the document \`${name}\`; search its \`text()\``);
  if (PATH.test(name))
    throw invalidOptions(
      method,
      `queries do not follow the path \`${name}\`; use \`filter\`, or rename a field of this name by \`storedAs\``,
    );
  const field = definition.storedName(method, name);
  const fallback = definition.defaults.get(name);
  const valueIn = ({ values }: RowCell) => (Object.hasOwn(values, field) ? own(values, field) : fallback?.value);
  return { ...key, field, fallback: fallback?.bytes, valueIn };
}

function encodeColumns(columns: readonly Column[]): RowQueryRequest['columns'] {
  return columns.map(({ field, fallback, isDescending }) => [field, fallback, isDescending]);
}

function keysIn(columns: readonly Column[], read: (column: Column) => unknown): string {
  const keys = columns.map((column) => (column.isDescending ? inverted(sortKey(read(column))) : sortKey(read(column))));
  return keys.join('');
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
