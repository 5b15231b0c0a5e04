import { classOf, isPlainObject, isWellFormed } from '../basics/built-in.js';
import { checkFunction, checkObject, checkOptions, checkTtl, invalidOptions } from '../basics/check.js';
import { decodeValue, encodeValue } from '../data/codec/codec.js';
import type { DocumentFormat } from '../documents/document-format.js';
import { RESERVED_FIELDS } from '../rows/row.js';
import { type Fields, NO_FIELDS, own } from '../rows/row-cell.js';
import { checkValidator, type StandardSchema } from '../rows/validation.js';
import { type Conversion, isRecord, Upgrade } from './upgrade.js';

const METHOD = 'defineCollection';
const OPTIONS = ['defaults', 'docs', 'history', 'indexes', 'search', 'storedAs', 'upgrade'] as const;

/** The longest name of a collection, in characters. It is part of the key of every field. */
const NAME_LENGTH_MAX = 128;

/** Each may add an entry to the transaction of a write. */
const HISTORY_FIELDS_MAX = 32;

/** The checked arguments of `defineCollection`. Its maps have the names of the application. */
export class CollectionDefinition {
  readonly validator: StandardSchema | undefined;
  readonly defaults = new Map<string, { readonly bytes: Uint8Array; readonly value: unknown }>();
  readonly docs = new Map<string, DocumentFormat>();
  readonly upgrades = new Map<string, Upgrade>();
  /** The sort keys of each declared index. */
  readonly indexes: readonly (readonly string[])[];
  /** The fields that a search reads: the names of strings, and the stored names of documents. */
  readonly search = { strings: [] as string[], documents: new Map<string, DocumentFormat>() };
  /** The stored names of the recorded fields, and the time to live of an entry. */
  readonly history: { readonly fields: string[]; readonly ttl: number | undefined } | undefined;
  /** The stored names by those of the application, and the reverse. */
  readonly #storedNames = new Map<string, string>();
  readonly #names = new Map<string, string>();
  /** For the stored name of each old field, the field that replaces it. */
  readonly #successors = new Map<string, string>();

