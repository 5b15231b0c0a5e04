/** Queries of rows: checks them, and turns them into a range of an index. */
import { classOf, isPlainObject } from '../built-in.js';
import { checkFlag, checkFunction, checkLimit, checkObject, invalidOptions } from '../check.js';
import { encodeValue } from '../codec/codec.js';
import { idKey } from '../engine/row-request.js';
import type { RowQueryRequest } from '../gossipstore.js';
import type { Row } from './row.js';
import { own, type RowCell } from './row-cell.js';
import type { RowFormat } from './row-format.js';
import { END, SIGNIFICANT_BYTES_MAX, sortKey } from './sort-key.js';

/**
 * A range of values, in the order of `orderBy`. Missing values come first: `gt: null` skips them.
 */
export interface ValueRange<V> {
  gt?: V | null;
  gte?: V | null;
  lt?: V | null;
  lte?: V | null;
}

/** The properties of a row that a query can name. */
type Queryable<T> = Omit<Row<T>, 'conflicts'>;

/** Which rows to return, and in which order. */
export interface RowQuery<T> {
  /**
   * Only rows whose fields have these values. `null` and `undefined` match each other and missing
   * fields. The field of `orderBy` can have a range instead. A value may have up to 1 KiB. Sets and
   * maps are equal only in the same order.
   */
  where?: { [K in keyof Queryable<T>]?: Queryable<T>[K] | ValueRange<Queryable<T>[K]> | null | undefined } | undefined;
  /**
   * The property by which the rows are sorted: missing values and `null` first, then booleans,
   * numbers, bigints, dates, texts by code point, and all others by their encodings. Rows with
   * equal values are sorted by `id`, which is the default. Generated ids sort by the time of the
   * insert.
   */
  orderBy?: (keyof Queryable<T> & string) | undefined;
  /** Whether to sort in descending order. */
  reverse?: boolean | undefined;
  /** The highest number of rows. */
  limit?: number | undefined;
  /** Only the rows that come after this one: the last row of the previous page. */
  after?: Row<T> | undefined;
  /** Only rows that pass this test. It runs in the tab, for each row that `where` selects. */
  filter?: ((row: Row<T>) => unknown) | undefined;
}

export const QUERY_OPTIONS = ['where', 'orderBy', 'reverse', 'limit', 'after', 'filter'] as const;

const BOUNDS = ['gt', 'gte', 'lt', 'lte'];

/** The operators of other libraries. As an object to compare with, they would match nothing. */
const FOREIGN_OPERATORS = [
  'eq',
  'equals',
  'ne',
  'neq',
  'not',
  'in',
  'nin',
  'notIn',
  'like',
  'contains',
  'startsWith',
  'between',
];

const JSON_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

/** A field of an index. */
interface Column {
  readonly field: string;
  readonly fallback: Uint8Array | undefined;
  valueIn(cell: RowCell): unknown;
}

/** A checked query. The position of a row is the sort key of each column, and then its id. */
export class Query {
  readonly #collection: string;
  readonly #columns: readonly Column[];
  /** Names the index. */
  readonly #index: string;
  /** The first position of the range, and the first one after it. */
  readonly #from: string;
  readonly #until: string;
  readonly reverse: boolean;
  readonly limit: number;
  readonly filter: ((row: never) => unknown) | undefined;

