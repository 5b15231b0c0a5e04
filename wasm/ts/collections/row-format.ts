/** Converts between stored fields and the application's rows, by the options of a collection. */
import { checkFunction, checkObject, checkOptions, invalidOptions } from '../check.js';
import { decodeValue, encodeValue } from '../codec/codec.js';
import { areEqual } from '../codec/equal.js';
import { isWellFormed } from '../codec/text.js';
import { GossipStoreError } from '../errors.js';
import { RESERVED_FIELDS, type Row } from './row.js';
import { type Fields, freeze, NO_FIELDS, own, type RowCell } from './row-cell.js';
import { type StandardSchema, validate, withMissing } from './schema.js';

export interface CollectionOptions<T> {
  /**
   * The values of fields that a row lacks. Queries and `increment` see them, too. Setting a field
   * to the default that it shows stores nothing, so never change a default.
   */
  defaults?: Partial<T> | undefined;
  /**
   * A schema of any library that implements Standard Schema, such as Zod, Valibot or ArkType.
   *
   * A write stores the schema's output, with the properties that it has stripped put back. It is
   * refused if the schema would change that output again. On reading, the schema only checks and
   * fills missing fields. Rows that do not fit are kept, but left out of results and reported by an
   * `error` event.
   */
  schema?: StandardSchema<T> | undefined;
  /**
   * Indexes to build at once, and not at the first query that needs them. Each lists the fields of
   * `where`, and last the field of `orderBy`.
   */
  indexes?: readonly (readonly (keyof Row<T> & string)[])[] | undefined;
  /** The names under which fields are stored. A renamed field keeps its old name here. */
  storedAs?: { readonly [K in keyof T]?: string } | undefined;
  /**
   * Computes fields when a row is read, for rows that an older version of the application has
   * written. The result is never stored, and queries do not see it.
   */
  // biome-ignore lint/suspicious/noExplicitAny: an old row has fields that `T` no longer names.
  upgrade?: ((row: Row<Partial<T>> & Readonly<Record<string, any>>) => Partial<T>) | undefined;
}

const OPTIONS = ['defaults', 'schema', 'indexes', 'storedAs', 'upgrade'] as const;

/** How many invalid rows are remembered, so that each is reported once. */
const REPORTED_IDS_MAX = 10_000;

export class RowFormat {
  readonly #collection: string;
  readonly #reportError: (error: unknown) => void;
  readonly #schema: StandardSchema<unknown> | undefined;
  readonly #upgrade: ((row: never) => unknown) | undefined;
  /** The stored names by those of the application, and the reverse. */
  readonly #storedNames = new Map<string, string>();
  readonly #names = new Map<string, string>();
  /** The defaults by the names of the application. */
  readonly #defaults = new Map<string, { readonly bytes: Uint8Array; readonly value: unknown }>();
  /** The names of the fields of each declared index. */
  readonly indexes: readonly (readonly string[])[];
  /** The options that are data, encoded. */
  readonly #encoded: Uint8Array;
  readonly #cells = new WeakMap<object, RowCell>();
  readonly #reportedIds = new Set<string>();

