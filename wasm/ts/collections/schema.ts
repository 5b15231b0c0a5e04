/** The schema of a store: the types of its collections, its plain keys and its presence. */
import { classOf } from '../basics/built-in.js';
import { checkObject, checkOptions, invalidOptions } from '../basics/check.js';
import type { Schema } from '../data/values/schema-types.js';
import type { DocKind, StoredDoc } from '../data/values/stored-doc.js';
import type { Written } from '../data/values/value-types.js';
import { CollectionDefinition, checkCollectionName } from '../definitions/collection-definition.js';
import type { Order } from '../queries/query.js';
import type { Row, RowInfo } from '../rows/row.js';
import { checkValidator, type StandardSchema, UNCHECKED } from '../rows/validation.js';

/** The result of `defineCollection`. `T` are the fields of a row, and `New` those of an insert. */
export interface CollectionSchema<T, New> {
  /** For types only: `type Note = typeof notes.$row`. */
  readonly $row: Row<T>;
  readonly '~types': { readonly fields: T; readonly input: New };
}

export interface CollectionOptions<T, Defaulted extends keyof T, Docs> {
  /**
   * The values of fields that a row lacks. Queries and `increment` see them, too. Setting a field
   * to the default that it shows stores nothing, so never change a default.
   */
  defaults?: { [K in Defaulted]: NoInfer<Written<T[K]>> } | undefined;
  /** Further fields that hold a shared document: `{ body: yjs }`. Each row has all of them. */
  docs?: Docs | undefined;
  /**
   * The fields whose changes `history` lists. With `ttl`, an entry expires after so many
   * milliseconds. Only a device with this declaration writes entries.
   */
  history?: NoInfer<readonly (keyof T)[] | { fields: readonly (keyof T)[]; ttl?: number | undefined }> | undefined;
  /**
   * Indexes to build when the collection is first used, and not at the first query that needs
   * them. Each lists the fields of `where` in alphabetical order, and then those of `orderBy`. An
   * index also serves the reverse order, so list the one whose first sort key ascends.
   */
  indexes?: NoInfer<readonly (readonly Order<T>[])[]> | undefined;
  /** The strings, lists of strings and documents in which a query's `search` looks. */
  search?: NoInfer<readonly (FieldOfText<T> | keyof Docs)[]> | undefined;
  /** The names under which fields are stored. A renamed field keeps its old name here. */
  storedAs?: NoInfer<{ [K in keyof T | keyof Docs]?: string }> | undefined;
  /**
   * For a field, the stored fields that it replaces, the newest first, each with its conversion:
   * `{ tags: { tag: (tag: string) => new Set([tag]) } }`. Until the field is written, it shows the
   * converted value. After that, an edit of the old field is a conflict. Never remove an upgrade.
   * State the type of the old value, which is `never` otherwise.
   *
   * A field also counts as written if `ifMissing` has seeded it. After that, it is no conflict if
   * an old version removes the old field, or sets it to the replaced value. It is one if that
   * version undoes an edit of the old field. A query in the order of an upgraded field reads all
   * selected rows.
   */
  upgrade?: NoInfer<{ [K in keyof T]?: Record<string, (old: never) => Written<T[K]>> }> | undefined;
}

/** The result of `typed`. */
export interface Typed<T> extends StandardSchema<T, T> {
  /** For types only: it tells this from a validator. */
  readonly '~typed': true;
}

/** Returns a schema that gives a type and checks nothing. */
export function typed<T>(): Typed<T> {
  return UNCHECKED as Typed<T>;
}

/**
 * Describes the rows of a collection. A field is required unless it is optional or has a default.
 * Throws `InvalidOptions` if the options contradict each other.
 *
 * An update with the value that a row shows keeps that value, even if the validator would transform
 * it. A write rejects with `InvalidRow` if the validator would change its own output again, as
 * `n => n * 100` does.
 *
 * @param fields `typed<T>()`, or a validator of any library that implements Standard Schema, such
 * as Zod, Valibot or ArkType. A write stores its output, with the properties that it has stripped
 * put back. Stored rows that do not fit are kept, but left out of results and reported by an
 * `error` event. It sees each file as a `File` without content.
 */
export function defineCollection<
  In,
  Out extends object,
  Defaulted extends keyof Out = never,
  Docs extends Record<string, DocKind> = Record<never, never>,
>(
  fields: StandardSchema<In, Out> & NoInfer<WithoutReservedNames<Out>>,
  options?: CollectionOptions<Out, Defaulted, Docs>,
): CollectionSchema<
  Flat<Out & { [K in keyof Docs]: StoredDoc<Docs[K]> }>,
  Flat<WithOptional<In, Defaulted> & { [K in keyof Docs]?: StoredDoc<Docs[K]> }>
> {
  return new CollectionDefinition(fields, options) as never;
}

/** Describes a store, for the option `schema`. A part that is left out is untyped. */
export function defineSchema<Collections = unknown, Keys = unknown, Presence = unknown>(parts: {
  /** All collections of the store, by their names. */
  collections?: Collections & Record<string, { readonly $row: unknown }>;
  /** `typed<T>()`, where `T` has a property for each plain key. Keys take no validator. */
  keys?: Typed<Keys>;
  /** The value of `presence.set`. Those of other tabs are left out unless they fit. */
  presence?: StandardSchema<unknown, Presence>;
}): Schema<Collections, Keys, Presence> {
  const method = 'defineSchema';
  const {
    collections,
    keys = UNCHECKED,
    presence = UNCHECKED,
  } = checkOptions(method, parts, ['collections', 'keys', 'presence']);
  if (keys !== UNCHECKED)
    throw invalidOptions(method, 'plain keys are not validated; pass `typed<T>()` as `keys`, or use a collection');
  const entries = collections === undefined ? undefined : checkObject(method, 'collections', collections);
  for (const [name, collection] of entries ?? []) {
    checkCollectionName(method, name);
    if (classOf(collection) !== 'CollectionSchema')
      throw invalidOptions(method, `wrap \`${name}\` in \`defineCollection\``);
  }
  const definition: SchemaDefinition = {
    collections: entries && new Map(entries as [string, CollectionDefinition][]),
    presence: checkValidator(method, 'presence', presence),
  };
  return Object.freeze({ ...definition, [Symbol.toStringTag]: 'Schema' }) as never;
}

/** A `Schema` at run time. */
export interface SchemaDefinition {
  readonly collections?: ReadonlyMap<string, CollectionDefinition> | undefined;
  readonly presence?: StandardSchema | undefined;
}

type FieldOfText<T> = {
  [K in keyof T]-?: [Extract<T[K], string | Iterable<string>>] extends [never] ? (unknown extends T[K] ? K : never) : K;
}[keyof T];

type Flat<T> = { [K in keyof T]: T[K] } & {};
type WithOptional<T, Names> = { [K in keyof T as Exclude<K, Names>]: T[K] } & Partial<Pick<T, Names & keyof T>>;
type ReservedIn<T> = string extends keyof T ? never : keyof T & keyof RowInfo<T>;
type WithoutReservedNames<T> = [ReservedIn<T>] extends [never]
  ? unknown
  : `every row has its own ${ReservedIn<T>}; leave it out`;
