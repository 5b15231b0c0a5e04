/** The rows of a collection, and its live queries. */
import type { LiveRange } from '../views/live-range.js';
import { RangeView, type SubscribedViews, type View } from '../views/view.js';
import { areEqual, type Row, toRow } from './row.js';
import { fromStored, merge, type RowState } from './row-state.js';

/** Which rows a view has, and in which order. */
export interface RowQuery<T> {
  /** Only rows whose fields have these values. */
  where?: Partial<T> | undefined;
  /**
   * The property by which the rows are sorted. Default: the order in which they were inserted. Rows
   * with equal values are in that order, too.
   */
  orderBy?: (keyof Row<T> & string) | undefined;
  /** Whether to sort in descending order. */
  reverse?: boolean | undefined;
  /** The highest number of rows. */
  limit?: number | undefined;
}

/** An index: the rows by the values of some fields, for the queries that ask for these fields. */
interface Index<T extends object> {
  readonly fields: readonly string[];
  readonly buckets: Map<string, Bucket<T>>;
}

/** The rows that have certain values, by id, and the views that show them. */
interface Bucket<T extends object> {
  readonly rows: Map<string, Row<T>>;
  readonly views: Set<WeakRef<RowsView<T>>>;
}

export class Rows<T extends object> {
  readonly range: LiveRange<unknown>;
  readonly #subscribed: SubscribedViews;
  readonly #complete: (row: Row<T>) => Row<T> | undefined;
  readonly #states = new Map<string, RowState>();
  /** The state that each row object shows. */
  readonly #statesByRow = new WeakMap<Row<T>, RowState>();
  readonly #rows = new Map<string, Row<T>>();
  /** The counters of each row, by field. */
  readonly #counters = new Map<string, Map<string, unknown>>();
  readonly #indexes = new Map<string, Index<T>>();
  readonly #views = new Map<string, WeakRef<RowsView<T>>>();

  /** @param complete adds defaults to a row. Returns `undefined` if it does not fit the schema */
  constructor(range: LiveRange<unknown>, subscribed: SubscribedViews, complete: (row: Row<T>) => Row<T> | undefined) {
    this.range = range;
    this.#subscribed = subscribed;
    this.#complete = complete;
    this.onChange(new Set(range.snapshot.keys()));
  }

  get(id: string): Row<T> | undefined {
    return this.#rows.get(id);
  }

  /** Returns the current state of a row, also of one that does not fit the schema. */
  state(id: string): RowState | undefined {
    return this.#states.get(id);
  }

  /** Returns the state that a row object shows, which may be an earlier one. */
  stateOf(row: Row<T>): RowState | undefined {
    return this.#statesByRow.get(row);
  }

