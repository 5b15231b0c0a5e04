/** The conditions of `where`. Each is some ranges of sort keys, and tests beside them. */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { checkText, invalidOptions } from '../basics/check.js';
import { encodeValue } from '../data/codec/codec.js';
import type { FieldCondition } from '../gossipstore.js';
import { idKey } from '../hosts/requests/row-request.js';
import { type Fields, own } from '../rows/row-cell.js';
import { END, rangeOfType, SIGNIFICANT_BYTES_MAX, sortKey } from './sort-key.js';

/** Tests that a value must all pass. A range selects only values of the type of its bounds. */
interface Comparisons<V> {
  /** `null` stands for no lower bound. */
  gt?: V | null;
  /** `null` stands for no lower bound, and also selects the rows without a value. */
  gte?: V | null;
  lt?: V;
  lte?: V;
  /** Any of these values. */
  in?: readonly (V | null)[] | ReadonlySet<V | null>;
  /** Another value than this one, or one that fails this condition. */
  not?: ConditionOn<V>;
}

/** The condition on a member of a set or an array. A plain list would be taken for a choice. */
type OnMember<E> = [E] extends [ReadonlySet<unknown> | readonly unknown[]] ? { in: readonly E[] } : ConditionOn<E>;

/** The conditions that suit a field of the type `V`. */
export type ConditionOn<V> = [NonNullable<V>] extends [ReadonlySet<infer E> | readonly (infer E)[]]
  ? { has: OnMember<E> } | { has?: OnMember<E>; not: { has: OnMember<E> } | null } | null
  : V | null | Comparisons<V> | ([NonNullable<V>] extends [string] ? Comparisons<V> & { startsWith: string } : never);

/** The first position, and the first one after the range. */
export type KeyRange = readonly [from: string, until: string];

/** The engine tests it in the same way, as `wasm/tests/vectors/conditions.json` checks. */
export type Condition = FieldCondition;

export const EVERYTHING: KeyRange = ['', END];

const MISSING: KeyRange = [sortKey(null), sortKey(null) + END];

const OPERATORS = ['gt', 'gte', 'lt', 'lte', 'in', 'not', 'startsWith', 'has'];

/** The operators of other libraries. As an object to compare with, they would match nothing. */
const FOREIGN_OPERATOR = /^(\$.*|eq|equals|ne|neq|nin|notIn|like|contains|includes|endsWith|between)$/;

/** The types of the properties that every row has, and how to name them. */
const BUILT_IN: Fields<readonly [type: string, description: string]> = {
  id: ['string', 'a text without U+0000'],
  updatedAt: ['number', 'a number of milliseconds since 1970, or a `Date`'],
  updatedBy: ['string', 'the id of a member, such as `store.me`'],
};

