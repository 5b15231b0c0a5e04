/** Collections: rows whose fields merge one by one. */
import { checkKey, checkOptions, invalidOptions } from '../check.js';
import { toBytes } from '../codec/payload.js';
import { GossipStoreError } from '../errors.js';
import type { Limits } from '../gossipstore.js';
import type { Counter } from '../operations/counter.js';
import type { Transaction } from '../operations/transaction.js';
import type { UndoRecorder } from '../operations/undo-recorder.js';
import type { LiveRanges } from '../views/live-ranges.js';
import type { View } from '../views/view.js';
import { FieldEditor } from './field-editor.js';
import { newId } from './id.js';
import { RESERVED_FIELDS, type Row } from './row.js';
import { RowRestorer } from './row-restorer.js';
import { EMPTY_ROW, edit, fromStored, merge, type RowState, toStored } from './row-state.js';
import { type RowQuery, Rows } from './rows.js';
import { type StandardSchema, validate } from './schema.js';

export interface CollectionOptions<T> {
  /** The values of fields that a row lacks. */
  defaults?: Partial<T> | undefined;
  /**
   * A schema of any library that implements Standard Schema, such as Zod, Valibot or ArkType. It
   * checks writes. Rows of others that do not fit are kept, but left out of results and reported by
   * an `error` event.
   */
  schema?: StandardSchema<T> | undefined;
}

/** The store, as a collection uses it. */
export interface CollectionStore {
  readonly limits: Limits;
  readonly liveRanges: LiveRanges;
  /** The name under which this tab edits rows. */
  readonly writer: string;
  /** Writes keys in one transaction; `null` deletes one. It is not recorded. */
  transact(keys: readonly string[], values: readonly (Uint8Array | null)[]): Promise<unknown>;
  /** Runs a transaction that is not recorded. */
  transaction<R>(callback: (tx: Transaction) => Promise<R>): Promise<R>;
  /** Makes `close` and `synced` wait for an operation that writes later. */
  addPendingWrite<R>(operation: Promise<R>): Promise<R>;
  counter(key: string): Counter;
  /** Records changes, so that they can be undone. */
  readonly undo: UndoRecorder;
  /** Reports an error that belongs to no call. */
  reportError(error: unknown): void;
}

/** Changes of a row: new values of some fields, or a function that returns them. */
export type RowChanges<T> = Partial<T> | ((row: Row<T>) => Partial<T>);

/**
 * Rows of the store under the keys `name/id`. Concurrent edits of different fields of a row
 * merge. Of concurrent edits of one field all values are kept: the row shows one of them, and
 * `row.conflicts` has all until somebody sets the field.
 */
export class Collection<T extends object = Record<string, unknown>> {
  readonly name: string;
  readonly #store: CollectionStore;
  readonly #defaults: Partial<T>;
  readonly #schema: StandardSchema<T> | undefined;
  readonly #rows: Rows<T>;
  readonly #restorer: RowRestorer<T>;
  /** The ids of rows that were reported because they do not fit the schema. */
  readonly #reportedIds = new Set<string>();

