/** Reads the rows of a collection: once, or as live views. */
import { checkFlag, checkOptions, invalidOptions } from '../basics/check.js';
import { TimeSlice } from '../basics/platform/time-slice.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { RowQueryRequest } from '../gossipstore.js';
import { collectionPrefix } from '../hosts/requests/prefixes.js';
import { rowRequest } from '../hosts/requests/row-request.js';
import type { RowConflict } from '../rows/row.js';
import { type Fields, freeze, NO_FIELDS, type RowCell, reuse, toCell } from '../rows/row-cell.js';
import { type CellType, Table } from '../views/table.js';
import type { Projection } from '../views/view.js';
import type { Views } from '../views/views.js';
import type { Selection } from '../views/window.js';
import { QUERY_OPTIONS, type Query, QueryPlan } from './query.js';
import { compareBytes } from './sort-key.js';

/** The most rows that are requested at once, and the fewest if some may be left out. */
const PAGE_ROWS_MAX = 1_000;
const PAGE_ROWS_MIN = 64;

/** How often a query reads an index that changes meanwhile. */
const INDEX_ATTEMPTS_MAX = 2;

const LIST: Projection<readonly unknown[], unknown> = {
  all: (entries) => Object.freeze(entries.map(({ item }) => item)),
  one: ({ item }) => item,
};

const SINGLE: Projection<unknown, unknown> = { all: ([entry]) => entry?.item, one: LIST.one };

/** Numbers collections and filters, which tell views apart by their identity. */
const numbers = new WeakMap<object, number>();
let lastNumber = 0;

function numberOf(object: object | undefined): number | undefined {
  if (object && !numbers.has(object)) numbers.set(object, ++lastNumber);
  return object && numbers.get(object);
}

/** Returns the request for a page of some size, after a position. */
type RequestOf = (size: number, after?: string) => RowQueryRequest;

/** The plan of a query, and the one that reads in the order of the ids. */
interface Plans {
  readonly planned: QueryPlan;
  readonly byId: QueryPlan;
}

/** Returns the item for a row, or `undefined` to leave it out. */
type Select<Item> = (cell: RowCell, isDeleted: boolean) => Item | undefined;

export class RowReads {
  readonly #collection: string;
  readonly #format: RowFormat;
  readonly #scheduler: Scheduler;
  readonly #views: Views;
  readonly #files: FileSource;
  readonly #onRead: (cell: RowCell) => void;
  readonly table: Table<RowCell>;

  /** @param onRead takes the rows that the application reads */
  constructor(
    collection: string,
    format: RowFormat,
    { scheduler, views, files }: { scheduler: Scheduler; views: Views; files: FileSource },
    onRead: (cell: RowCell) => void,
  ) {
    this.#collection = collection;
    this.#format = format;
    this.#scheduler = scheduler;
    this.#views = views;
    this.#files = files;
    this.#onRead = onRead;
    this.table = new Table(rowCells(collection, files), views);
  }

  async get(id: string): Promise<object | undefined> {
    const [row] = await this.#read(
      () => rowRequest(this.#collection, id),
      1,
      (cell) => this.#rowOf(cell),
    );
    return row && this.#asReturned(row);
  }

