/** A row as the application sees it. */
import type { Storable } from '../files/stored-file.js';
import type { OperatorOf } from './operators.js';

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

/** A row is frozen, with its arrays and plain objects. Change it by `update`. */
export type Row<T> = Readonly<T> & RowInfo<T>;

/** The fields of a new row. */
export type NewRow<T> = Partial<T> | { [K in keyof T]?: Storable<T[K]> };

/** New values or operators for some fields. `undefined` removes a field. */
export type RowFields<T> = { [K in keyof T]?: Storable<T[K]> | OperatorOf<NonNullable<T[K]>> | undefined };

/** Changes of a row: some fields, or a function of the row that returns them. */
export type RowChanges<T> = RowFields<T> | ((row: Row<T>) => RowFields<T>);

/** A row with concurrent values, or the updates of a row that was deleted at the same time. */
export interface RowConflict<T> {
  readonly id: string;
  /**
   * Whether the row is deleted. The updates in `fields` then apply if the delete is undone or the
   * id is inserted again. Deleting the row once more discards them.
   */
  readonly deleted: boolean;
  /** As `conflicts` of a row. Of a deleted row, the values of all its updated fields. */
  readonly fields: RowInfo<T>['conflicts'];
}

/** The names that a field cannot have, because every row has these properties. */
export const RESERVED_FIELDS: readonly string[] = [
  'id',
  'updatedAt',
  'updatedBy',
  'conflicts',
] satisfies (keyof RowInfo<unknown>)[];
