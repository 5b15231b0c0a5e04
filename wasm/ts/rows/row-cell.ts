/** A row as it is stored, or as it will be after this tab's own writes. */
import { isPlainObject } from '../basics/built-in.js';
import { decodeValue } from '../data/codec/codec.js';
import { areEqual } from '../data/codec/equal.js';
import { fromBytes } from '../data/codec/payload.js';
import { filesIn } from '../data/values/attachments.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { EncodedRow } from '../gossipstore.js';
import type { Sibling } from '../keys/siblings.js';

/** Fields by their stored names. Read them with `own`, because any name is allowed. */
export type Fields<V = unknown> = Readonly<Record<string, V>>;

export interface RowCell {
  readonly id: string;
  readonly values: Fields;
  readonly conflicts: Fields<readonly Sibling[]>;
  /** The versions of the documents that have updates. */
  readonly documents: Fields<string>;
  /** The time and the writer of the last change. */
  readonly at: number;
  readonly by: string;
  /** In a row with an upgrade: the time and the writer of each field, if they may differ. */
  readonly authors?: Fields<Omit<Sibling, 'value'>> | undefined;
  /** The engine's version of the row. `undefined` if it has not reported the row yet. */
  readonly version: string | undefined;
  /**
   * For each field that shows a pending write of this tab: the row's version before that write. A
   * peer's value that arrives meanwhile is hidden by the pending write, so the user has not seen
   * it. The next write of the field uses this older version, and so does not replace that value.
   */
  readonly fieldVersions?: Fields<string | undefined>;
  /** Why the row cannot be read, if it cannot. */
  readonly problem?: string;
  /** A cache of the row for the application, or of the reason why it is left out. */
  row?: object | string | undefined;
  /** The collection that has made `row`. */
  owner?: {
    readonly replica: string | object;
    readonly collection: string;
    /** Returns the stored fields that `row` does not show, and a copy must keep. */
    hiddenFields(cell: RowCell): Fields;
  };
  /** A cache of the last position in a query, and the name of its order. */
  position?: string;
  index?: string;
}

export const NO_FIELDS: Fields<never> = Object.freeze({});

/** Returns an own property. */
export function own<V>(fields: Fields<V>, name: string): V | undefined {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

/** Decodes a row of the engine. Never throws. */
export function toCell(row: EncodedRow, files: FileSource): RowCell {
  if ('problem' in row) return { ...newCell(row.id, NO_FIELDS, 0, ''), problem: row.problem };
  const { id, at, by, version } = row;
  const conflicts = new Map<string, Sibling[]>();
  for (const { field, value, ...writer } of row.conflicts ?? []) {
    const siblings = conflicts.get(field) ?? [];
    siblings.push({ value: fromBytes(value, files), ...writer });
    conflicts.set(field, siblings);
  }
  try {
    const values = freeze(decodeValue(row.fields, files) as Fields);
    return {
      id,
      values,
      documents: row.documents ? Object.fromEntries(row.documents) : NO_FIELDS,
      conflicts: conflicts.size > 0 ? freeze(Object.fromEntries(conflicts)) : NO_FIELDS,
      at,
      by,
      authors: row.authors && Object.fromEntries(row.authors.map(({ field, by, at }) => [field, { by, at }])),
      version,
    };
  } catch (error) {
    return { ...newCell(id, NO_FIELDS, at, by), version, problem: (error as Error).message };
  }
}

/** Returns a row that this tab inserts. */
export function newCell(id: string, values: Fields, at: number, by: string): RowCell {
  return { id, values: freeze(values), conflicts: NO_FIELDS, documents: NO_FIELDS, at, by, version: undefined };
}

/** Returns the version whose entries a write of this field replaces. */
export function versionOf({ fieldVersions, version }: RowCell, field: string): string | undefined {
  return fieldVersions && Object.hasOwn(fieldVersions, field) ? fieldVersions[field] : version;
}

/** Returns the writer of the value that a field shows, as far as the engine has reported it. */
export function authorOf({ authors, by, at }: RowCell, field: string): Omit<Sibling, 'value'> {
  return (authors && own(authors, field)) ?? { by, at };
}

/** The resulting value of a field, and the version that its write replaces. */
export interface Result {
  readonly field: string;
  readonly value: unknown;
  readonly version: string | undefined;
  readonly resolvesConflict: boolean;
}

/** Returns a cell with other values of some fields. */
export function withResults(cell: RowCell, results: readonly Result[], at: number, by: string): RowCell {
  const values = new Map(Object.entries(cell.values));
  const conflicts = new Map(Object.entries(cell.conflicts));
  const authors = new Map(Object.entries(cell.authors ?? NO_FIELDS));
  for (const { field, value, resolvesConflict } of results) {
    authors.delete(field);
    if (value === undefined) values.delete(field);
    else values.set(field, value);
    if (resolvesConflict) conflicts.delete(field);
  }
  return {
    ...newCell(cell.id, Object.fromEntries(values), Math.max(at, cell.at), by),
    conflicts: conflicts.size > 0 ? Object.fromEntries(conflicts) : NO_FIELDS,
    documents: cell.documents,
    authors: cell.authors && Object.fromEntries(authors),
    version: cell.version,
    fieldVersions: {
      ...cell.fieldVersions,
      ...Object.fromEntries(results.map(({ field, version }) => [field, version])),
    },
    ...(cell.problem !== undefined && { problem: cell.problem }),
  };
}

/** Returns `after` with the values of `before` that are equal, and with its row if all are. */
export function reuse(before: RowCell, after: RowCell): RowCell {
  if (before === after || before.problem !== undefined || after.problem !== undefined) return after;
  let isSame = Object.keys(before.values).length === Object.keys(after.values).length;
  const values = Object.entries(after.values).map(([field, value]) => {
    const old = own(before.values, field);
    // Equal files can belong to different stores. A row that is copied from another store first
    // shows that store's files. They may be deleted there next, so the old value must not stay.
    const isEqual = areEqual(old, value) && (typeof old !== 'object' || haveSameReplicas(old, value));
    isSame &&= isEqual;
    return [field, isEqual ? old : value];
  });
  isSame &&= before.at === after.at && before.by === after.by && areConflictsEqual(before, after);
  isSame &&= areEqual(before.documents, after.documents);
  return { ...after, values: Object.fromEntries(values), row: isSame ? before.row : undefined };
}

function haveSameReplicas(a: unknown, b: unknown): boolean {
  const theirs = filesIn(b);
  return filesIn(a).every(({ replica }, i) => replica === theirs[i]?.replica);
}

function areConflictsEqual(a: RowCell, b: RowCell): boolean {
  const [ours = [], theirs = []] = [a, b].map(({ conflicts }) =>
    Object.entries(conflicts).flatMap(([field, siblings]) =>
      siblings.flatMap(({ value, by, at }) => [field, value, by, at]),
    ),
  );
  return ours.length === theirs.length && ours.every((value, i) => areEqual(value, theirs[i]));
}

/** Freezes the arrays and plain objects in a value. */
export function freeze<T>(value: T): T {
  if (Object.isFrozen(value) || !(Array.isArray(value) || isPlainObject(value))) return value;
  for (const item of Object.values(value)) if (typeof item === 'object') freeze(item);
  return Object.freeze(value);
}
