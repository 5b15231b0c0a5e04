/**
 * Checks and encodes the writes of rows, and computes the rows that views show until they are
 * stored.
 */

import { isPlainObject } from '../basics/built-in.js';
import { checkFlag, checkObject, checkOptions, checkTtl, invalidOptions } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import type { Environment } from '../basics/platform/environment.js';
import { decodeValue, encodeValue } from '../data/codec/codec.js';
import { areEqual } from '../data/codec/equal.js';
import { FILE_DEPTH_OF_PROPERTY } from '../data/codec/format.js';
import { snapshot } from '../data/codec/snapshot.js';
import { asFile } from '../data/values/attachments.js';
import { type FileSource, StoredFile } from '../data/values/stored-file.js';
import { type CollectionDefinition, isName } from '../definitions/collection-definition.js';
import { fieldsOf, type RowFormat } from '../definitions/row-format.js';
import { isRecord } from '../definitions/upgrade.js';
import { DocumentCopy, DocumentHandle } from '../documents/document-handle.js';
import type { Limits, WriteOperation } from '../gossipstore.js';
import { rowKey } from '../hosts/requests/operation.js';
import { idKey } from '../hosts/requests/row-request.js';
import { pendingCopies, sourceCells, untilCopied } from '../rows/copies.js';
import type { Inserted, InsertOptions } from '../rows/row.js';
import { isRowCopy, RESERVED_FIELDS } from '../rows/row.js';
import { type Fields, NO_FIELDS, newCell, own, type RowCell, withResults } from '../rows/row-cell.js';
import type { Table } from '../views/table.js';
import type { Editors } from '../writes/editors.js';
import { postpone } from '../writes/postponed.js';
import type { Access, Write } from '../writes/writer.js';
import { type Edit, toEdit } from './edit.js';
import { changedFields } from './form.js';
import { checkEdits, resolveEdits } from './resolve-edits.js';
import { type Knowledge, type Planned, planChanges, planUpdate, type UpdateMethod } from './update-plan.js';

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
  readonly editors: Editors;
}

/** The argument of an insert, without references to the row that it may be a copy of. */
export interface Detached {
  /** It has a `DocumentCopy` of each document. */
  readonly row: unknown;
  /** The stored fields of the original that the application does not see. */
  readonly hidden?: Fields | undefined;
}

/** For how many rows the version is remembered at which a read has shown their conflicts. */
const READ_VERSIONS_MAX = 10_000;

/** The room in a key that the name of a field may need, in bytes. */
const FIELD_BYTES_MIN = 64;

/** The documents of a new row, by their names. */
export type NewDocuments = readonly [name: string, DocumentCopy][];

export class RowWrites {
  readonly #collection: string;
  readonly #format: RowFormat;
  readonly #definition: CollectionDefinition;
  readonly #replica: FileSource['replica'];
  readonly #table: Table<RowCell>;
  readonly #me: string;
  readonly #environment: Environment;
  readonly #editors: Editors;
  readonly #idBytesMax: number;
  /** A later update resolves the conflicts that a read has shown, also without a subscriber. */
  readonly #readVersions = new Map<string, string>();

  constructor(
    collection: string,
    format: RowFormat,
    table: Table<RowCell>,
    { me, limits, environment, files, editors }: RowStore,
  ) {
    this.#collection = collection;
    this.#format = format;
    this.#definition = format.definition;
    this.#replica = files.replica;
    this.#table = table;
    this.#me = me;
    this.#environment = environment;
    this.#editors = editors;
    this.#idBytesMax = limits.keyBytes - FIELD_BYTES_MIN - idKey(collection).length;
  }

