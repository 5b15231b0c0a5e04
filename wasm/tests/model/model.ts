/** The model: rows and keys as plain objects. It shares only the value codec with the package. */
import type { Query } from '@gossipstore/core';
import { encodeValue } from '../../ts/data/codec/codec.js';

export type Fields = Record<string, unknown>;

export const DEFAULTS: Fields = { group: 0, likes: 0 };

/** A change of one field. */
export type Change = readonly [
  field: string,
  kind: 'set' | 'increment' | 'add' | 'remove' | 'assign',
  argument: unknown,
];

/** A query whose `where` is given as a test, too. */
export interface ModelQuery {
  readonly options: Query<Fields>;
  readonly hasTotal: boolean;
  /** As `matches`, without the filter. */
  readonly matchesWhere: (row: Fields) => boolean;
  readonly matches: (row: Fields) => boolean;
}

export class Model {
  /** The stored fields of each row. They are replaced, and never changed. */
  readonly rows = new Map<string, Fields>();
  readonly keys = new Map<string, unknown>();

  insert(id: string, fields: Fields): void {
    if (!this.rows.has(id)) this.rows.set(id, fields);
  }

  /** Changes a row, or creates it. */
  upsert(id: string, changes: readonly Change[]): void {
    const row = { ...this.rows.get(id) };
    for (const [field, kind, argument] of changes) row[field] = changed(row[field], kind, argument);
    this.rows.set(id, row);
  }

  /** Returns a row with its id and its defaults. */
  get(id: string): Fields | undefined {
    const row = this.rows.get(id);
    return row && { id, ...DEFAULTS, ...withoutUndefined(row) };
  }

  /** Returns all rows of a query, without its offset and its limit. */
  find(query: ModelQuery): Fields[] {
    const rows = [...this.rows.keys()].map((id) => this.get(id) as Fields);
    return rows.filter(query.matches).sort(orderOf(query));
  }
}

function changed(value: unknown, kind: Change[1], argument: unknown): unknown {
  const elements = [...(value instanceof Set ? value : [])];
  switch (kind) {
    case 'set':
      return argument;
    case 'increment':
      return ((value as number) ?? 0) + (argument as number);
    case 'add':
      return new Set([...elements, argument]);
    case 'remove':
      return new Set(elements.filter((element) => element !== argument));
    case 'assign':
      return withoutUndefined({ ...(value as Fields), ...(argument as Fields) });
  }
}

function withoutUndefined(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/** Returns the keys of an order, each with its sign. Ties follow the direction of the first. */
export function keysOf({ options: { orderBy = 'id' } }: ModelQuery): [field: string, sign: number][] {
  const keys = [orderBy].flat().map((key): [string, number] => (key[0] === '-' ? [key.slice(1), -1] : [key, 1]));
  return [...keys, ['id', keys[0]?.[1] ?? 1]];
}

export function orderOf(query: ModelQuery): (a: Fields, b: Fields) => number {
  const { locale } = query.options;
  const by = (field: string, a: unknown, b: unknown) =>
    locale && field !== 'id' && typeof a === 'string' && typeof b === 'string'
      ? a.localeCompare(b, locale)
      : compare(a, b);
  return (a, b) => keysOf(query).reduce((order, [field, sign]) => order || sign * by(field, a[field], b[field]), 0);
}

/** The documented order of values. */
export function compare(a: unknown, b: unknown): number {
  const [[ourRank, ours], [theirRank, theirs]] = [comparable(a), comparable(b)];
  if (ourRank !== theirRank) return ourRank - theirRank;
  return Number(Number.isNaN(ours)) - Number(Number.isNaN(theirs)) || (ours < theirs ? -1 : ours > theirs ? 1 : 0);
}

function comparable(value: unknown): [rank: number, comparable: number | bigint | string] {
  if (value === undefined || value === null) return [0, 0];
  if (typeof value === 'boolean') return [1, Number(value)];
  if (typeof value === 'number') return [2, value];
  if (typeof value === 'bigint') return [3, value];
  if (Object.prototype.toString.call(value) === '[object Date]') return [4, (value as Date).getTime()];
  if (typeof value !== 'string') return [6, encoded(value)];
  return [5, Array.from(value, (character) => character.codePointAt(0)?.toString(16).padStart(6, '0')).join('')];
}

/** Returns a text that is equal for equal values, also if they come from different pages. */
export function encoded(value: unknown): string {
  return value === undefined
    ? '-'
    : Array.from(encodeValue(withFileNames(value)), (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** A file is known by its name, which is also the beginning of its contents. */
export function isFile(value: unknown): value is File {
  return typeof (value as File | undefined)?.text === 'function';
}

/** Replaces a file, or the files among the properties of an object, by texts. */
function withFileNames(value: unknown): unknown {
  if (isFile(value)) return `the file ${value.name}`;
  const properties = Object.entries(value?.constructor?.name === 'Object' ? (value as object) : {});
  if (!properties.some(([, property]) => isFile(property))) return value;
  return Object.fromEntries(properties.map(([name, property]) => [name, withFileNames(property)]));
}

/**
 * Returns such a text for some fields of a row. The order of `tags` is not promised. Neither is
 * whether a field whose last item was removed is empty or missing.
 */
export function describe(row: Fields | undefined, fields: readonly string[]): string {
  if (!row) return 'no row';
  const normal: Fields = {
    ...row,
    tags: [...((row.tags as Set<unknown>) ?? [])].sort(compare),
    style: row.style ?? {},
  };
  return `${row.id} ${fields.map((field) => `${field}=${encoded(normal[field])}`).join(' ')}`;
}

export function expectEqual(actual: unknown, expected: unknown, what: string): void {
  const [ours, theirs] = [actual, expected].map((value) => JSON.stringify(value, null, 1));
  if (ours === theirs) return;
  const [ourLines = [], theirLines = []] = [ours, theirs].map((text) => String(text).split('\n'));
  const first = ourLines.findIndex((line, i) => line !== theirLines[i]);
  throw new Error(`${what} differs in line ${first}:\n  is     ${ourLines[first]}\n  should ${theirLines[first]}`);
}
