/** Checks and encodes the writes of rows, and works out what views show until they are stored. */
import { checkObject, invalidOptions } from '../check.js';
import { decodeValue, encodeValue } from '../codec/codec.js';
import { areEqual } from '../codec/equal.js';
import type { Environment } from '../engine/environment.js';
import { idKey } from '../engine/row-request.js';
import { GossipStoreError } from '../errors.js';
import { asFile } from '../files/attachments.js';
import type { FileSource } from '../files/files.js';
import type { EncodedChange, Limits, WriteOperation } from '../gossipstore.js';
import type { Write } from '../operations/writer.js';
import type { Table } from '../views/table.js';
import { applyEdit, type Edit, toEdit } from './edit.js';
import { checkInsert, type InsertOptions } from './id.js';
import { type FieldSibling, RESERVED_FIELDS } from './row.js';
import { type Fields, NO_FIELDS, newCell, own, type Result, type RowCell, versionOf, withResults } from './row-cell.js';
import { fieldsOf, isName, type RowFormat } from './row-format.js';

/** A write of one row. */
export interface RowWrite {
  readonly write: Write;
  /** About how many bytes it sends. */
  readonly size: number;
  /** Returns the row after the write, for the later reads of a transaction. */
  apply(cell: RowCell | undefined): RowCell | undefined;
}

/** The facts of a store that writes depend on. */
export interface RowStore {
  readonly me: string;
  readonly limits: Limits;
  readonly environment: Environment;
  readonly files: FileSource;
}

export type UpdateMethod = 'update' | 'upsert';

/** For how many rows the version is remembered at which a read has shown their conflicts. */
const READ_VERSIONS_MAX = 10_000;

/** The room in a key that the name of a field may need, in bytes. */
const FIELD_BYTES_MIN = 64;

export class RowWrites {
  readonly #collection: string;
  readonly #format: RowFormat;
  readonly #table: Table<RowCell>;
  readonly #me: string;
  readonly #environment: Environment;
  readonly #idBytesMax: number;
  /** A later update resolves the conflicts that a read has shown, also without a subscriber. */
  readonly #readVersions = new Map<string, string>();

  constructor(collection: string, format: RowFormat, table: Table<RowCell>, { me, limits, environment }: RowStore) {
    this.#collection = collection;
    this.#format = format;
    this.#table = table;
    this.#me = me;
    this.#environment = environment;
    this.#idBytesMax = limits.keyBytes - FIELD_BYTES_MIN - idKey(collection).length;
  }