/** Parses the condition on a field. Throws for a mistake that would select wrong rows silently. */
export function parseCondition(method: string, name: string, given: unknown): Condition {
  const refusal = (problem: string) => invalidOptions(method, `\`where.${name}\` ${problem}`);
  const isOperator = (key: string) => OPERATORS.includes(key) || FOREIGN_OPERATOR.test(key);
  const hasOperators = isPlainObject(given) && Object.keys(given).some(isOperator);
  if (name.startsWith('$') || (/^(and|or|not)$/i.test(name) && !hasOperators && [given].flat().some(isPlainObject)))
    throw refusal('is no operator; write `where: [a, b]` for either of two, or { field: { not: a } }, or use `filter`');
  if (given === undefined) throw refusal('is undefined; leave it out for all rows, or pass null for those without it');
  if (isPlainObject(given) && Object.keys(given).length === 0)
    throw refusal('has an empty condition; leave the field out for all rows, or write { in: [{}] } for that value');
  const after = (key: string) => key + (name === 'id' ? '\0' : END);
  let bounds = EVERYTHING;
  let type: KeyRange | undefined;
  let keys: string[] | undefined;
  const tests: { has?: Condition; not?: Condition } = {};
  const operators: Fields = hasOperators ? (given as Fields) : { in: [given] };
  for (const [operator, value] of Object.entries(operators)) {
    if (!OPERATORS.includes(operator))
      throw refusal(`has the unknown operator \`${operator}\`; use ${OPERATORS.join(', ')}, or \`filter\``);
    if (value === undefined) throw refusal(`has \`${operator}: undefined\`; leave that out`);
    if (operator === 'not') tests.not = parseCondition(method, name, value);
    else if (operator === 'has') {
      if (own(BUILT_IN, name)) throw refusal('is no set or array, so `has` selects nothing; compare it with a value');
      if (isList(value)) throw refusal('has a list for `has`; write { has: { in: [a, b] } } for any of its members');
      tests.has = parseCondition(method, name, value);
    } else if (operator === 'in') {
      const values = isList(value) ? [...value] : [undefined];
      if (values.includes(undefined))
        throw refusal('needs an array or a set of values for `in`; null stands for a missing one');
      keys = [...new Set(values.map((one) => checkedKey(method, name, one)))].sort();
    } else if (value === null && operator.startsWith('gt') && name !== 'id') {
      if (operator === 'gt') bounds = intersect(bounds, [MISSING[1], END]);
    } else {
      const key = checkedKey(method, name, operator === 'startsWith' ? checkText(method, operator, value) : value);
      const ofType = name === 'id' ? EVERYTHING : rangeOfType(key);
      if (!ofType)
        throw refusal(
          `cannot be ordered by its \`${operator}\`; leave that out, or pass a number other than NaN, a bigint, a date, a text or a boolean`,
        );
      if (type && type !== ofType) throw refusal('has bounds of two types; give both the type of the field');
      type = ofType;
      // The sort key of a text ends with a terminator.
      const prefix = name === 'id' ? key : key.slice(0, -1);
      const from = { gt: after(key), gte: key, startsWith: prefix }[operator] ?? '';
      const until = { lt: key, lte: after(key), startsWith: prefix + END }[operator] ?? END;
      bounds = intersect(intersect(bounds, type), [from, until]);
    }
  }
  const ranges = type && operators.gte === null && !('gt' in operators) ? [MISSING, bounds] : [bounds];
  const values = keys?.filter((key) => contains(ranges, key)).map((key) => [key, after(key)] as const);
  return { ranges: values ?? ranges, ...(values && { isValues: true }), ...tests };
}

/** Returns whether the value of a field meets its condition. */
export function matches(name: string, { ranges, has, not }: Condition, value: unknown): boolean {
  if (not && matches(name, not, value)) return false;
  if (has && !(isList(value) && [...value].some((member) => matches(name, has, member)))) return false;
  return (ranges[0]?.[0] === '' && ranges[0][1] === END) || contains(ranges, keyOf(name, value));
}

/** Returns whether a condition compares the whole field with a number, a text or such a value. */
export function namesScalar({ ranges, not }: Condition): boolean {
  return ranges.some(([from]) => rangeOfType(from)) || (not !== undefined && namesScalar(not));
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

export function isList(value: unknown): value is Iterable<unknown> {
  return Array.isArray(value) || classOf(value) === 'Set';
}

/** Returns the sort key of an operand. */
function checkedKey(method: string, name: string, given: unknown): string {
  const time = classOf(given) === 'Date' ? (given as Date).getTime() : undefined;
  if (Number.isNaN(time))
    throw invalidOptions(method, `\`where.${name}\` has an invalid date; leave it out if its input is empty`);
  const value = name === 'updatedAt' ? (time ?? given) : given;
  const [type, description] = own(BUILT_IN, name) ?? [];
  const suits =
    name === 'id' ? typeof value === type && !String(value).includes('\0') : value === null || typeof value === type;
  if (type && !suits) throw invalidOptions(method, `\`where.${name}\` takes ${description}`);
  // The head of a text takes up to three bytes, and does not count.
  if (encodeValue(value).length > SIGNIFICANT_BYTES_MAX + (typeof value === 'string' ? 3 : 0)) {
    throw invalidOptions(method, `the value of \`${name}\` has more than 1 KiB, which no index holds; use \`filter\``);
  }
  return keyOf(name, value);
}