  async find(options: Query<Fields> | undefined): Promise<object[]> {
    const plans = this.#plans('find', options);
    const { query, items } = await this.#inTurn(() => this.#readSelected(plans, (row) => row));
    const { collation, limit } = query;
    if (!collation) return items.map((row) => this.#asReturned(row));
    const placed = items.map((row) => ({ row, position: collation.positionOf(row as Fields) }));
    return placed
      .sort((a, b) => collation.compare(a.position, b.position))
      .slice(0, limit)
      .map(({ row }) => this.#asReturned(row));
  }

  async count(options: Query<Fields> | undefined): Promise<number> {
    const plans = this.#plans('count', options);
    const query = plans.planned;
    const count = await this.#scheduler.read(async () => {
      if (!query.isFiltered && !this.#format.mayLeaveOut) {
        const { count } = await this.#scheduler.callNow({ call: 'query', ...query.request('count', 0) });
        // The counted rows may be of a newer version, of which no event has told yet.
        await this.#format.refresh();
        if (!this.#format.mayLeaveOut) return count;
      }
      return (await this.#readSelected(plans, () => true)).items.length;
    });
    return Math.min(count, query.limit);
  }

  async conflicts(): Promise<RowConflict<Fields>[]> {
    const all = this.#query('conflicts', {});
    const toConflict = (cell: RowCell, deleted: boolean) => {
      const format = this.#format;
      const isReadable = cell.problem === undefined;
      const checked = isReadable ? format.conflictsOf(cell, deleted) : { fields: NO_FIELDS };
      const reason = deleted ? undefined : format.problemOf(cell);
      if (reason === undefined && !checked.unverified && Object.keys(checked.fields).length === 0) return undefined;
      this.#onRead(cell);
      const invalid = reason && { reason, values: isReadable ? format.valuesOf(cell) : NO_FIELDS };
      return freeze({ id: cell.id, deleted, ...checked, ...(invalid && { invalid }) });
    };
    const read = (select: 'conflicts' | 'rows') =>
      this.#read((size, after) => all.request(select, size, after), all.limit, toConflict);
    if (this.#format.isRaw) return read('conflicts');
    // The engine knows neither the validator, nor that an old field may conflict with its
    // successor.
    const [listed, existing] = await Promise.all([read('conflicts'), read('rows')]);
    return [...existing, ...listed.filter(({ deleted }) => deleted)];
  }

  view(options: (Query<Fields> & { count?: boolean | undefined }) | undefined) {
    const checked = checkOptions('view', options, [...QUERY_OPTIONS, 'count']);
    const query = this.#query('view', checked);
    const hasTotal = checkFlag('view', 'count', checked.count);
    const selection: Selection<RowCell> = {
      ...this.#selection((size, after) => query.request('rows', size, after)),
      limit: query.limit,
      positionOf: (cell) => query.positionOf(cell),
      covers: (_, end) => end === undefined && query.selectsAll && !this.#format.hasLeftOut,
      compare: query.compare,
      holdsAll: query.collation !== undefined || (hasTotal && query.isFiltered),
      filter: query.filter,
      itemOf: (cell) => this.#itemOf(cell, query),
      count: hasTotal
        ? (isFirstPage) => this.#scheduler.callForView({ call: 'query', ...query.request('count', 0), isFirstPage })
        : undefined,
    };
    return this.#views.view(
      `rows ${numberOf(this)} ${numberOf(query.filter)} ${hasTotal} ${query.key}`,
      this.table,
      selection,
      this.#asRead(LIST),
    );
  }

  row(id: string, project?: (row: unknown) => unknown) {
    const selection: Selection<RowCell> = {
      ...this.#selection(() => rowRequest(this.#collection, id)),
      id,
      limit: 1,
      positionOf: (cell) => (cell.id === id ? id : undefined),
      covers: () => !this.#format.hasLeftOut,
      compare: compareBytes,
      itemOf: (cell) => this.#format.rowOf(cell),
    };
    const projection: typeof SINGLE = project ? { ...SINGLE, all: ([entry]) => project(entry?.item) } : SINGLE;
    const key = `row ${numberOf(this)} ${numberOf(project)} ${id}`;
    return this.#views.view(key, this.table, selection, this.#asRead(projection));
  }

  /** Returns a projection for which `view.current` counts as a read of conflicts, like `find`. */
  #asRead<T>({ all, one }: Projection<T, unknown>): Projection<T, unknown> {
    const read: typeof all = (entries) => {
      for (const { slot } of entries) {
        const cell = slot.shown as RowCell | undefined;
        // Own writes may hide values that the version of the row includes.
        if (cell && (cell.conflicts !== NO_FIELDS || this.#format.definition.upgrades.size > 0) && !cell.fieldVersions)
          this.#onRead(cell);
      }
      return all(entries);
    };
    return { all: read, one };
  }

  #query(method: string, query: Query<Fields>): QueryPlan {
    return new QueryPlan(method, this.#collection, this.#format, query);
  }

  /** Makes both plans at the call, because the caller may change its options later. */
  #plans(method: string, options: Query<Fields> | undefined): Plans {
    const checked = checkOptions(method, options, QUERY_OPTIONS);
    const planned = this.#query(method, checked);
    const byId = planned.usesIndexOrder
      ? new QueryPlan(method, this.#collection, this.#format, checked, true)
      : planned;
    return { planned, byId };
  }

  /** Returns an item for each selected row, and the plan that has read them. */
  async #readSelected<Item>({ planned, byId }: Plans, itemOf: (row: object) => Item) {
    for (let attempt = 1; ; attempt += 1) {
      // Between two pages, another member may have moved a row to a position that was passed.
      // Ids never move, so a busy store is at last read in their order.
      const query = attempt > INDEX_ATTEMPTS_MAX ? byId : planned;
      const select = (cell: RowCell) => {
        const row = this.#rowOf(cell, query);
        return row && itemOf(row);
      };
      const { items, hasChanged } = await this.#readPages(
        (size, after) => query.request('rows', size, after),
        query.collation ? Number.POSITIVE_INFINITY : query.limit,
        select,
      );
      if (!hasChanged || query === byId) return { query, items };
    }
  }

  #selection(requestOf: RequestOf): Pick<Selection<RowCell>, 'prefix' | 'read'> {
    return {
      prefix: collectionPrefix(this.#collection),
      read: async (after, size, isFirstPage) => {
        const request = { call: 'query', ...requestOf(size, after), isFirstPage } as const;
        const { rows, last, revision } = await (isFirstPage
          ? this.#scheduler.call(request)
          : this.#scheduler.callForView(request));
        return { cells: rows.map((row) => toCell(row, this.#files)), last, revision };
      },
    };
  }

  #rowOf(cell: RowCell, query?: QueryPlan): object | undefined {
    const row = this.#format.rowOf(cell);
    return row && (!query || query.selects(row as Fields)) ? row : undefined;
  }

  /** Notes that the application gets a row. One that was only counted or sorted is not read. */
  #asReturned(row: object): object {
    this.#onRead(this.#format.cellOf(row) as RowCell);
    return row;
  }

  /** Returns the row of a view. A filter that throws leaves out this row and no other. */
  #itemOf(cell: RowCell, query: QueryPlan): object | undefined {
    const row = this.#format.rowOf(cell);
    try {
      return row && query.selects(row as Fields) ? row : undefined;
    } catch (cause) {
      this.#views.reportError(
        invalidOptions('view', `the filter has thrown for the row ${cell.id}: ${cause}`, { cause }),
      );
      return undefined;
    }
  }

  #read<Item>(requestOf: RequestOf, limit: number, select: Select<Item>): Promise<Item[]> {
    return this.#inTurn(async () => (await this.#readPages(requestOf, limit, select)).items);
  }