  constructor(fields: StandardSchema, options?: { [Name in (typeof OPTIONS)[number]]?: unknown }) {
    const {
      defaults = {},
      docs = {},
      history,
      indexes = [],
      search = [],
      storedAs = {},
      upgrade = {},
    } = checkOptions(METHOD, options, OPTIONS);
    this.validator = checkValidator(METHOD, 'fields', fields);
    for (const [name, stored] of checkObject(METHOD, 'storedAs', storedAs)) {
      if (this.#names.has(checkName(METHOD, stored)))
        throw invalidOptions(METHOD, `two fields are stored as \`${stored}\``);
      this.#storedNames.set(checkName(METHOD, name), stored as string);
      this.#names.set(stored as string, name);
    }
    for (const [name, conversions] of checkObject(METHOD, 'upgrade', upgrade)) this.#addUpgrade(name, conversions);
    for (const [name, value] of checkObject(METHOD, 'defaults', defaults)) {
      const bytes = value === undefined ? undefined : encodeValue(value);
      if (bytes) this.defaults.set(name, { bytes, value: decodeValue(bytes) });
    }
    for (const [name, kind] of checkObject(METHOD, 'docs', docs)) {
      if (classOf(kind) !== 'DocKind')
        throw invalidOptions(METHOD, `\`docs.${name}\` must be \`yjs\` of '@gossipstore/core/yjs'`);
      if (this.defaults.has(name) || this.upgrades.has(name))
        throw invalidOptions(METHOD, `the document \`${name}\` can have no default and no upgrade`);
      this.docs.set(name, kind as DocumentFormat);
    }
    for (const names of [this.#storedNames, this.upgrades, this.defaults, this.docs])
      for (const name of names.keys()) this.storedName(METHOD, name);
    if (!Array.isArray(indexes) || !indexes.every((keys) => Array.isArray(keys) && keys.length > 0)) {
      throw invalidOptions(METHOD, "`indexes` is a list of lists of fields, such as [['done', 'due']]");
    }
    this.indexes = indexes;
    for (const name of checkFields('search', search)) this.#addSearched(name);
    if (history !== undefined) this.history = this.#checkHistory(history);
  }

  /** Returns the stored name of a field. Throws if no field can have this name. */
  storedName(method: string, name: string): string {
    const renamed = this.#storedNames.has(name) ? undefined : this.#names.get(name);
    if (renamed !== undefined)
      throw invalidOptions(method, `the field \`${name}\` is named \`${renamed}\` by \`storedAs\`; use that name`);
    const stored = this.#storedNames.get(name) ?? checkName(method, name);
    const successor = this.#successors.get(stored);
    if (successor === undefined) return stored;
    throw invalidOptions(
      method,
      `\`upgrade.${successor}\` replaces the stored field \`${stored}\`; use the new field, under another stored name`,
    );
  }

  /** Returns the application's name of a stored field, or `undefined` if rows do not show it. */
  nameOf(stored: string): string | undefined {
    if (isRecord(stored) || this.#successors.has(stored)) return undefined;
    return this.#names.get(stored) ?? (this.#storedNames.has(stored) ? undefined : stored);
  }

  /** Returns whether one of the upgrades writes this record, or has written it in its time. */
  knows(record: string): boolean {
    return [...this.upgrades.values()].some((upgrade) => upgrade.knows(record));
  }

  /** Returns the fields that rows show, by the names of the application. */
  renamed<V>(fields: Fields<V>): Fields<V> {
    const isPlain = this.#names.size + this.#successors.size === 0;
    if (fields === NO_FIELDS || (isPlain && !Object.keys(fields).some(isRecord))) return fields;
    const entries = Object.entries(fields).map(([stored, value]) => [this.nameOf(stored), value]);
    return Object.fromEntries(entries.filter(([name]) => name !== undefined));
  }

  /** Returns fields with the defaults of those that are missing. */
  withDefaults(fields: Fields): Fields {
    let complete = fields;
    for (const [name, { bytes, value }] of this.defaults) {
      // Each row gets objects of its own, because a `Set` or a `Date` cannot be frozen.
      if (own(fields, name) === undefined)
        complete = { ...complete, [name]: typeof value === 'object' ? decodeValue(bytes) : value };
    }
    return complete;
  }

  get [Symbol.toStringTag](): string {
    return 'CollectionSchema';
  }

  #addSearched(name: string): void {
    const [field, format] = [this.storedName(METHOD, name), this.docs.get(name)];
    if (this.upgrades.has(name))
      throw invalidOptions(METHOD, `\`search\` cannot read \`${name}\`, which has an \`upgrade\`; leave it out`);
    if (format) this.search.documents.set(field, format);
    else this.search.strings.push(name);
  }

  #checkHistory(history: unknown): NonNullable<CollectionDefinition['history']> {
    const given = isPlainObject(history) ? history : { fields: history };
    const { fields, ttl } = checkOptions(METHOD, given as { fields?: unknown; ttl?: unknown }, ['fields', 'ttl']);
    const names = checkFields('history', fields);
    const document = names.find((name) => this.docs.has(name));
    if (document) throw invalidOptions(METHOD, `the document \`${document}\` can have no \`history\`; leave it out`);
    // The engine cannot convert the old value, so the first entry would claim that there was none.
    const upgraded = names.find((name) => this.upgrades.has(name));
    if (upgraded)
      throw invalidOptions(METHOD, `\`history\` cannot record \`${upgraded}\`, which has an \`upgrade\`; leave it out`);
    if (names.length === 0 || names.length > HISTORY_FIELDS_MAX)
      throw invalidOptions(METHOD, `list 1 to ${HISTORY_FIELDS_MAX} fields in \`history\`, or leave it out`);
    return { fields: names.map((name) => this.storedName(METHOD, name)), ttl: checkTtl(METHOD, ttl) };
  }

  #addUpgrade(name: string, conversions: unknown): void {
    const entries = checkObject(METHOD, `upgrade.${name}`, conversions);
    for (const [old, convert] of entries) {
      checkFunction(METHOD, `upgrade.${name}.${old}`, convert);
      this.#successors.set(checkName(METHOD, old), name);
    }
    this.upgrades.set(name, new Upgrade(this.storedName(METHOD, name), new Map(entries as [string, Conversion][])));
  }
}

export function checkCollectionName(method: string, name: unknown): void {
  if (isName(name) && name.length <= NAME_LENGTH_MAX && !name.includes('\x01')) return;
  throw invalidOptions(
    method,
    `the name of a collection is a text of 1 to ${NAME_LENGTH_MAX} whole characters, without U+0000 and U+0001`,
  );
}

/** Returns whether a value can name a collection, a row or a field. */
export function isName(name: unknown): name is string {
  return typeof name === 'string' && name !== '' && !name.includes('\0') && isWellFormed(name);
}

/** Returns the different names in a list of fields. */
function checkFields(option: string, names: unknown): string[] {
  if (Array.isArray(names)) return [...new Set(Array.from(names, (name) => checkName(METHOD, name)))];
  throw invalidOptions(METHOD, `\`${option}\` is a list of fields, such as ['title']`);
}

/** Returns the name of a field, or throws. */
function checkName(method: string, name: unknown): string {
  if (!isName(name) || name.includes('\x01'))
    throw invalidOptions(
      method,
      'the name of a field is a text of whole characters, not empty and without U+0000 and U+0001',
    );
  if (RESERVED_FIELDS.includes(name))
    throw invalidOptions(method, `every row has its own \`${name}\`; use another name`);
  return name;
}
