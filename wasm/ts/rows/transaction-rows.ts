import type { Inserted, InsertOptions, NewRow, NoRowCopy, Row, RowChanges, RowFields, Update } from './row.js';

/**
 * The result of `tx.collection`. Its methods are those of `Collection`, and take effect when the
 * transaction is committed. They need not be awaited. If one fails, the whole transaction does.
 */
export interface TransactionRows<T, New> {
  /** Returns a row. If it changes before the commit, the callback is run again. */
  get(id: string): Promise<Row<T> | undefined>;
  /** Inserts a row. If it exists, the commit fails with `RowExists`, unless `ifMissing` is set. */
  insert(row: NewRow<New>, options?: InsertOptions): Inserted;
  /**
   * Changes a row. With a function or a schema this reads the row, so views show it after the
   * commit.
   */
  update<Changes extends RowChanges<New>>(id: string, changes: Update<Changes, T, New>): Promise<void>;
  /** Changes a row, or creates it. */
  upsert(id: string, fields: RowFields<New> & NoRowCopy<New>): Promise<void>;
  /** Deletes a row. */
  delete(id: string): Promise<void>;
}
