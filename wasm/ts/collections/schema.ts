/** Optional validation of rows, by any library that implements Standard Schema. */
import { isPlainObject } from '../built-in.js';
import { invalidOptions } from '../check.js';

/**
 * The part of the interface at https://standardschema.dev that is used here. Zod, Valibot, ArkType
 * and others implement it.
 */
export interface StandardSchema<T> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>;
    readonly types?: { readonly input: unknown; readonly output: T } | undefined;
  };
}

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type SchemaResult<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** The result of a validation: the fields with their defaults, or a text that names the faults. */
export type ValidationResult<T> = { readonly value: T } | { readonly problem: string };

/** Validates the fields of a row. */
export function validate<T>(schema: StandardSchema<T>, fields: unknown): ValidationResult<T> {
  const result = schema['~standard'].validate(fields);
  if (result instanceof Promise) {
    // Nobody waits for the result.
    result.catch(() => {});
    throw invalidOptions('collection', 'the schema validates asynchronously; use one that does not');
  }
  if (!result.issues) return { value: result.value };
  const problems = result.issues.map(({ message, path = [] }) => {
    const names = path.map((part) => String(typeof part === 'object' ? part.key : part));
    return names.length > 0 ? `${names.join('.')}: ${message}` : message;
  });
  return { problem: problems.join('; ') };
}

/** Returns `value` with the properties that only `other` has, also inside objects and arrays. */
export function withMissing(value: unknown, other: unknown): unknown {
  if (value === other) return value;
  if (Array.isArray(value) && Array.isArray(other) && value.length === other.length) {
    const items = value.map((item, i) => withMissing(item, other[i]));
    return items.every((item, i) => item === value[i]) ? value : items;
  }
  if (!isPlainObject(value) || !isPlainObject(other)) return value;
  const filled = Object.entries(other).flatMap(([name, property]) => {
    const present = Object.hasOwn(value, name) ? value[name] : undefined;
    const result = present === undefined ? property : withMissing(present, property);
    return Object.is(result, present) ? [] : [[name, result]];
  });
  return filled.length === 0 ? value : { ...value, ...Object.fromEntries(filled) };
}
