/** The conditions of `where`. Each is some ranges of sort keys, and tests beside them. */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { checkText, invalidOptions } from '../basics/check.js';
import { encodeValue } from '../data/codec/codec.js';
import { idKey } from '../hosts/requests/row-request.js';
import { END, SIGNIFICANT_BYTES_MAX, sortKey } from './sort-key.js';

/** Tests that a value must all pass. Missing values come first: `gt: null` skips them. */
interface Comparisons<V> {
  gt?: V | null;
  gte?: V | null;
  lt?: V | null;
  lte?: V | null;
  /** Any of these values. */
  in?: readonly (V | null)[] | ReadonlySet<V | null>;
  /** Another value than this one, or one that fails this condition. */
  not?: ConditionOn<V>;
}

/** The conditions that suit a field of the type `V`. */
export type ConditionOn<V> = [NonNullable<V>] extends [ReadonlySet<infer E> | readonly (infer E)[]]
  ? { has: E } | { has?: E; not: { has: E } | null } | null
  : V | null | Comparisons<V> | ([NonNullable<V>] extends [string] ? Comparisons<V> & { startsWith: string } : never);

/** The first position, and the first one after the range. */
export type KeyRange = readonly [from: string, until: string];

export interface Condition {
  /** They ascend, and do not overlap. */
  readonly ranges: readonly KeyRange[];
  /** Whether each range has a single value, whose sort key is its start. */
  readonly isValues?: boolean;
  /** The sort key of a member that the value must have. */
  readonly has?: string;
  readonly not?: Condition;
}

export const EVERYTHING: KeyRange = ['', END];

const OPERATORS = ['gt', 'gte', 'lt', 'lte', 'in', 'not', 'startsWith', 'has'];

/** The operators of other libraries. As an object to compare with, they would match nothing. */
const FOREIGN_OPERATOR = /^(\$.*|eq|equals|ne|neq|nin|notIn|like|contains|includes|endsWith|between)$/;

/** Parses the condition on a field. Throws for a mistake that would silently match nothing. */
export function parseCondition(method: string, name: string, given: unknown): Condition {
  if (name.startsWith('$'))
    throw invalidOptions(
      method,
      `\`where\` has no \`${name}\`; write { field: { in: [a, b] } } or { field: { not: a } }, or use \`filter\``,
    );
  if (given === undefined)
    throw invalidOptions(
      method,
      `\`where.${name}\` is undefined; leave it out for all rows, or pass null for those without it`,
    );
  const isOperator = (key: string) => OPERATORS.includes(key) || FOREIGN_OPERATOR.test(key);
  const after = (key: string) => key + (name === 'id' ? '\0' : END);
  const hasOperators = isPlainObject(given) && Object.keys(given).some(isOperator);
  let bounds = EVERYTHING;
  let keys: string[] | undefined;
  const tests: { has?: string; not?: Condition } = {};
  for (const [operator, value] of Object.entries(hasOperators ? (given as object) : { in: [given] })) {
    if (!OPERATORS.includes(operator))
      throw invalidOptions(method, `there is no operator \`${operator}\`; use ${OPERATORS.join(', ')}, or \`filter\``);
    if (value === undefined) throw invalidOptions(method, `\`${operator}\` is undefined; leave it out`);
    if (operator === 'not') tests.not = parseCondition(method, name, value);
    else if (operator === 'in') keys = checkedKeys(method, name, value);
    else {
      const key = checkedKey(method, name, operator === 'startsWith' ? checkText(method, operator, value) : value);
      // The sort key of a text ends with a terminator.
      const prefix = name === 'id' ? key : key.slice(0, -1);
      const from = { gt: after(key), gte: key, startsWith: prefix }[operator] ?? '';
      const until = { lt: key, lte: after(key), startsWith: prefix + END }[operator] ?? END;
      bounds = intersect(bounds, [from, until]);
      if (operator === 'has') tests.has = key;
    }
  }
  const values = keys?.filter((key) => contains([bounds], key)).map((key) => [key, after(key)] as const);
  return { ranges: values ?? [bounds], ...(values && { isValues: true }), ...tests };
}

/** Returns whether the value of a field meets its condition. */
export function matches(name: string, { ranges, has, not }: Condition, value: unknown): boolean {
  if (not && matches(name, not, value)) return false;
  if (has !== undefined) {
    const members = Array.isArray(value) || classOf(value) === 'Set' ? [...(value as Iterable<unknown>)] : [];
    if (!members.some((member) => sortKey(member) === has)) return false;
  }
  return (ranges[0]?.[0] === '' && ranges[0][1] === END) || contains(ranges, keyOf(name, value));
}

/** Returns whether one of some ascending ranges has a position, by binary search. */
export function contains(ranges: readonly KeyRange[], position: string): boolean {
  for (let low = 0, high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1;
    const [from, until] = ranges[middle] as KeyRange;
    if (position < from) high = middle;
    else if (position < until) return true;
    else low = middle + 1;
  }
  return false;
}

export function intersect(a: KeyRange, b: KeyRange): KeyRange {
  return [(a[0] > b[0] ? a : b)[0], (a[1] < b[1] ? a : b)[1]];
}

/** Returns the part of a position for the value of a field. */
export function keyOf(name: string, value: unknown): string {
  return name === 'id' ? idKey(value as string) : sortKey(value);
}

/** Returns the sorted keys of the values of `in`, each once. */
function checkedKeys(method: string, name: string, values: unknown): string[] {
  const all = Array.isArray(values) || classOf(values) === 'Set' ? [...(values as Iterable<unknown>)] : [undefined];
  if (all.includes(undefined))
    throw invalidOptions(method, '`in` takes an array or a set of values; null stands for a missing one');
  return [...new Set(all.map((value) => checkedKey(method, name, value)))].sort();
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
