/** The conditions of `where`. Each is a range of sort keys, or a test for a member. */
import { classOf, isPlainObject } from '../built-in.js';
import { checkText, invalidOptions } from '../check.js';
import { encodeValue } from '../codec/codec.js';
import { idKey } from '../requests/row-request.js';
import { END, SIGNIFICANT_BYTES_MAX, sortKey } from './sort-key.js';

/** A range of values. Missing values come first: `gt: null` skips them. */
interface Bounds<V> {
  gt?: V | null;
  gte?: V | null;
  lt?: V | null;
  lte?: V | null;
}

/** The conditions that suit a field of the type `V`. */
export type ConditionOn<V> = [NonNullable<V>] extends [ReadonlySet<infer E> | readonly (infer E)[]]
  ? { has: E } | null
  : V | null | Bounds<V> | ([NonNullable<V>] extends [string] ? { startsWith: string } : never);

/** The first position, and the first one after the range. */
export interface KeyRange {
  readonly from: string;
  readonly until: string;
}

export interface Condition extends KeyRange {
  /** The sort key of the only value that matches. */
  readonly equals?: string;
  /** The sort key of a member that the value must have. */
  readonly has?: string;
}

export const EVERYTHING: KeyRange = { from: '', until: END };

const OPERATORS = ['gt', 'gte', 'lt', 'lte', 'startsWith', 'has'];

/** The operators of other libraries. As an object to compare with, they would match nothing. */
const FOREIGN_OPERATOR = /^(\$.*|eq|equals|ne|neq|not|in|nin|notIn|like|contains|includes|endsWith|between)$/;

/** Parses the condition on a field. Throws for anything that would never match. */
export function parseCondition(method: string, name: string, given: unknown): Condition {
  if (given === undefined)
    throw invalidOptions(
      method,
      `\`where.${name}\` is undefined; leave it out for all rows, or pass null for those without it`,
    );
  const isOperator = (key: string) => OPERATORS.includes(key) || FOREIGN_OPERATOR.test(key);
  const after = (key: string) => key + (name === 'id' ? '\0' : END);
  if (!isPlainObject(given) || !Object.keys(given).some(isOperator)) {
    const key = checkedKey(method, name, given);
    return { from: key, until: after(key), ...(name !== 'id' && { equals: key }) };
  }
  let condition: Condition = EVERYTHING;
  for (const [operator, value] of Object.entries(given)) {
    if (!OPERATORS.includes(operator))
      throw invalidOptions(method, `there is no operator \`${operator}\`; use ${OPERATORS.join(', ')}, or \`filter\``);
    if (value === undefined) throw invalidOptions(method, `\`${operator}\` is undefined; leave it out`);
    const key = checkedKey(method, name, operator === 'startsWith' ? checkText(method, operator, value) : value);
    // The sort key of a text ends with a terminator.
    const prefix = name === 'id' ? key : key.slice(0, -1);
    const from = { gt: after(key), gte: key, startsWith: prefix }[operator] ?? '';
    const until = { lt: key, lte: after(key), startsWith: prefix + END }[operator] ?? END;
    condition = { ...condition, ...intersect(condition, { from, until }), ...(operator === 'has' && { has: key }) };
  }
  return condition;
}

/** Returns whether the value of a field meets its condition. */
export function matches(name: string, { has, ...range }: Condition, value: unknown): boolean {
  if (has !== undefined) {
    const members = Array.isArray(value) || classOf(value) === 'Set' ? [...(value as Iterable<unknown>)] : [];
    if (!members.some((member) => sortKey(member) === has)) return false;
  }
  return (range.from === '' && range.until === END) || contains(range, keyOf(name, value));
}

export function contains({ from, until }: KeyRange, position: string): boolean {
  return position >= from && position < until;
}

export function intersect(a: KeyRange, b: KeyRange): KeyRange {
  return { from: (a.from > b.from ? a : b).from, until: (a.until < b.until ? a : b).until };
}

/** Returns the part of a position for the value of a field. */
export function keyOf(name: string, value: unknown): string {
  return name === 'id' ? idKey(value as string) : sortKey(value);
}

function checkedKey(method: string, name: string, value: unknown): string {
  if (name === 'id' && (typeof value !== 'string' || value.includes('\0')))
    throw invalidOptions(method, 'an id is a text without U+0000');
  // The head of a text takes up to three bytes, and does not count.
  if (encodeValue(value).length > SIGNIFICANT_BYTES_MAX + (typeof value === 'string' ? 3 : 0)) {
    throw invalidOptions(method, `the value of \`${name}\` has more than 1 KiB, which no index holds; use \`filter\``);
  }
  return keyOf(name, value);
}