  /** Returns an id, or throws. */
  checkId(method: string, id: unknown): string {
    if (!isName(id)) throw invalidOptions(method, 'an id is a text of whole characters, not empty and without U+0000');
    if (id.length <= this.#idBytesMax && idKey(id).length <= this.#idBytesMax) return id;
    throw new GossipStoreError(
      'KeyTooLong',
      `${method}: the id has more than ${this.#idBytesMax} bytes of UTF-8; use a shorter one`,
    );
  }

  /** Checks the second argument of `insert`. Without an id, it gets a new one. */
  checkInsert(options: string | InsertOptions | undefined): { id: string; ttl: number | undefined } {
    const { id = this.#environment.newId(), ttl } = checkInsert(options);
    return { id: this.checkId('insert', id), ttl };
  }

  /** Notes that the application has read a row. */
  onRead({ id, version, conflicts }: RowCell): void {
    this.#readVersions.delete(id);
    if (version === undefined || conflicts === NO_FIELDS) return;
    this.#readVersions.set(id, version);
    const [oldest] = this.#readVersions.keys();
    if (this.#readVersions.size > READ_VERSIONS_MAX) this.#readVersions.delete(oldest as string);
  }

  insert(method: string, id: string, fields: unknown, ttl: number | undefined): RowWrite {
    return this.#insert(id, this.#initialValues(method, id, fields), ttl);
  }

  #insert(id: string, values: Fields, ttl?: number): RowWrite {
    const bytes = encodeValue(values, 1);
    const inserted = (time: number) => newCell(id, decodeValue(bytes) as Fields, time, this.#me);
    return {
      size: id.length + bytes.length,
      apply: (cell) => cell ?? inserted(this.#environment.now()),
      write: (show, time) => {
        const cell = show && this.#table.hasWindows ? inserted(time) : undefined;
        if (cell) show?.(this.#table, id, (stored) => stored ?? cell);
        return { insert: [this.#collection, id, bytes, ttl] };
      },
    };
  }

  delete(id: string): RowWrite {
    return {
      size: id.length,
      apply: () => undefined,
      write: (show) => {
        const version = show && this.#table.seen(id)?.version;
        show?.(this.#table, id, () => undefined);
        return { delete: [this.#collection, id, version] };
      },
    };
  }

  /** Encodes the changes of an update as they are now. */
  edits(method: string, id: string, changes: unknown): Edit[] {
    const entries = this.#fieldEntries(method, id, changes);
    // A copy of the row repeats the winner of each conflict. That is no choice among the values.
    const conflicts = Object((changes as Fields).id === id && (changes as Fields).conflicts) as Fields<
      readonly FieldSibling[]
    >;
    const isRepeated = ([name, value]: [string, unknown]) =>
      Object.hasOwn(conflicts, name) && areEqual(conflicts[name]?.[0]?.value, value);
    return entries.filter((entry) => !isRepeated(entry)).map(([name, change]) => toEdit(name, change));
  }

  /** Returns whether edits can be made only with the row at hand. */
  needsRow(edits: readonly Edit[]): boolean {
    return this.#format.hasSchema || (this.#format.hasUpgrade && edits.some(({ kind }) => kind !== 'set'));
  }

  /**
   * Returns the edits that the schema makes of these, for a row that has been read. Throws if the
   * row is missing, if an edit does not suit its field, or if the result does not fit the schema.
   */
  checked(method: UpdateMethod, id: string, cell: RowCell | undefined, edits: readonly Edit[]): readonly Edit[] {
    if (!cell && method === 'update') throw this.noSuchRow(id);
    // The engine cannot read the row either. It lets an update repair a damaged field.
    if (cell?.problem !== undefined) return edits;
    const { results, output } = this.#check(method, cell, edits);
    return edits.map((edit) => {
      const value = own(output, edit.name);
      if (results.get(edit.name) === undefined || areEqual(value, results.get(edit.name))) return edit;
      if (edit.kind !== 'assign') return toEdit(edit.name, value);
      const assigned = Object.entries(decodeValue(edit.bytes) as Fields);
      const properties = assigned.map(([name, given]) => [
        name,
        given === undefined ? given : own(value as Fields, name),
      ]);
      return { ...toEdit(edit.name, Object.fromEntries(properties)), kind: edit.kind };
    });
  }

  /**
   * Returns an insert of the values that the schema fills in when these edits create a row, if
   * there are any. As initial values, they lose against the concurrent edits of others.
   */
  fillingInsert(id: string, edits: readonly Edit[]): RowWrite | undefined {
    const { input, output } = this.#check('upsert', undefined, edits);
    const isFilled = (name: string) => !Object.hasOwn(input, name) && edits.every((edit) => edit.name !== name);
    const filled = Object.entries(output).filter(([name]) => isFilled(name));
    const stored = filled.map(([name, value]) => [this.#format.storedName('upsert', name), value]);
    return stored.length > 0 ? this.#insert(id, Object.fromEntries(stored)) : undefined;
  }

  /**
   * Returns an update.
   * @param base returns the row that the caller has seen. Default: the one that subscribers have
   */
  update(method: UpdateMethod, id: string, edits: readonly Edit[], base?: () => RowCell | undefined): RowWrite {
    const orNew = (cell: RowCell | undefined, time: number) =>
      cell ?? (method === 'upsert' ? newCell(id, NO_FIELDS, time, this.#me) : undefined);
    const patch = (results: readonly Result[], time: number) => (before: RowCell | undefined) => {
      const cell = orNew(before, time);
      return cell && results.length > 0 ? withResults(cell, results, time, this.#me) : cell;
    };
    return {
      size: edits.reduce((sum, { name, bytes }) => sum + 2 * id.length + name.length + bytes.length, 0),
      apply: (cell) => patch(this.#plan(id, edits, orNew(cell, 0), cell).results, this.#environment.now())(cell),
      write: (show, time): WriteOperation => {
        const shown = show && this.#table.shown(id);
        const { changes, results } = this.#plan(
          id,
          edits,
          show && orNew(shown, time),
          base ? base() : show && this.#table.seen(id),
        );
        if (results.length > 0 || method === 'upsert') show?.(this.#table, id, patch(results, time));
        return method === 'update'
          ? { update: [this.#collection, id, changes] }
          : { upsert: [this.#collection, id, changes] };
      },
    };
  }

  noSuchRow(id: string): GossipStoreError {
    const message = `${this.#collection} has no row ${id}; it was deleted, or never inserted: use upsert to create it`;
    return new GossipStoreError('NoSuchRow', message);
  }

  /** Returns the resulting values of edits, and the whole row before and after the schema. */
  #check(method: UpdateMethod, cell: RowCell | undefined, edits: readonly Edit[]) {
    const shown = cell ? fieldsOf(this.#format.looseRowOf(cell)) : this.#format.withDefaults(NO_FIELDS);
    const results = new Map(edits.map((edit) => [edit.name, applyEdit(own(shown, edit.name), edit)]));
    const present = [...new Map([...Object.entries(shown), ...results])].filter(([, value]) => value !== undefined);
    const input = this.#format.withDefaults(Object.fromEntries(present));
    return { results, input, output: this.#format.check(method, input, [...results.keys()]) };
  }

  /**
   * Returns the changes for the engine, and the resulting values of the fields that differ.
   * @param shown the row that the results start from, if they are wanted
   * @param seen the row whose values the changes replace, if the caller has seen one
   */
  #plan(id: string, edits: readonly Edit[], shown: RowCell | undefined, seen: RowCell | undefined) {
    const results: Result[] = [];
    const changes = edits.map((edit): EncodedChange => {
      const { name, kind, bytes } = edit;
      const field = this.#format.storedName('update', name);
      const version = seen && versionOf(seen, field);
      const start = this.#startOf(name, field, seen ?? shown, kind);
      const result = shown && this.#resultOf(edit, own(shown.values, field), start?.value);
      const resolvesConflict = kind === 'set' && shown !== undefined && Object.hasOwn(shown.conflicts, field);
      if (result && (!result.isSame || resolvesConflict))
        results.push({ field, value: result.value, version, resolvesConflict });
      const isKept =
        kind === 'set' && result?.isSame && !resolvesConflict && seen === shown && seen === this.#table.seen(id);
      const seenVersion = version ?? this.#readVersions.get(id) ?? '';
      return {
        field,
        kind: isKept ? 'keep' : kind,
        value: bytes,
        fallback: start?.bytes,
        version: seenVersion,
        isBlind: version === undefined,
      };
    });
    return { changes, results };
  }

  /**
   * Returns the value that a missing field shows: one that `upgrade` or the schema adds, or its
   * default.
   */
  #startOf(name: string, field: string, cell: RowCell | undefined, kind: Edit['kind']) {
    const isComputed =
      kind !== 'set' &&
      cell &&
      !Object.hasOwn(cell.values, field) &&
      (this.#format.hasSchema || this.#format.hasUpgrade);
    const value = isComputed ? own((this.#format.quietRowOf(cell) ?? NO_FIELDS) as Fields, name) : undefined;
    return value === undefined ? this.#format.defaultOf(name) : { value, bytes: encodeValue(value) };
  }

  /** Returns `undefined` if the edit does not suit the field. The engine refuses it then. */
  #resultOf(edit: Edit, stored: unknown, start: unknown): { value: unknown; isSame: boolean } | undefined {
    const before = stored === undefined ? start : stored;
    try {
      const value = applyEdit(before, edit);
      return { value, isSame: areEqual(value, value === undefined ? stored : before) };
    } catch {
      return undefined;
    }
  }

  /** Returns the fields to store for a new row, by their stored names. */
  #initialValues(method: string, id: string, fields: unknown): Fields {
    let given = this.#fieldEntries(method, id, fields).filter(([, value]) => value !== undefined);
    if (this.#format.hasSchema) {
      const names = given.map(([name]) => name);
      // The schema sees a file as it is read later.
      const input = this.#format.withDefaults(
        Object.fromEntries(given.map(([name, value]) => [name, asFile(value) ?? value])),
      );
      const output = Object.entries(this.#format.check(method, input, names));
      const isDefault = (name: string) => !names.includes(name) && this.#format.defaultOf(name) !== undefined;
      given = output.filter(([name, value]) => value !== undefined && !isDefault(name));
    }
    return Object.fromEntries(given.map(([name, value]) => [this.#format.storedName(method, name), value]));
  }

  /** Returns the fields of an argument. It may be a copy of a row, and may repeat the id. */
  #fieldEntries(method: string, id: string, fields: unknown): [name: string, value: unknown][] {
    const entries = checkObject(method, 'fields', fields);
    const isRowCopy = RESERVED_FIELDS.every((name) => name === 'id' || Object.hasOwn(fields as object, name));
    const isIgnored = ([name, value]: [string, unknown]) =>
      (isRowCopy && RESERVED_FIELDS.includes(name)) || (name === 'id' && value === id);
    const kept = entries.filter((entry) => !isIgnored(entry));
    for (const [name] of kept) this.#format.storedName(method, name);
    return kept;
  }
}
