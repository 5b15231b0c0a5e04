/**
 * The state of a row: an observed-remove map whose fields merge one by one.
 *
 * Each row is one entry of the store. Concurrent edits of a row are siblings of that entry, and
 * each sibling is a whole row. `merge` joins them: of each field, the versions remain that no other
 * sibling has replaced. A row is deleted with its entry, so an edit made at the same time brings
 * the whole row back.
 *
 * The technique is that of dotted version vector sets (Preguiça et al., "Dotted Version Vectors",
 * 2010), with a writer's time in place of its event numbers.
 */

/** The write that set a field. */
export interface Edit {
  /** The writer: `by` and a random suffix, new each time a tab opens the store. */
  readonly writer: string;
  /**
   * When it was written, in milliseconds since 1970 by the writer's clock. Higher than that of
   * every earlier edit of the row by this writer, so it identifies the edit, too.
   */
  readonly time: number;
}

/** One value of a field. Concurrent edits leave several. */
export interface Version {
  readonly value: unknown;
  readonly edit: Edit;
}

export interface RowState {
  /** The versions of each field, the winner first. */
  readonly fields: ReadonlyMap<string, readonly Version[]>;
  /** For each writer, the time of its last edit that this state includes. */
  readonly seen: ReadonlyMap<string, number>;
}

/**
 * How many writers a row remembers, beside those of its current versions. If the
 * replaced edit of a forgotten one returns from a device that was offline ever since, it shows as a
 * conflict. No edit is lost.
 */
const WRITERS_MAX = 24;

export const EMPTY_ROW: RowState = { fields: new Map(), seen: new Map() };

/** Joins two states of a row. The result has every version that neither state has replaced. */
export function merge(a: RowState, b: RowState): RowState {
  const fields = new Map<string, readonly Version[]>();
  for (const name of new Set([...a.fields.keys(), ...b.fields.keys()])) {
    const [ours, theirs] = [a.fields.get(name) ?? [], b.fields.get(name) ?? []];
    const kept = [
      ...ours.filter((version) => contains(theirs, version) || !hasSeen(b, version)),
      ...theirs.filter((version) => !contains(ours, version) && !hasSeen(a, version)),
    ];
    if (kept.length > 0) fields.set(name, kept.sort(newestFirst));
  }
  const seen = new Map(a.seen);
  for (const [writer, time] of b.seen) seen.set(writer, Math.max(time, seen.get(writer) ?? 0));
  return { fields, seen };
}

/**
 * Sets fields; `undefined` removes one. Replaces all versions of these fields, and leaves the
 * others as they are.
 */
export function edit(row: RowState, changes: Readonly<Record<string, unknown>>, writer: string, now: number): RowState {
  const time = Math.max(now, (row.seen.get(writer) ?? 0) + 1);
  const fields = new Map(row.fields);
  for (const [name, value] of Object.entries(changes)) {
    if (value === undefined) fields.delete(name);
    else fields.set(name, [{ value, edit: { writer, time } }]);
  }
  return { fields, seen: new Map(row.seen).set(writer, time) };
}

function hasSeen({ seen }: RowState, { edit: { writer, time } }: Version): boolean {
  return (seen.get(writer) ?? 0) >= time;
}

function contains(versions: readonly Version[], { edit: { writer, time } }: Version): boolean {
  return versions.some(({ edit }) => edit.writer === writer && edit.time === time);
}

function newestFirst(a: Version, b: Version): number {
  return b.edit.time - a.edit.time || (a.edit.writer < b.edit.writer ? 1 : -1);
}

/** The name under which a stored row has its metadata. Fields have other names. */
const META_KEY = '';

/**
 * A row as it is stored: its fields by name, as a plain read shows them, and the metadata.
 *
 * The metadata lists the edits as `[writer, time, writer, time, …]`: first those of the current
 * versions, then the last of every other known writer. `editIndexes` gives the edit of each field
 * that is not of the first edit, by its index. `conflicts` lists the other versions of fields in
 * conflict, each with the index of its edit.
 */
interface StoredRow {
  [field: string]: unknown;
  [META_KEY]: readonly [
    edits: readonly (string | number)[],
    editIndexes?: Readonly<Record<string, number>>,
    conflicts?: Readonly<Record<string, readonly unknown[]>>,
  ];
}

/** Converts a state to the value that is stored. */
export function toStored({ fields, seen }: RowState): StoredRow {
  const edits: (string | number)[] = [];
  const indexOf = ({ writer, time }: Edit): number => {
    for (let i = 0; i < edits.length; i += 2) if (edits[i] === writer && edits[i + 1] === time) return i / 2;
    return edits.push(writer, time) / 2 - 1;
  };
  const editIndexes: Record<string, number> = {};
  const conflicts: Record<string, unknown[]> = {};
  const row: Record<string, unknown> = {};
  for (const [name, [winner, ...others]] of fields) {
    if (!winner) continue;
    row[name] = winner.value;
    const index = indexOf(winner.edit);
    if (index > 0) editIndexes[name] = index;
    if (others.length > 0) conflicts[name] = others.flatMap(({ value, edit }) => [value, indexOf(edit)]);
  }
  const current = new Map<string, number>();
  for (let index = 0; index < edits.length; index += 2) {
    const [writer, time] = [edits[index] as string, edits[index + 1] as number];
    current.set(writer, Math.max(time, current.get(writer) ?? 0));
  }
  const others = [...seen].filter(([writer, time]) => time > (current.get(writer) ?? 0));
  others.sort(([, a], [, b]) => b - a);
  for (const [writer, time] of others.slice(0, WRITERS_MAX)) edits.push(writer, time);
  const hasConflicts = Object.keys(conflicts).length > 0;
  const meta = hasConflicts
    ? [edits, editIndexes, conflicts]
    : Object.keys(editIndexes).length > 0
      ? [edits, editIndexes]
      : [edits];
  return { ...row, [META_KEY]: meta as unknown as StoredRow[typeof META_KEY] };
}

/** The edit of fields without readable metadata. Every other edit replaces it. */
const UNKNOWN_EDIT: Edit = { writer: '', time: 0 };

/**
 * Reads a stored value. Returns `undefined` if it is no row. Metadata that makes no sense, which
 * only a misbehaving member writes, is ignored.
 */
export function fromStored(value: unknown): RowState | undefined {
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype)
    return undefined;
  const { [META_KEY]: meta, ...row } = value as Partial<StoredRow>;
  const [stored, editIndexes, conflicts] = (Array.isArray(meta) ? meta : []) as Partial<StoredRow[typeof META_KEY]>;
  const edits: Edit[] = [];
  const seen = new Map<string, number>();
  for (let index = 0; Array.isArray(stored) && index < stored.length; index += 2) {
    const [writer, time] = [stored[index], stored[index + 1]];
    if (typeof writer !== 'string' || !Number.isSafeInteger(time)) break;
    edits.push({ writer, time: time as number });
    seen.set(writer, Math.max(time as number, seen.get(writer) ?? 0));
  }
  const fields = new Map<string, readonly Version[]>();
  for (const [name, value] of Object.entries(row)) {
    const versions = [{ value, edit: edits[Number(editIndexes?.[name] ?? 0)] ?? UNKNOWN_EDIT }];
    const others = conflicts?.[name];
    for (let index = 0; Array.isArray(others) && index < others.length; index += 2) {
      const edit = edits[Number(others[index + 1])];
      if (edit) versions.push({ value: others[index], edit });
    }
    fields.set(name, versions);
  }
  return { fields, seen };
}