  /** Reads after all earlier calls, and before all later writes. */
  async #inTurn<T>(read: () => Promise<T>): Promise<T> {
    const result = await this.#scheduler.read(read);
    // An update replaces the values that the views show, so they must not be older than this
    // result.
    if (this.table.hasWindows) await this.#views.settled();
    return result;
  }

  /**
   * Reads pages until `select` has returned `limit` items, or there are no more rows. `hasChanged`
   * tells whether the store has changed between two pages.
   */
  async #readPages<Item>(requestOf: RequestOf, limit: number, select: Select<Item>) {
    // A row that another member moves between two pages is returned once.
    const items = new Map<string, Item>();
    const revisions = new Set<number>();
    const slice = new TimeSlice();
    let after: string | undefined;
    for (let size = limit; items.size < limit; size = Math.max(2 * size, PAGE_ROWS_MIN)) {
      const page = await this.#scheduler.callNow({ call: 'query', ...requestOf(Math.min(size, PAGE_ROWS_MAX), after) });
      this.#views.expect(page.revision);
      revisions.add(page.revision);
      for (const row of page.rows) {
        const item = items.size < limit ? select(toCell(row, this.#files), 'isDeleted' in row) : undefined;
        if (item !== undefined) items.set(row.id, item);
      }
      after = page.last;
      if (after === undefined) break;
      if (items.size < limit && slice.isExpired()) await slice.yield();
    }
    return { items: [...items.values()], hasChanged: revisions.size > 1 };
  }
}

function rowCells(collection: string, files: FileSource): CellType<RowCell> {
  return {
    changesIn({ collections }) {
      const changes = collections.find((changes) => changes.collection === collection);
      if (changes?.isIncomplete) return undefined;
      const cells = new Map<string, RowCell | undefined>(changes?.removed.map((id) => [id, undefined]));
      for (const row of changes?.rows ?? []) cells.set(row.id, toCell(row, files));
      return cells;
    },
    reuse,
    isMetadata: collection.startsWith('\x01'),
  };
}