  /** @internal */
  constructor(name: string, options: CollectionOptions<T> | undefined, store: CollectionStore) {
    const { defaults = {}, schema } = checkOptions('collection', options, ['defaults', 'schema']);
    if (name.includes('/')) throw invalidOptions('collection', 'the name has a slash; use another character');
    this.name = name;
    this.#store = store;
    this.#defaults = defaults;
    this.#schema = schema;
    this.#rows = store.liveRanges.reader(
      `${name}/`,
      'rows',
      (range, subscribed) => new Rows<T>(range, subscribed, (row) => this.#completeRow(row)),
    );
    this.#restorer = new RowRestorer<T>({
      get: (id) => this.get(id),
      insert: (id, fields) => void this.#insert(id, fields),
      change: (id, change) => this.#commit(id, (row) => this.#applyChanges(id, row, change)),
      delete: (id) => this.#delete(id),
    });
  }

  /**
   * Inserts a row and returns its id, which sorts after those of earlier rows. Views show the row
   * at once. If it cannot be stored, the store reports that by an `error` event.
   * @param id for a row that must have a certain id; text without a slash
   */
  insert(fields: Partial<T>, id: string = newId()): string {
    if (typeof id !== 'string' || id === '' || id.includes('/')) {
      throw invalidOptions('insert', 'an id is a text with at least one character and without a slash');
    }
    if (this.get(id)) throw invalidOptions('insert', `${this.name} has a row ${id} already; use update`);
    const checked = this.#checkFields('insert', fields, fields) as Partial<T>;
    const change = { restorer: this.#restorer, target: id, before: undefined, after: checked };
    this.#store.undo.history.record(change, this.#insert(id, checked));
    return id;
  }

  /**
   * Changes some fields of a row; `undefined` removes one. Views show that at once. Values that
   * others have written meanwhile, and that this tab did not show yet, become conflicts.
   *
   * A function gets the current row, and is called again if the row changes before it is written:
   * for changes that depend on the old value. Resolves when the change is durable. Rejects with
   * `NoSuchRow` if there is no such row.
   */
  async update(id: string, changes: RowChanges<T>): Promise<void> {
    // Awaited only if necessary, so that views show the change when this call returns.
    if (!this.#rows.range.isLoaded) {
      return this.#store.addPendingWrite(this.#rows.range.loaded.then(() => this.update(id, changes)));
    }
    if (typeof changes === 'function') {
      let changed: Partial<T> = {};
      const before = this.get(id);
      const done = this.#commit(id, (row) =>
        this.#applyChanges(id, row, (current) => {
          changed = changes(current);
          return changed;
        }),
      );
      await done;
      this.#record(id, before, changed, done);
      return;
    }
    await this.#writeOptimistically(
      id,
      this.#applyChanges(id, this.#rows.state(id), () => changes),
      changes,
    );
  }

  /**
   * Begins to edit a field by typing, as `useField` does for an input. Changes replace only the
   * value that `row` shows and the editor's own earlier ones. Concurrent edits by others become
   * conflicts: they are neither overwritten nor put under the cursor.
   */
  edit<K extends keyof T & string>(row: Row<T>, field: K): FieldEditor<T[K]> {
    const { id } = row;
    return new FieldEditor<T[K]>(this.#rows.stateOf(row) ?? EMPTY_ROW, (base, value) => {
      try {
        const changed = this.#applyChanges(id, base, () => ({ [field]: value }) as object);
        const done = this.#writeOptimistically(id, changed, { [field]: value } as unknown as Partial<T>);
        done.catch((error) => this.#store.reportError(error));
        return changed;
      } catch (error) {
        this.#store.reportError(error);
        return base;
      }
    });
  }

  /** Deletes a row. If somebody edits it at the same time, the whole row comes back. */
  async delete(id: string): Promise<void> {
    const { history, counterRestorer } = this.#store.undo;
    const amounts = this.#rows.counterKeys(id).map((key) => ({ key, amount: this.#rows.range.get(key) }));
    const row = this.get(id);
    const done = this.#delete(id);
    // Undone in reverse order: the row is inserted first.
    for (const { key, amount } of amounts) {
      history.record({ restorer: counterRestorer, target: { key }, before: amount, after: 0 }, done);
    }
    const names = amounts.map(({ key }) => key.slice(key.lastIndexOf('/') + 1));
    if (row) {
      history.record({ restorer: this.#restorer, target: id, before: fieldsOf(row, names), after: undefined }, done);
    }
    await done;
  }

  /**
   * Returns a field of a row as a counter: additions by several people at the same time add up. The
   * row shows it as a number.
   */
  counter(id: string, field: keyof T & string): Counter {
    return this.#store.counter(`${this.#key(id)}/${field}`);
  }

  /** Returns the row of this id, or `undefined` if there is none or it is not loaded yet. */
  get(id: string): Row<T> | undefined {
    return this.#rows.get(id);
  }

  /** Returns a live view of the rows of a query, for rendering. Equal queries share one view. */
  view(query?: RowQuery<T>): View<readonly Row<T>[]> {
    return this.#rows.view(checkOptions('view', query, ['where', 'orderBy', 'reverse', 'limit']));
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Collection';
  }

  #insert(id: string, fields: Partial<T>): Promise<unknown> {
    const state = edit(EMPTY_ROW, fields as Record<string, unknown>, this.#store.writer, Date.now());
    const done = this.#store.transact([this.#key(id)], [toBytes(toStored(state))]);
    done.catch((error) => this.#store.reportError(error));
    return done;
  }

  #delete(id: string): Promise<unknown> {
    const keys = [this.#key(id), ...this.#rows.counterKeys(id)];
    return this.#store.transact(
      keys,
      keys.map(() => null),
    );
  }

  /** Records changes of a row that `done` writes. */
  #record(id: string, before: Row<T> | undefined, changes: Partial<T>, done: Promise<unknown>): void {
    const { history } = this.#store.undo;
    for (const [field, value] of Object.entries(changes)) {
      const previous = before?.[field as keyof Row<T>];
      history.record({ restorer: this.#restorer, target: `${id}/${field}`, before: previous, after: value }, done);
    }
  }

  /** Shows a changed row at once, merges it with what is stored, and records the changes. */
  #writeOptimistically(id: string, changed: RowState, changes: Partial<T>): Promise<unknown> {
    const before = this.get(id);
    const done = this.#commit(id, (stored) => (stored ? merge(stored, changed) : changed));
    this.#store.liveRanges.writeOptimistically([[this.#key(id), toBytes(toStored(changed))]], done);
    this.#record(id, before, changes, done);
    return done;
  }

  #commit(id: string, change: (stored: RowState | undefined) => RowState): Promise<unknown> {
    const key = this.#key(id);
    return this.#store.transaction(async (tx) => {
      const { values, context } = await tx.getSiblings(key);
      const [first, ...others] = values.flatMap(({ value }) => fromStored(value) ?? []);
      tx.set(key, toStored(change(first && others.reduce(merge, first))), { context });
    });
  }

  /**
   * Applies changes to a row. Throws if there is none, or if the result does not fit the schema.
   */
  #applyChanges(id: string, state: RowState | undefined, changes: (row: Row<T>) => Partial<T>): RowState {
    if (!state || state.fields.size === 0) {
      throw new GossipStoreError('NoSuchRow', `${this.name} has no row ${id}; it was deleted, or never inserted`);
    }
    const row = this.#rows.buildRow(id, state);
    const changed = changes(row);
    return edit(state, this.#checkFields('update', { ...row, ...changed }, changed), this.#store.writer, Date.now());
  }

  /** Returns the fields to write. `row` has all fields as they will be. */
  #checkFields(method: string, row: object, changed: object): Record<string, unknown> {
    const reserved = Object.keys(changed).find((name) => RESERVED_FIELDS.includes(name) || name === '');
    if (reserved !== undefined) throw invalidOptions(method, `every row has its own \`${reserved}\`; use another name`);
    if (!this.#schema) return changed as Record<string, unknown>;
    const result = validate(this.#schema, fieldsOf(row));
    if ('problem' in result)
      throw new GossipStoreError('InvalidRow', `${method}: the row does not fit the schema: ${result.problem}`);
    const checked = result.value as Record<string, unknown>;
    return row === changed ? checked : Object.fromEntries(Object.keys(changed).map((name) => [name, checked[name]]));
  }

  /** Adds defaults to a row. Returns `undefined` if it does not fit the schema. */
  #completeRow(row: Row<T>): Row<T> | undefined {
    const complete = { ...this.#defaults, ...row };
    if (!this.#schema) return complete;
    const result = validate(this.#schema, fieldsOf(complete));
    if ('value' in result) return { ...complete, ...result.value };
    if (!this.#reportedIds.has(row.id)) {
      this.#reportedIds.add(row.id);
      const message = `a row of ${this.name} is not shown, because it does not fit the schema: ${row.id}: ${result.problem}`;
      this.#store.reportError(new GossipStoreError('InvalidRow', message));
    }
    return undefined;
  }

  #key(id: string): string {
    return checkKey(`${this.name}/${id}`, this.#store.limits);
  }
}

/** Returns the fields of a row without the reserved ones and without `excluded`. */
function fieldsOf(row: object, excluded: readonly string[] = []): object {
  return Object.fromEntries(
    Object.entries(row).filter(([name]) => !RESERVED_FIELDS.includes(name) && !excluded.includes(name)),
  );
}
