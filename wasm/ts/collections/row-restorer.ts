/** Puts rows and their fields back, for undo and redo. */
import type { Restorer, Reversal } from '../operations/history.js';
import { areEqual, RESERVED_FIELDS, type Row } from './row.js';

/** The operations of a collection that a restorer needs. None of them is recorded. */
interface RowAccess<T> {
  get(id: string): Row<T> | undefined;
  insert(id: string, fields: Partial<T>): void;
  change(id: string, change: (row: Row<T>) => Partial<T>): Promise<unknown>;
  delete(id: string): Promise<unknown>;
}

/**
 * A target is the id of a row, with its fields as the value, or `id/field`. `undefined` stands for
 * a row that does not exist, or a field without a value.
 */
export class RowRestorer<T extends object> implements Restorer {
  readonly #rows: RowAccess<T>;

  constructor(rows: RowAccess<T>) {
    this.#rows = rows;
  }

  async restore(reversals: readonly Reversal[]): Promise<void> {
    for (const { target, from, to } of reversals) {
      const [id, field] = (target as string).split('/', 2) as [string, string?];
      const row = this.#rows.get(id);
      if (field !== undefined) {
        // Somebody has deleted the row, or has changed the field since.
        if (row && areEqual(row[field as keyof Row<T>], from)) await this.#restoreField(id, field, from, to);
      } else if (to !== undefined) {
        if (!row) this.#rows.insert(id, to as Partial<T>);
      } else if (row && isUnchanged(row, from as Partial<T>)) {
        await this.#rows.delete(id);
      }
    }
  }

  #restoreField(id: string, field: string, from: unknown, to: unknown): Promise<unknown> {
    return this.#rows.change(id, (row) => {
      const isOwnValue = areEqual(row[field as keyof Row<T>], from);
      return (isOwnValue ? { [field]: to } : {}) as Partial<T>;
    });
  }
}

/** Returns whether nobody has changed a row since. Defaults are not part of the recorded fields. */
function isUnchanged<T extends object>(row: Row<T>, fields: Partial<T>): boolean {
  const names = Object.keys(fields).filter((name) => !RESERVED_FIELDS.includes(name));
  return names.every((name) => areEqual(row[name as keyof Row<T>], fields[name as keyof T]));
}