  constructor(method: string, collection: string, format: RowFormat, query: RowQuery<never>) {
    const { where = {}, orderBy = 'id', after, filter } = query;
    this.#collection = collection;
    this.reverse = checkFlag(method, 'reverse', query.reverse);
    this.limit = checkLimit(method, query.limit);
    if (filter !== undefined) checkFunction(method, 'filter', filter);
    if (classOf(filter) === 'AsyncFunction')
      throw invalidOptions(method, '`filter` is `async`, so every row would pass it');
    this.filter = filter;
    if (typeof where === 'function') throw invalidOptions(method, '`where` takes values; pass a function as `filter`');
    const conditions = new Map(checkObject(method, 'where', where));
    const equal = [...conditions.keys()].filter((name) => name !== orderBy).sort();
    this.#columns = columnsOf(method, format, [...equal, orderBy]);
    this.#index = JSON.stringify(this.#columns.map(({ field }) => field));
    const prefix = equal.map((name) => keyOfCondition(method, name, conditions.get(name))).join('');
    const range = conditions.has(orderBy)
      ? rangeOf(method, orderBy, conditions.get(orderBy))
      : { from: '', until: END };
    this.#from = prefix + range.from;
    this.#until = prefix + range.until;
    if (after === undefined) return;
    const { id, [orderBy]: value } = Object(after) as Record<string, unknown>;
    if (typeof id !== 'string')
      throw invalidOptions(method, '`after` has no id; pass the last row of the previous page');
    // The row may show a computed value, and the index has the stored one.
    const cell = format.cellOf(after);
    if (!cell && orderBy !== 'id') checkCopiedRow(method, after, orderBy);
    const order = orderBy === 'id' ? '' : sortKey(cell ? this.#columns.at(-1)?.valueIn(cell) : value);
    const position = prefix + order + idKey(id);
    if (this.reverse && position < this.#until) this.#until = position;
    if (!this.reverse && position >= this.#from) this.#from = `${position}\0`;
  }

  /** The same for queries with the same rows, apart from their filters. */
  get key(): string {
    return JSON.stringify([this.#index, this.#from, this.#until, this.reverse, String(this.limit)]);
  }

  /** Returns the position of a row, or `undefined` if it is not in the range. */
  positionOf(cell: RowCell): string | undefined {
    if (cell.index !== this.#index) {
      cell.position = [...this.#columns.map((column) => sortKey(column.valueIn(cell))), idKey(cell.id)].join('');
      cell.index = this.#index;
    }
    const position = cell.position as string;
    return position >= this.#from && position < this.#until ? position : undefined;
  }

  /** Returns the request for the page after a position. */
  request(select: RowQueryRequest['select'], limit: number, after?: string): RowQueryRequest {
    const { reverse } = this;
    return {
      collection: this.#collection,
      columns: this.#columns.map(({ field, fallback }) => [field, fallback]),
      from: after === undefined || reverse ? this.#from : `${after}\0`,
      until: after === undefined || !reverse ? this.#until : after,
      reverse,
      limit,
      select,
    };
  }
}

/** Returns the request that builds an index of these fields, and keeps it. */
export function indexRequest(collection: string, format: RowFormat, names: readonly string[]): RowQueryRequest {
  const columns = columnsOf('collection', format, [...names.slice(0, -1).sort(), ...names.slice(-1)]);
  const fields = columns.map(({ field, fallback }) => [field, fallback] as const);
  return {
    collection,
    columns: fields,
    from: '',
    until: '',
    reverse: false,
    limit: 0,
    select: 'count',
    isDeclared: true,
  };
}

/** Refuses an `after` that no read has returned, if its position is in doubt. */
function checkCopiedRow(method: string, row: Record<string, unknown>, orderBy: string): void {
  const remedy = 'pass the row that `find` or `get(id)` returns';
  const value = row[orderBy];
  // A copy of a whole row may lack the field because the row does.
  if (!(orderBy in row || 'conflicts' in row))
    throw invalidOptions(method, `\`after\` has no \`${orderBy}\`; ${remedy}`);
  if (typeof value === 'string' && JSON_DATE.test(value))
    throw invalidOptions(method, `\`after.${orderBy}\` may be a date that JSON has turned into text; ${remedy}`);
}

/** Returns the columns of an index. The last name is that of the order, where `id` needs none. */
function columnsOf(method: string, format: RowFormat, names: readonly string[]): Column[] {
  return (names.at(-1) === 'id' ? names.slice(0, -1) : names).map((name): Column => {
    if (name === 'id') return { field: name, fallback: undefined, valueIn: ({ id }) => id };
    if (name === 'updatedAt') return { field: name, fallback: undefined, valueIn: ({ at }) => at };
    if (name === 'updatedBy') return { field: name, fallback: undefined, valueIn: ({ by }) => by };
    const field = format.storedName(method, name);
    const fallback = format.defaultOf(name);
    const valueIn = ({ values }: RowCell) => (Object.hasOwn(values, field) ? own(values, field) : fallback?.value);
    return { field, fallback: fallback?.bytes, valueIn };
  });
}

/** Returns the positions that a condition on the field of the order leaves, after the prefix. */
function rangeOf(method: string, name: string, condition: unknown): { from: string; until: string } {
  const bounds = isRange(condition) ? condition : { gte: condition, lte: condition };
  const range = { from: '', until: END };
  for (const [bound, value] of Object.entries(bounds)) {
    if (!BOUNDS.includes(bound))
      throw invalidOptions(method, `a range has only ${BOUNDS.join(', ')}, not \`${bound}\``);
    if (value === undefined && bounds === condition)
      throw invalidOptions(method, `\`${bound}\` is undefined; leave it out`);
    if (name === 'id' && (typeof value !== 'string' || value.includes('\0')))
      throw invalidOptions(method, 'an id is a text without U+0000');
    const key = name === 'id' ? idKey(value as string) : keyOfCondition(method, name, value);
    const afterKey = key + (name === 'id' ? '\0' : END);
    const position = bound === 'gt' || bound === 'lte' ? afterKey : key;
    if (bound.startsWith('g') && position > range.from) range.from = position;
    if (bound.startsWith('l') && position < range.until) range.until = position;
  }
  return range;
}

/** Returns the sort key of a value in `where`. Throws for anything that would never match. */
function keyOfCondition(method: string, name: string, value: unknown): string {
  if (isRange(value))
    throw invalidOptions(method, `a range of \`${name}\` needs \`orderBy: '${name}'\`; or use \`filter\``);
  const operator =
    isPlainObject(value) && Object.keys(value).find((key) => key.startsWith('$') || FOREIGN_OPERATORS.includes(key));
  if (operator)
    throw invalidOptions(
      method,
      `there is no operator \`${operator}\`; use a range with ${BOUNDS.join(', ')}, or \`filter\``,
    );
  // The head of a text takes up to three bytes, and does not count.
  if (value !== undefined && encodeValue(value).length > SIGNIFICANT_BYTES_MAX + (typeof value === 'string' ? 3 : 0)) {
    throw invalidOptions(method, `the value of \`${name}\` has more than 1 KiB, which no index holds; use \`filter\``);
  }
  return sortKey(value);
}

function isRange(value: unknown): value is Record<string, unknown> {
  return isPlainObject(value) && Object.keys(value).some((key) => BOUNDS.includes(key));
}