  /** Returns how a row with this state is shown, whether or not it fits the schema. */
  buildRow(id: string, state: RowState): Row<T> {
    return toRow<T>(id, state, this.#counters.get(id) ?? new Map());
  }

  counterKeys(id: string): string[] {
    return Array.from(this.#counters.get(id)?.keys() ?? [], (field) => `${this.range.prefix}${id}/${field}`);
  }

  /** Returns the view of a query. The same view for equal queries. */
  view(query: RowQuery<T>): View<readonly Row<T>[]> {
    const { where = {} as Partial<T>, orderBy, reverse, limit } = query;
    const fields = Object.keys(where).sort();
    const cacheKey = JSON.stringify([fields, valuesOf(where, fields), orderBy, reverse, limit]);
    const existing = this.#views.get(cacheKey)?.deref();
    if (existing) return existing;
    const bucket = bucketOf(this.#indexFor(fields), where);
    const view = new RowsView(this, bucket.rows, query, this.#subscribed);
    bucket.views.add(new WeakRef(view));
    this.#views.set(cacheKey, new WeakRef(view));
    return view;
  }

  /** Handles a change of these keys. */
  readonly onChange = (keys: ReadonlySet<string>): void => {
    const changed = new Set<string>();
    for (const key of keys) {
      const [id, field] = key.slice(this.range.prefix.length).split('/', 2) as [string, string?];
      changed.add(id);
      if (field !== undefined) this.#setCounter(id, field, this.range.get(key));
    }
    const affected = new Set<RowsView<T>>();
    for (const id of changed) {
      const before = this.#rows.get(id);
      const after = this.#read(id, before);
      if (after === before) continue;
      if (after) this.#rows.set(id, after);
      else this.#rows.delete(id);
      for (const index of this.#indexes.values()) this.#reindex(index, before, after, affected);
    }
    for (const view of affected) view.invalidate();
  };

  #setCounter(id: string, field: string, sum: unknown): void {
    const counters = this.#counters.get(id) ?? new Map<string, unknown>();
    if (sum === undefined) counters.delete(field);
    else counters.set(field, sum);
    if (counters.size > 0) this.#counters.set(id, counters);
    else this.#counters.delete(id);
  }

  /** Reads a row. Returns `before` if nothing visible has changed. */
  #read(id: string, before: Row<T> | undefined): Row<T> | undefined {
    const states = this.range.allValues(this.range.prefix + id).flatMap((value) => fromStored(value) ?? []);
    const [first, ...others] = states;
    if (!first) {
      this.#states.delete(id);
      return undefined;
    }
    const state = others.reduce(merge, first);
    this.#states.set(id, state);
    const row = this.#complete(this.buildRow(id, state));
    const result = before && row && areEqual(before, row) ? before : row;
    if (result) this.#statesByRow.set(result, state);
    return result;
  }

  /** Moves a changed row to its bucket. Adds the views that show it to `affected`. */
  #reindex(index: Index<T>, before: Row<T> | undefined, after: Row<T> | undefined, affected: Set<RowsView<T>>): void {
    const [from, to] = [before && bucketOf(index, before), after && bucketOf(index, after)];
    if (before && from !== to) from?.rows.delete(before.id);
    if (after) to?.rows.set(after.id, after);
    for (const bucket of new Set([from, to])) {
      for (const ref of bucket?.views ?? []) {
        const view = ref.deref();
        if (view) affected.add(view);
        else bucket?.views.delete(ref);
      }
    }
  }

  #indexFor(fields: readonly string[]): Index<T> {
    const cacheKey = JSON.stringify(fields);
    const existing = this.#indexes.get(cacheKey);
    if (existing) return existing;
    const index: Index<T> = { fields, buckets: new Map() };
    this.#indexes.set(cacheKey, index);
    for (const row of this.#rows.values()) bucketOf(index, row).rows.set(row.id, row);
    return index;
  }
}

/** Returns the bucket for the values of the index's fields, and makes it if there is none. */
function bucketOf<T extends object>({ fields, buckets }: Index<T>, values: object): Bucket<T> {
  const cacheKey = JSON.stringify(valuesOf(values, fields));
  const existing = buckets.get(cacheKey);
  if (existing) return existing;
  const bucket: Bucket<T> = { rows: new Map(), views: new Set() };
  buckets.set(cacheKey, bucket);
  return bucket;
}

function valuesOf(values: object, fields: readonly string[]): unknown[] {
  return fields.map((field) => (values as Record<string, unknown>)[field] ?? null);
}

/** The rows of a query. The same array until one of them changes, appears or disappears. */
export class RowsView<T extends object> extends RangeView<readonly Row<T>[]> {
  readonly initial: readonly Row<T>[] = [];
  /** Held, because the rows are kept up to date only for as long as somebody refers to them. */
  protected readonly rows: Rows<T>;
  readonly #bucket: ReadonlyMap<string, Row<T>>;
  readonly #query: RowQuery<T>;
  #current: readonly Row<T>[] | undefined;

  constructor(rows: Rows<T>, bucket: ReadonlyMap<string, Row<T>>, query: RowQuery<T>, subscribed: SubscribedViews) {
    super(rows.range, subscribed);
    this.rows = rows;
    this.#bucket = bucket;
    this.#query = query;
  }

  get current(): readonly Row<T>[] {
    this.#current ??= this.#sorted();
    return this.#current;
  }

  invalidate(): void {
    this.#current = undefined;
    this.notify();
  }

  #sorted(): readonly Row<T>[] {
    const { orderBy = 'id', reverse, limit = Number.POSITIVE_INFINITY } = this.#query;
    const sign = reverse ? -1 : 1;
    const rows = [...this.#bucket.values()];
    rows.sort((a, b) => sign * (compare(a[orderBy], b[orderBy]) || compare(a.id, b.id)));
    return rows.length > limit ? rows.slice(0, limit) : rows;
  }
}

/** Compares two values of a field: numbers and texts by their order, missing values first. */
function compare(a: unknown, b: unknown): number {
  if (a === b) return 0;
  if (a === undefined || a === null) return -1;
  if (b === undefined || b === null) return 1;
  return (a as string) < (b as string) ? -1 : 1;
}