  /** Returns an id, or throws. */
  checkId(method: string, id: unknown): string {
    if (typeof id !== 'string')
      throw invalidOptions(method, `the id is of type ${typeof id}; pass the \`id\` of a row or of an insert`);
    if (!isName(id)) throw invalidOptions(method, 'an id is a text of whole characters, not empty and without U+0000');
    if (id.length <= this.#idBytesMax && idKey(id).length <= this.#idBytesMax) return id;
    throw new GossipStoreError(
      'InvalidKey',
      `${method}: the id has more than ${this.#idBytesMax} bytes of UTF-8; use a shorter one`,
    );
  }

  /** Returns the id that a new row names, or else a new one. It is not checked yet. */
  idOf(row: unknown): string {
    const given = (row as { id?: string } | undefined)?.id;
    return given === undefined ? this.#environment.newId() : given;
  }

  /** Notes that the application has read a row. */
  onRead({ id, version, conflicts }: RowCell): void {
    this.#readVersions.delete(id);
    if (version === undefined || (conflicts === NO_FIELDS && this.#definition.upgrades.size === 0)) return;
    this.#readVersions.set(id, version);
    const [oldest] = this.#readVersions.keys();
    if (this.#readVersions.size > READ_VERSIONS_MAX) this.#readVersions.delete(oldest as string);
  }

  /**
   * Takes from a new row what a later `snapshot` would lose: its documents as they are now, and the
   * hidden fields of its original.
   * @param read reads the documents of this store, inside a transaction
   */
  detach(method: string, row: unknown, options: InsertOptions | undefined, read?: Access['read']): Detached {
    if (!isPlainObject(row)) return { row };
    let copied = row;
    for (const [name, value] of Object.entries(row)) {
      const format = this.#definition.docs.get(name);
      if (value instanceof DocumentHandle)
        copied = { ...copied, [name]: value.copy(format, value.replica === this.#replica ? read : undefined) };
      else if (format && value !== undefined) {
        const update = format.encode(value, options?.ifMissing === true);
        if (!update)
          throw new GossipStoreError(
            'InvalidRow',
            `${method}: \`${name}\` is a document; pass a \`Y.Doc\` or the document of a row`,
          );
        copied = { ...copied, [name]: new DocumentCopy([update]) };
      } else if (isPlainObject(value) && Object.values(value).some(isNewFile)) {
        // Only a copy of a row brings files inside an object. This throws, as it does for `update`.
        toEdit(name, value);
      }
    }
    const source = sourceCells.get(row.conflicts as object);
    return { row: copied, hidden: source?.owner?.hiddenFields(source) };
  }

  /** Separates the contents for the documents of an upsert from its other fields. */
  takeDocuments(fields: unknown): [fields: unknown, documents: NewDocuments] {
    const isContent = ([name, value]: [string, unknown]) =>
      this.#definition.docs.has(name) && value !== undefined && !(value instanceof DocumentHandle);
    const entries = isPlainObject(fields) ? Object.entries(fields) : [];
    if (!entries.some(isContent)) return [fields, []];
    const { row } = this.detach('upsert', Object.fromEntries(entries.filter(isContent)), { ifMissing: true });
    return [Object.fromEntries(entries.filter((entry) => !isContent(entry))), Object.entries(row as object)];
  }

  insert(method: string, id: string, { row, hidden }: Detached, options: InsertOptions): RowWrite {
    const given = this.#fieldEntries(method, this.checkId(method, id), row).filter(([, value]) => value !== undefined);
    const values = given.filter(([, value]) => !(value instanceof DocumentCopy));
    const documents = given.filter((entry): entry is [string, DocumentCopy] => entry[1] instanceof DocumentCopy);
    const initial = this.#initialValues(method, values);
    return this.#insert(id, hidden ? { ...hidden, ...initial } : initial, documents, options);
  }

  #insert(id: string, values: Fields, documents: NewDocuments, { ttl, ifMissing = false }: InsertOptions): RowWrite {
    const bytes = encodeValue(values, FILE_DEPTH_OF_PROPERTY);
    this.#format.beforeWrite(Object.keys(values));
    const inserted = (time: number) => newCell(id, decodeValue(bytes) as Fields, time, this.#me);
    const operation = (updates: readonly (readonly Uint8Array[])[]): WriteOperation => {
      const named = documents.flatMap(([name], i) =>
        (updates[i] ?? []).map((update): [string, Uint8Array] => [this.#definition.storedName('insert', name), update]),
      );
      return { insert: [this.#collection, id, bytes, ttl, ifMissing, named] };
    };
    const updates = documents.map(([, copy]) => copy.updates);
    const complete = updates.every(Array.isArray) ? operation(updates as Uint8Array[][]) : undefined;
    return {
      size: complete
        ? (updates as Uint8Array[][]).flat().reduce((sum, { length }) => sum + length, id.length + bytes.length)
        : Number.POSITIVE_INFINITY,
      apply: (cell) => cell ?? inserted(this.#environment.now()),
      write: (show, time) => {
        const cell = show && this.#table.hasWindows ? inserted(time) : undefined;
        const mayExist = ifMissing && this.#table.shown(id) === 'unknown';
        if (cell) show?.(this.#table, id, mayExist ? 'unknown' : (stored) => stored ?? cell);
        return complete ?? postpone(operation([]), Promise.all(updates).then(operation));
      },
    };
  }

  /** @param copies those that were pending at the call */
  delete(id: string, copies = pendingCopies()): RowWrite {
    const copied = untilCopied(`the row ${id} was not deleted`, this.#replica, rowKey(this.#collection, id), copies);
    return {
      size: id.length,
      apply: () => undefined,
      write: (show) => {
        this.#editors.supersede(rowKey(this.#collection, id));
        const operation: WriteOperation = { delete: [this.#collection, id, show && this.#table.seen(id)?.version] };
        show?.(this.#table, id, () => undefined);
        if (!copied) return operation;
        return postpone(
          operation,
          copied.then(() => operation),
        );
      },
    };
  }

  /**
   * Returns the argument of an update without the properties that every row has. Throws if it is a
   * copy of the row itself: its unchanged fields would overwrite the later changes of others.
   */
  withoutRowInfo(method: string, id: string, changes: unknown): unknown {
    if (!isRowCopy(changes)) return changes;
    const { id: sourceId = changes.id ?? id, owner } = sourceCells.get(changes.conflicts) ?? {};
    const isElsewhere = owner && (owner.replica !== this.#replica || owner.collection !== this.#collection);
    if (sourceId === id && !isElsewhere) throw copyOfOwnRow(method, 'the changes are a copy of the row');
    return changedFields(method, changes, () => false);
  }

  /** Calls the function of an update. If it returns a copy of its row, only the changes count. */
  editsBy(method: string, cell: RowCell, change: (row: never) => unknown): Edit[] {
    const row = this.#format.looseRowOf(cell);
    // A copy, because the function may change a set or a date in place.
    const before = snapshot(fieldsOf(row));
    const result = change(row as never);
    if (!isRowCopy(result) || (result.id ?? cell.id) !== cell.id) return this.edits(method, cell.id, result);
    if (result.updatedAt !== row.updatedAt || (sourceCells.get(result.conflicts) ?? cell) !== cell)
      throw copyOfOwnRow(method, 'the function has returned a copy of another row than its argument');
    const changed = changedFields(method, result, (name, value) => areEqual(own(before, name), value));
    return this.edits(method, cell.id, changed);
  }

  /** Encodes the changes of an update as they are now. */
  edits(method: string, id: string, changes: unknown): Edit[] {
    const entries = this.#fieldEntries(method, id, this.withoutRowInfo(method, id, changes)).filter(([name, value]) => {
      if (!(value instanceof DocumentHandle || this.#definition.docs.has(name))) return true;
      const target = { collection: this.#collection, id, field: this.#definition.storedName(method, name) };
      if (value instanceof DocumentHandle && value.isAt(this.#replica, target)) return false;
      throw new GossipStoreError(
        'InvalidRow',
        `${method}: the document \`${name}\` cannot be replaced; edit it by \`open\`, or copy it by \`insert\``,
      );
    });
    return entries.map(([name, change]) => toEdit(name, change));
  }

  /**
   * Returns the edits to store for these, for a row that has been read. Throws if an edit does not
   * suit its field, or if the result does not fit the schema.
   * @param isSeen whether the caller is known to have seen this state, with its conflicts
   */
  resolve(
    method: UpdateMethod,
    id: string,
    cell: RowCell | undefined,
    edits: readonly Edit[],
    isSeen: boolean,
  ): readonly Edit[] {
    const seenVersion = this.seen(id)?.version ?? this.#readVersions.get(id);
    return resolveEdits(method, this.#format, cell, edits, isSeen || seenVersion === cell?.version);
  }

  /** Returns a row as its subscribers have it. */
  seen(id: string): RowCell | undefined {
    return this.#table.seen(id);
  }

  /**
   * Returns an insert of the values that the schema fills in when these edits create a row, and of
   * the records of its upgrades, with its documents. As initial values, they lose against the
   * concurrent edits of others.
   */
  fillingInsert(id: string, edits: readonly Edit[], documents: NewDocuments): RowWrite | undefined {
    const { input, output } = checkEdits('upsert', this.#format, undefined, edits);
    const isFilled = (name: string) => !Object.hasOwn(input, name) && edits.every((edit) => edit.name !== name);
    const filled = Object.entries(output).filter(([name]) => isFilled(name));
    const stored = filled.map(([name, value]) => [this.#definition.storedName('upsert', name), value]);
    stored.push(...this.#initialRecords());
    if (stored.length + documents.length === 0) return undefined;
    return this.#insert(id, Object.fromEntries(stored), documents, { ifMissing: true });
  }

  /** Plans an update that is no part of a transaction or a batch. */
  plan(method: UpdateMethod, id: string, edits: readonly Edit[], isBusy: boolean) {
    const known = this.#knowledge(method, id);
    const plan = planUpdate(this.#format, method, edits, known, isBusy);
    if (plan.route === 'readFirst') return plan;
    this.#format.beforeWrite(plan.edits.map(({ name }) => name));
    return { route: plan.route, write: this.#toWrite(method, id, plan, known) };
  }

  /**
   * Returns an update of a transaction or a batch, which is planned when it is sent.
   * @param read has the row that the transaction has read. Default: the one that subscribers have
   * @param hasSuperseded whether the caller has called `supersedeEditors` already
   */
  update(
    method: UpdateMethod,
    id: string,
    edits: readonly Edit[],
    read?: Pick<Knowledge, 'seen'>,
    hasSuperseded = false,
  ): RowWrite {
    this.#format.beforeWrite(edits.map(({ name }) => name));
    return {
      size: edits.reduce((sum, { name, bytes }) => sum + 2 * id.length + name.length + bytes.length, 0),
      apply: (cell) => {
        const planned = planChanges(this.#format, edits, { shown: this.#orNew(method, id, cell, 0), seen: cell });
        return this.#patch(method, id, planned, this.#environment.now())(cell);
      },
      write: (show, time, receipt) => {
        const known = {
          ...(show ? this.#knowledge(method, id) : { readVersion: this.#readVersions.get(id) }),
          ...read,
        };
        const planned = planChanges(this.#format, edits, known);
        return this.#toWrite(method, id, planned, known, hasSuperseded)(show, time, receipt);
      },
    };
  }

  /** Tells the editors of these fields that they are written, unless the edits are their own. */
  supersedeEditors(id: string, edits: readonly Edit[]): void {
    this.#editors.supersede(rowKey(this.#collection, id), (edited) =>
      edits.some(
        ({ name, origin }) =>
          origin !== (edited as object) &&
          !isRecord(name) &&
          this.#definition.storedName('update', name) === edited.field,
      ),
    );
  }

  noSuchRow(id: string): GossipStoreError {
    const message = `${this.#collection} has no row ${id}; it was deleted, or never inserted: use upsert to create it`;
    return new GossipStoreError('NoSuchRow', message);
  }

  /** Returns what views know of a row. An upsert begins with an empty one only if there is none. */
  #knowledge(method: UpdateMethod, id: string): Knowledge {
    const cell = this.#table.shown(id);
    const shown = cell === 'unknown' ? undefined : this.#orNew(method, id, cell, 0);
    return { shown, seen: this.#table.seen(id), readVersion: this.#readVersions.get(id) };
  }

  #orNew(method: UpdateMethod, id: string, cell: RowCell | undefined, time: number): RowCell | undefined {
    return cell ?? (method === 'upsert' ? newCell(id, NO_FIELDS, time, this.#me) : undefined);
  }

  #patch(method: UpdateMethod, id: string, { results }: Planned, time: number) {
    return (before: RowCell | undefined) => {
      const cell = this.#orNew(method, id, before, time);
      return cell && results.length > 0 ? withResults(cell, results, time, this.#me) : cell;
    };
  }

  #toWrite(method: UpdateMethod, id: string, planned: Planned, known: Knowledge, hasSuperseded = false) {
    const { edits, changes, results } = planned;
    return ((show, time, receipt) => {
      const origin = edits[0]?.origin;
      if (origin) origin.receipt = receipt;
      if (!hasSuperseded) this.supersedeEditors(id, edits);
      if (results.length > 0 || method === 'upsert')
        show?.(this.#table, id, known.shown ? this.#patch(method, id, planned, time) : 'unknown');
      return method === 'update'
        ? { update: [this.#collection, id, changes] }
        : { upsert: [this.#collection, id, changes] };
    }) satisfies Write;
  }

  /** Returns the fields to store for a new row, by their stored names. */
  #initialValues(method: string, given: [name: string, value: unknown][]): Fields {
    const definition = this.#definition;
    let entries = given;
    if (definition.validator) {
      const names = given.map(([name]) => name);
      const output = Object.entries(
        this.#format.check(method, definition.withDefaults(Object.fromEntries(given)), names),
      );
      const isDefault = (name: string) => !names.includes(name) && definition.defaults.has(name);
      entries = output.filter(([name, value]) => value !== undefined && !isDefault(name));
    }
    const stored = entries.map(([name, value]) => [definition.storedName(method, name), value]);
    return Object.fromEntries([...stored, ...this.#initialRecords()]);
  }

  /**
   * A new row has the records of all upgrades, so that older versions know which fields it lacks.
   */
  #initialRecords(): [record: string, encodings: Uint8Array[]][] {
    return [...this.#definition.upgrades.values()].flatMap((upgrade) => upgrade.recordsFor(undefined, false));
  }

  /** Returns the fields of an argument. It may be a copy of a row, and may repeat the id. */
  #fieldEntries(method: string, id: string, fields: unknown): [name: string, value: unknown][] {
    const entries = checkObject(method, 'fields', fields);
    const isCopy = isRowCopy(fields);
    const isIgnored = ([name, value]: [string, unknown]) =>
      (isCopy && RESERVED_FIELDS.includes(name)) || (name === 'id' && (value ?? id) === id);
    const kept = entries.filter((entry) => !isIgnored(entry));
    for (const [name] of kept) this.#definition.storedName(method, name);
    return kept;
  }
}

export function checkInsert(method: string, options: InsertOptions | undefined): InsertOptions {
  if (typeof options === 'string') throw invalidOptions(method, 'the id belongs into the row: `insert({ id, … })`');
  const { ttl, ifMissing } = checkOptions(method, options, ['ttl', 'ifMissing']);
  return { ttl: checkTtl(method, ttl), ifMissing: checkFlag(method, 'ifMissing', ifMissing) };
}

export function toInserted(id: string, done: Promise<unknown>): Inserted {
  return Object.assign(
    done.then(() => ({ id })),
    { id },
  );
}

/** An upsert that writes a document back must not create its row again, without the content. */
export function upsertMethod(fields: unknown): UpdateMethod {
  return Object.values(Object(fields)).some((value) => value instanceof DocumentHandle) ? 'update' : 'upsert';
}

function isNewFile(value: unknown): boolean {
  return !(value instanceof StoredFile) && asFile(value) !== undefined;
}

function copyOfOwnRow(method: string, problem: string): GossipStoreError {
  const remedy = 'pass only the changed fields, or open `form(row)` and call its `save`';
  return invalidOptions(method, `${problem}, which would revert the later changes of others; ${remedy}`);
}
