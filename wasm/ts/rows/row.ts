/** A row as the application sees it. */

import type { StoredDoc } from '../data/values/stored-doc.js';
import type { Read, Written } from '../data/values/value-types.js';
import type { ExpiryOptions, Sibling } from '../keys/siblings.js';
import type { FieldOperator, OperatorOf } from './operators.js';

/** The properties of every row beside its fields. */
export interface RowInfo<T> {
  readonly id: string;
  /** When the row was last edited, in milliseconds since 1970 by the writer's clock. */
  readonly updatedAt: number;
  /** The last writer; see `GossipStore.me`. */
  readonly updatedBy: string;
  /**
   * The fields that several people have edited at the same time, each with all its values. The
   * first is the one that the row shows. Setting the field resolves the conflict. With a
   * validator, it has only the values that this accepts; see `RowConflict.unverified`.
   *
   * An update resolves the values that this tab has read: by a query, from `view.current`, or in a
   * subscriber. Equal values show as one.
   */
  readonly conflicts: { readonly [K in keyof T]?: readonly Sibling<Read<T[K]>>[] };
}

/** A row as it is read. It is frozen, with its arrays and plain objects: change it by `update`. */
export type Row<T> = { readonly [K in keyof T]: Read<T[K]> } & RowInfo<T>;

/** The fields of a new row. Its `id` is any text without U+0000, by default a new one. */
export type NewRow<New> = { [K in keyof New]: Written<New[K]> } & { id?: string | undefined };

export interface InsertOptions extends ExpiryOptions {
  /**
   * Whether to do nothing if the row exists. Default: the call rejects with `RowExists`.
   *
   * The values of such an insert lose against those of any update or plain insert. So each device
   * may insert the same row at its start without overwriting edits. Like all values, they win
   * against a concurrent removal of the field. Views show the row only when it is known to be new.
   */
  ifMissing?: boolean | undefined;
}

/** The promise of an insert. Its `id` is there at once. */
export type Inserted = Promise<{ readonly id: string }> & { readonly id: string };

/** A new value or an operator. A document can only be written back. */
type FieldChange<V> = V extends StoredDoc ? V : Written<V> | OperatorOf<V> | FieldOperator<'confirm', Written<V>>;

/** New values or operators for all required fields, and contents for the documents of a new row. */
export type RowFields<New> = { [K in keyof New]: FieldChange<New[K]> | Written<New[K]> };

/** New values or operators for some fields. `undefined` removes a field. */
export type RowChanges<New> = { [K in keyof New]?: FieldChange<New[K]> | undefined };

/**
 * Refuses unknown names, and `undefined` for a required field.
 * @typeParam Copy the mistake of passing a copy of a row; `never` allows that
 */
export type Exact<Changes, New, Copy = never> = [Mistakes<Changes, New, Copy>[keyof Changes]] extends [never]
  ? Changes
  : NoInfer<{
      [K in keyof Changes]: [Mistakes<Changes, New, Copy>[K]] extends [never]
        ? Changes[K]
        : Mistakes<Changes, New, Copy>[K];
    }>;

type UseForm = 'a copy of a row; save it by `form(row).save(values)`';

/** The argument of `update`. Only its function may return a copy of the row. */
export type Update<Changes, T, New> = Exact<Changes, New, UseForm> | ((row: Row<T>) => Exact<Changes, New>);

/** Refuses a copy of a row, if the collection has a type. */
export type NoRowCopy<New> = string extends keyof New ? unknown : { readonly conflicts?: UseForm };

// biome-ignore format: one case on each line
type Mistakes<Changes, New, Copy> = {
  [K in keyof Changes]-?:
    string extends K ? never
    : K extends 'conflicts' ? Copy
    : K extends keyof RowInfo<New> ? never
    : K extends keyof New
      ? undefined extends New[K] ? never : undefined extends Changes[K] ? MayRemove<Changes, K> : never
    : 'no field of this collection';
};

/** A value of the type `RowChanges` or `any` passes, although it may hold `undefined`. */
type MayRemove<Changes, K extends keyof Changes> = unknown extends Changes[K]
  ? never
  : object extends Pick<Changes, K>
    ? never
    : 'a required field';

/** A row with concurrent values, a row that is left out, or the updates of a deleted row. */
export interface RowConflict<T> {
  readonly id: string;
  /**
   * Whether the row is deleted. The updates in `fields` then apply if the delete is undone or the
   * id is inserted again. Deleting the row once more discards them.
   */
  readonly deleted: boolean;
  /** As `conflicts` of a row. Of a deleted row, the values of all its updated fields. */
  readonly fields: RowInfo<T>['conflicts'];
  /**
   * The values that `fields` leaves out, if any: the validator refuses them, or cannot check them
   * without the rest of their row. They may have any types. Setting the field discards them.
   */
  readonly unverified?: Readonly<Record<string, readonly Sibling[]>>;
  /**
   * Set if queries leave the row out: it does not fit the validator, a newer version has replaced
   * one of its fields, or it cannot be read. An `update` that makes it fit brings it back.
   */
  readonly invalid?: {
    /** A text for developers. */
    readonly reason: string;
    /** All fields of the row, which may have any types. None if it cannot be read. */
    readonly values: Readonly<Record<string, unknown>>;
  };
}

/** The names that a field cannot have, because every row has these properties. */
export const RESERVED_FIELDS: readonly string[] = [
  'id',
  'updatedAt',
  'updatedBy',
  'conflicts',
] satisfies (keyof RowInfo<unknown>)[];

/** Returns whether an argument has the properties of a row that was read. It may lack the id. */
export function isRowCopy(fields: unknown): fields is Partial<RowInfo<unknown>> & { readonly conflicts: object } {
  const has = (name: string) => name === 'id' || Object.hasOwn(fields as object, name);
  return typeof fields === 'object' && fields !== null && RESERVED_FIELDS.every(has);
}
