/** A row as the application sees it. */
import type { Edit, RowState } from './row-state.js';

/** One of several concurrent values of a field. */
export interface FieldSibling<T = unknown> {
  readonly value: T;
  /** The writer; see `GossipStore.me`. */
  readonly by: string;
  /** When it was written, in milliseconds since 1970 by the writer's clock. */
  readonly at: number;
}

/** The properties of every row beside its fields. */
export interface RowInfo<T> {
  readonly id: string;
  /** When the row was last edited, in milliseconds since 1970 by the writer's clock. */
  readonly updatedAt: number;
  /** The last writer; see `GossipStore.me`. */
  readonly updatedBy: string;
  /**
   * The fields that several people have edited at the same time, each with all its values. The
   * first is the one that the row shows. Setting the field resolves the conflict.
   */
  readonly conflicts: { readonly [K in keyof T]?: readonly FieldSibling<T[K]>[] };
}

export type Row<T> = Readonly<T> & RowInfo<T>;

/** The names that a field cannot have, because every row has these properties. */
export const RESERVED_FIELDS: readonly string[] = [
  'id',
  'updatedAt',
  'updatedBy',
  'conflicts',
] satisfies (keyof RowInfo<unknown>)[];

/** The length of the replica id at the start of a writer's name. */
const REPLICA_ID_LENGTH = 11;

const replicaIdOf = ({ writer }: Edit) => writer.slice(0, REPLICA_ID_LENGTH);

const NO_CONFLICTS = Object.freeze({});

/** Makes a row from its state. `counters` are its fields that are counters. */
export function toRow<T>(id: string, state: RowState, counters: ReadonlyMap<string, unknown>): Row<T> {
  const fields: Record<string, unknown> = {};
  const conflicts: Record<string, readonly FieldSibling[]> = {};
  let lastEdit: Edit = { writer: '', time: 0 };
  for (const [name, versions] of state.fields) {
    const distinct = versions.filter(
      ({ value }, i) => !versions.slice(0, i).some((earlier) => areEqual(earlier.value, value)),
    );
    fields[name] = distinct[0]?.value;
    if (distinct.length > 1) {
      conflicts[name] = distinct.map(({ value, edit }) => ({ value, by: replicaIdOf(edit), at: edit.time }));
    }
    for (const { edit } of versions) if (edit.time > lastEdit.time) lastEdit = edit;
  }
  for (const [name, sum] of counters) fields[name] = sum;
  const hasConflicts = Object.keys(conflicts).length > 0;
  return {
    ...fields,
    id,
    updatedAt: lastEdit.time,
    updatedBy: replicaIdOf(lastEdit),
    conflicts: hasConflicts ? conflicts : NO_CONFLICTS,
  } as Row<T>;
}

/** Whether two values look the same to a reader: plain values and lists are compared by content. */
export function areEqual(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  const prototype = Object.getPrototypeOf(a);
  if (prototype !== Object.getPrototypeOf(b)) return false;
  if (prototype !== Object.prototype && prototype !== Array.prototype) return false;
  const [ours, theirs] = [Object.entries(a), b as Record<string, unknown>];
  return ours.length === Object.keys(b).length && ours.every(([name, value]) => areEqual(value, theirs[name]));
}