  constructor(
    collection: string,
    options: CollectionOptions<never> | undefined,
    reportError: (error: unknown) => void,
  ) {
    const {
      defaults = {},
      schema,
      indexes = [],
      storedAs = {},
      upgrade,
    } = checkOptions('collection', options, OPTIONS);
    this.#collection = collection;
    this.#reportError = reportError;
    if (schema !== undefined && typeof schema?.['~standard']?.validate !== 'function') {
      throw invalidOptions(
        'collection',
        '`schema` does not implement Standard Schema; pass one of Zod 3.24 or later, Valibot or ArkType',
      );
    }
    this.#schema = schema;
    if (upgrade !== undefined) checkFunction('collection', 'upgrade', upgrade);
    this.#upgrade = upgrade;
    for (const [name, stored] of checkObject('collection', 'storedAs', storedAs)) {
      if (this.#names.has(checkName('collection', stored)))
        throw invalidOptions('collection', `two fields are stored as \`${stored}\``);
      this.#storedNames.set(checkName('collection', name), stored as string);
      this.#names.set(stored as string, name);
    }
    for (const [name, value] of checkObject('collection', 'defaults', defaults)) {
      this.storedName('collection', name);
      if (value === undefined) continue;
      const bytes = encodeValue(value);
      this.#defaults.set(name, { bytes, value: decodeValue(bytes) });
    }
    if (!Array.isArray(indexes) || !indexes.every((fields) => Array.isArray(fields) && fields.length > 0)) {
      throw invalidOptions('collection', "`indexes` is a list of lists of fields, such as [['done', 'due']]");
    }
    this.indexes = indexes;
    this.#encoded = encodeValue([defaults, indexes, storedAs]);
  }

  /** Whether a row has to be read before a change of it can be checked. */
  get hasSchema(): boolean {
    return this.#schema !== undefined;
  }

  get hasUpgrade(): boolean {
    return this.#upgrade !== undefined;
  }

  equals(other: RowFormat): boolean {
    return (
      this.#schema === other.#schema && this.#upgrade === other.#upgrade && areEqual(this.#encoded, other.#encoded)
    );
  }

  /** Returns the stored name of a field. Throws if no field can have this name. */
  storedName(method: string, name: string): string {
    const stored = this.#storedNames.get(name);
    if (stored !== undefined) return stored;
    const renamed = this.#names.get(name);
    if (renamed !== undefined)
      throw invalidOptions(method, `the field \`${name}\` is named \`${renamed}\` by \`storedAs\`; use that name`);
    return checkName(method, name);
  }

  defaultOf(name: string): { readonly bytes: Uint8Array; readonly value: unknown } | undefined {
    return this.#defaults.get(name);
  }

  /** Returns the application's row, or `undefined` if it is left out. That is reported. */
  rowOf(cell: RowCell): object | undefined {
    const row = this.quietRowOf(cell);
    if (row) this.#cells.set(row, cell);
    else if (!this.#reportedIds.has(cell.id)) {
      if (this.#reportedIds.size === REPORTED_IDS_MAX) this.#reportedIds.clear();
      this.#reportedIds.add(cell.id);
      this.#reportError(this.#invalid(cell.id, String(cell.row)));
    }
    return row;
  }

  /** As `rowOf`, without a report. */
  quietRowOf(cell: RowCell): object | undefined {
    cell.row ??= this.#tryRow(cell);
    return typeof cell.row === 'string' ? undefined : cell.row;
  }

  /** Returns why a row is left out, if it is. */
  problemOf(cell: RowCell): string | undefined {
    return this.quietRowOf(cell) ? undefined : String(cell.row);
  }

  /** Returns the state that a row of `rowOf` shows. */
  cellOf(row: object): RowCell | undefined {
    return this.#cells.get(row);
  }

  /** Returns the row as it is shown, or would be if it fitted the schema. */
  looseRowOf(cell: RowCell): Fields {
    if (cell.problem !== undefined) throw this.#invalid(cell.id, cell.problem);
    return (this.quietRowOf(cell) ?? freeze(this.#unchecked(cell))) as Fields;
  }

  /**
   * Returns fields by the names of the application. Fields that a renamed one hides are left out.
   */
  renamed<V>(fields: Fields<V>): Fields<V> {
    if (this.#names.size === 0 || fields === NO_FIELDS) return fields;
    const entries = Object.entries(fields).filter(
      ([stored]) => this.#names.has(stored) || !this.#storedNames.has(stored),
    );
    return Object.fromEntries(entries.map(([stored, value]) => [this.#names.get(stored) ?? stored, value]));
  }

  /** Returns fields with the defaults of those that are missing. */
  withDefaults(fields: Fields): Fields {
    let complete = fields;
    for (const [name, { bytes, value }] of this.#defaults) {
      // Each row gets objects of its own, because a `Set` or a `Date` cannot be frozen.
      if (own(fields, name) === undefined)
        complete = { ...complete, [name]: typeof value === 'object' ? decodeValue(bytes) : value };
    }
    return complete;
  }

  /**
   * Checks the fields that a row will have. Returns the schema's output, with all that it has
   * stripped. Throws `InvalidRow` if they do not fit, or if the schema changes its own output of
   * one of the `written` fields.
   */
  check(method: string, fields: Fields, written: readonly string[]): Fields {
    const schema = this.#schema;
    if (!schema) return fields;
    const outputOf = (input: Fields, problem: string): Fields => {
      const result = validate(schema, input);
      if ('value' in result) return withMissing(result.value, input) as Fields;
      throw new GossipStoreError('InvalidRow', `${method}: ${problem}: ${result.problem}`);
    };
    const output = outputOf(fields, 'the row does not fit the schema');
    const remedy = 'a stored row is checked again, so transform the value before the call';
    const again = outputOf(output, `the schema refuses its own output; ${remedy}`);
    const unstable = written.find((name) => !areEqual(own(output, name), own(again, name)));
    if (unstable === undefined) return output;
    throw new GossipStoreError(
      'InvalidRow',
      `${method}: the schema changes its own output of \`${unstable}\`; ${remedy}`,
    );
  }

  #unchecked(cell: RowCell): Fields {
    const info = { id: cell.id, updatedAt: cell.at, updatedBy: cell.by, conflicts: this.renamed(cell.conflicts) };
    const row = { ...this.withDefaults(this.renamed(cell.values)), ...info };
    if (!this.#upgrade) return row;
    const upgraded = Object.entries(this.#upgrade(freeze(row) as never) as object).filter(
      ([, value]) => value !== undefined,
    );
    return { ...row, ...Object.fromEntries(upgraded), ...info };
  }

  /** Returns the row, or why it is left out. */
  #tryRow(cell: RowCell): object | string {
    if (cell.problem !== undefined) return cell.problem;
    try {
      const row = this.#unchecked(cell);
      const result = this.#schema && validate(this.#schema, fieldsOf(row));
      if (!result) return freeze(row);
      return 'value' in result
        ? freeze(withMissing(row, result.value) as object)
        : `it does not fit the schema: ${result.problem}`;
    } catch (error) {
      return `\`upgrade\` or the schema has thrown ${error}`;
    }
  }

  #invalid(id: string, problem: string): GossipStoreError {
    const message = `the row ${id} of ${this.#collection} is not shown, because ${problem}; update or delete it by its id`;
    return new GossipStoreError('InvalidRow', message);
  }
}

/** Returns the fields of a row without the properties that every row has. */
export function fieldsOf(row: Fields): Fields {
  const { id: _id, updatedAt: _at, updatedBy: _by, conflicts: _conflicts, ...fields } = row;
  return fields;
}

/** Returns the name of a field, or throws. */
function checkName(method: string, name: unknown): string {
  if (!isName(name))
    throw invalidOptions(method, 'the name of a field is a text of whole characters, not empty and without U+0000');
  if (name === 'id' && method === 'insert')
    throw invalidOptions(method, 'pass the id apart from the fields: `insert(fields, id)`');
  if (RESERVED_FIELDS.includes(name))
    throw invalidOptions(method, `every row has its own \`${name}\`; use another name`);
  return name;
}

/** Returns whether a value can name a collection, a row or a field. */
export function isName(name: unknown): name is string {
  return typeof name === 'string' && name !== '' && !name.includes('\0') && isWellFormed(name);
}
