/** Optional validation of rows, by any library that implements Standard Schema. */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { invalidOptions } from '../basics/check.js';
import { areEqual } from '../data/codec/equal.js';
import { FILE_DEPTH_OF_PROPERTY } from '../data/codec/format.js';
import { asFile, withPlaceholders } from '../data/values/attachments.js';
import { RESERVED_FIELDS } from './row.js';

/** Bounds the search for the items that a schema has moved in an array. */
const COMPARISONS_MAX = 1_000_000;

/**
 * The part of the interface at https://standardschema.dev that is used here. Zod, Valibot, ArkType
 * and others implement it.
 */
export interface StandardSchema<Input = unknown, Output = unknown> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The result of `typed`. */
export const UNCHECKED: StandardSchema = { '~standard': { version: 1, validate: (value) => ({ value }) } };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type SchemaResult = { readonly value: unknown; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** The result of a validation: the output, or a text that names the faults, and their fields. */
export type ValidationResult =
  { readonly value: unknown } | { readonly problem: string; readonly fields: readonly (string | undefined)[] };

/** Returns a validator, or `undefined` if it checks nothing. */
export function checkValidator(method: string, name: string, schema: StandardSchema): StandardSchema | undefined {
  if (typeof schema?.['~standard']?.validate === 'function') return schema === UNCHECKED ? undefined : schema;
  const remedy = 'pass `typed<T>()`, or a schema of Zod 3.24 or later, Valibot or ArkType';
  throw invalidOptions(method, `\`${name}\` does not implement Standard Schema; ${remedy}`);
}

/** Validates the fields of a row, or a presence. */
export function validate(schema: StandardSchema, value: unknown): ValidationResult {
  const result = schema['~standard'].validate(withPlaceholders(value, FILE_DEPTH_OF_PROPERTY)) as
    | SchemaResult
    | Promise<unknown>;
  if (result instanceof Promise) {
    // Nobody waits for the result.
    result.catch(() => {});
    throw invalidOptions('schema', 'it validates asynchronously; use one that does not');
  }
  if (!result.issues) return { value: result.value };
  const fields: (string | undefined)[] = [];
  const problems = result.issues.map(({ message, path = [] }) => {
    const names = path.map((part) => String(typeof part === 'object' ? part.key : part));
    fields.push(names[0]);
    if (RESERVED_FIELDS.includes(names[0] ?? '')) return `\`${names[0]}\` is no field; leave it out of the schema`;
    return names.length > 0 ? `${names.join('.')}: ${message}` : message;
  });
  return { problem: problems.join('; '), fields };
}

/**
 * Returns `value` with the properties that only `other` has, also inside objects and arrays. One
 * that is `undefined` in `value` stays so.
 */
export function withMissing(value: unknown, other: unknown): unknown {
  if (value === other) return value;
  if (Array.isArray(value) && Array.isArray(other)) {
    const items = counterparts(value, other).map((counterpart, i) => withMissing(value[i], counterpart));
    return items.every((item, i) => item === value[i]) ? value : items;
  }
  if (!isPlainObject(value) || !isPlainObject(other)) return value;
  const filled = Object.entries(other).flatMap(([name, property]) => {
    const present = Object.hasOwn(value, name) ? value[name] : undefined;
    const result = Object.hasOwn(value, name) ? withMissing(present, property) : property;
    return Object.is(result, present) ? [] : [[name, result]];
  });
  return filled.length === 0 ? value : { ...value, ...Object.fromEntries(filled) };
}

/**
 * Returns a row with the validator's output for each field whose stored value has another type.
 * `z.coerce` and `catch` accept such values, but the row must have the type that they promise.
 */
export function withTypes(row: Readonly<Record<string, unknown>>, output: Readonly<Record<string, unknown>>) {
  let result = row;
  for (const name in output) {
    if (!haveSameType(row[name], output[name])) result = { ...result, [name]: withMissing(output[name], row[name]) };
  }
  return result;
}

function haveSameType(stored: unknown, output: unknown): boolean {
  // The validator has seen a placeholder of each file.
  if (stored === output || (asFile(stored) && asFile(output))) return true;
  if (classOf(stored) !== classOf(output)) return false;
  if (!Array.isArray(output) && !isPlainObject(output)) return true;
  // Only the types of the parts are compared, not their values, because the validator may have
  // sorted an array. A part that `stored` lacks is left to `withMissing`, which the caller applies.
  const parts = stored as Record<string, unknown>;
  return Object.entries(output).every(([name, part]) => !(name in parts) || haveSameType(parts[name], part));
}

/**
 * Pairs the items of an array before and after validation, so that `withMissing` does not copy
 * properties from the wrong item. A schema may have changed, sorted or filtered the items.
 *
 * An item is paired with the one at its index if they `agree`, else with the first that agrees,
 * else with nothing. If the lengths are equal and no item has moved, the schema has changed them in
 * place, and all are paired by index. If the search would take too long, each item is paired with
 * itself, so nothing is copied.
 */
function counterparts(items: readonly unknown[], others: readonly unknown[]): readonly unknown[] {
  const differing = items.filter((item, i) => !agree(item, others[i]));
  if (differing.length === 0) return others;
  if (differing.length * others.length > COMPARISONS_MAX) return items;
  const moved = new Map(differing.map((item) => [item, others.find((other) => agree(item, other))]));
  const isInPlace = items.length === others.length && differing.every((item) => moved.get(item) === undefined);
  return isInPlace ? others : items.map((item, i) => (moved.has(item) ? moved.get(item) : others[i]));
}

/** Returns whether two values are equal, apart from properties that only one of them has. */
function agree(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, i) => agree(item, b[i]));
  if (!isPlainObject(a) || !isPlainObject(b)) return areEqual(a, b);
  return Object.keys(a).every((name) => !Object.hasOwn(b, name) || agree(a[name], b[name]));
}
