/** Reads the rows of a collection once. */
import { checkOptions } from '../basics/check.js';
import { TimeSlice } from '../basics/platform/time-slice.js';
import type { PendingWrites } from '../calls/pending-writes.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { Documents } from '../documents/documents.js';
import type { RowPage, RowRequest } from '../hosts/requests/host.js';
import { allOf, rowRequest } from '../hosts/requests/row-request.js';
import type { RowConflict } from '../rows/row.js';
import { type Fields, freeze, NO_FIELDS, type RowCell, toCell } from '../rows/row-cell.js';
import { nextPageSize } from '../views/load.js';
import type { Table } from '../views/table.js';
import type { Views } from '../views/views.js';
import type { SortedPage } from './collated-pages.js';
import { QUERY_OPTIONS, type Query, QueryPlan } from './query.js';
import { RowPages } from './row-pages.js';
import type { SearchTexts } from './search-texts.js';
import { unconvertedFilter } from './where.js';

/** How often a query is repeated because rows have changed between its pages. */
const ATTEMPTS_MAX = 2;

/** The parts of a store that reads use. */
export interface ReadStore {
  readonly scheduler: Scheduler;
  readonly views: Views;
  readonly files: FileSource;
  readonly documents: Documents;
  readonly pending: PendingWrites;
}

/** Reads the page of some size after a position. */
type Pages = (after: string | undefined, size: number) => Promise<SortedPage>;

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
  readonly #store: ReadStore;
  readonly #table: Table<RowCell>;
  readonly #texts: SearchTexts;
  readonly #onRead: (cell: RowCell) => void;

  /** @param onRead takes the rows that the application reads */
  constructor(
    collection: string,
    format: RowFormat,
    store: ReadStore,
    { table, texts }: { readonly table: Table<RowCell>; readonly texts: SearchTexts },
    onRead: (cell: RowCell) => void,
  ) {
    this.#collection = collection;
    this.#format = format;
    this.#store = store;
    this.#table = table;
    this.#texts = texts;
    this.#onRead = onRead;
  }

  async get(id: string): Promise<object | undefined> {
    const [row] = (await this.#inTurn(() => this.#send(rowRequest(this.#collection, id)))).rows;
    const cell = row && toCell(row, this.#store.files);
    return cell && this.#format.rowOf(cell) && this.#asReturned(cell);
  }

  async find(options: Query<Fields> | undefined): Promise<object[]> {
    const plans = this.#plans('find', options);
    const cells = await this.#inTurn(async () => {
      if (plans.planned.offset > 0) await this.#format.refresh();
      return this.#readSelected(plans);
    });
    return cells.map((cell) => this.#asReturned(cell));
  }

  async count(options: Query<Fields> | undefined): Promise<number> {
    const plans = this.#plans('count', options);
    const { offset, limit, isFiltered } = plans.planned;
    return this.#store.scheduler.read(async () => {
      const count = isFiltered || this.#format.mayRefuse ? undefined : await this.#countInEngine(plans.planned);
      if (count === undefined) return (await this.#readSelected(plans)).length;
      return Math.min(Math.max(count - offset, 0), limit);
    });
  }

  async conflicts(): Promise<RowConflict<Fields>[]> {
    const all = new QueryPlan('conflicts', this.#collection, this.#format, {});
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
    const read = async (select: 'conflicts' | 'rows') =>
      (await this.#readPages((after, size) => this.#send(all.request(select, size, after)), all.limit, toConflict))
        .items;
    return this.#inTurn(async () => {
      const listed = await read('conflicts');
      if (this.#format.isRaw) return listed;
      await this.#format.refresh();
      // The engine knows neither the validator, nor that an old field may conflict with its
      // successor.
      const existing = this.#format.mayLeaveOut ? await read('rows') : listed.filter(({ deleted }) => !deleted);
      return [...existing, ...listed.filter(({ deleted }) => deleted)];
    });
  }

  /** Makes both plans at the call, because the caller may change its options later. */
  #plans(method: string, options: Query<Fields> | undefined): Plans {
    const checked = checkOptions(method, options, QUERY_OPTIONS);
    const plan = (sortsInTab: boolean) => new QueryPlan(method, this.#collection, this.#format, checked, sortsInTab);
    const planned = plan(false);
    // The edits of open documents count, too.
    if (planned.local) this.#store.pending.flush();
    return { planned, byId: planned.order.length > 0 && !planned.collation ? plan(true) : planned };
  }

  /**
   * Returns the number of selected rows, or `undefined` if the tab has to read them all. It reads
   * those that an upgrade converts, because that may change them or leave them out.
   */
  async #countInEngine(plan: QueryPlan): Promise<number | undefined> {
    const upgraded = [...this.#format.definition.upgrades.keys()];
    const unconverted = upgraded.length > 0 ? unconvertedFilter(this.#format, upgraded) : undefined;
    const request = plan.request('count', 0);
    const { count, revision } = await this.#send({
      ...request,
      filter: allOf(request.filter, unconverted && { not: unconverted }),
    });
    const filter = allOf(request.filter, unconverted);
    const pages: Pages = (after, size) => this.#send({ ...plan.request('rows', size, after), filter });
    const select = (cell: RowCell) => this.#format.rowOf(cell) && plan.positionOf(cell);
    const read = unconverted && (await this.#readPages(pages, Number.POSITIVE_INFINITY, select));
    // The counted rows may be of a newer version, of which no event has told yet.
    await this.#format.refresh();
    const isRight = !this.#format.mayRefuse && [...(read?.revisions ?? [])].every((other) => other === revision);
    return isRight ? count + (read?.items.length ?? 0) : undefined;
  }

  /** Returns the selected rows in their order. */
  async #readSelected({ planned, byId }: Plans): Promise<RowCell[]> {
    for (let attempt = 1; ; attempt += 1) {
      // Between two pages, another member may have moved a row to a position that was passed.
      // Ids never move, so a busy store is at last read in their order.
      const isLast = attempt > ATTEMPTS_MAX || planned.order.length === 0;
      const plan = isLast ? byId : planned;
      const pages = new RowPages(plan, this.#format.mayLeaveOut, isLast ? undefined : () => 0);
      const select = (cell: RowCell) => {
        const row = this.#format.rowOf(cell);
        const position = row && plan.positionOf(cell);
        return position !== undefined && (!plan.filter || plan.filter(row as never)) ? { cell, position } : undefined;
      };
      const end = pages.skippedByCaller + plan.limit;
      const { items, revisions } = await this.#readPages(
        (after, size) => pages.read(after, size, this.#send),
        pages.needsAll ? Number.POSITIVE_INFINITY : end,
        select,
        plan.collation !== undefined,
      );
      if (revisions.size > 1 && !isLast && !pages.needsAll) continue;
      const { collation } = plan;
      if (collation) items.sort((a, b) => collation.compare(a.position, b.position));
      return items.slice(pages.skippedByCaller, end).map(({ cell }) => cell);
    }
  }

  /** Notes that the application gets a row. One that was only counted or sorted is not read. */
  #asReturned(cell: RowCell): object {
    this.#onRead(cell);
    return cell.row as object;
  }

  /** Reads after all earlier calls, and before all later writes. */
  async #inTurn<T>(read: () => Promise<T>): Promise<T> {
    const result = await this.#store.scheduler.read(read);
    // An update replaces the values that the views show, so they must not be older than this
    // result.
    if (this.#table.hasWindows) await this.#store.views.settled();
    return result;
  }

  readonly #send = async (request: RowRequest): Promise<RowPage> => {
    const read = () => this.#store.scheduler.callNow({ call: 'query', ...request });
    const page = await (request.search ? this.#texts.complete(read) : read());
    this.#store.views.expect(page.revision);
    return page;
  };

  /**
   * Reads pages until `select` has returned `limit` items, or there are no more rows. Returns the
   * revisions that they show, too.
   * @param isUnordered whether the rows of a page are in any order, so that all of them count
   */
  async #readPages<Item>(pages: Pages, limit: number, select: Select<Item>, isUnordered = false) {
    // A row that another member moves between two pages is returned once.
    const items = new Map<string, Item>();
    const revisions = new Set<number>();
    const slice = new TimeSlice();
    let after: string | undefined;
    for (let size = nextPageSize(limit); items.size < limit;) {
      const page = await pages(after, size);
      revisions.add(page.revision).add(page.firstRevision ?? page.revision);
      const sizeBefore = items.size;
      for (const row of page.rows) {
        const isNeeded = isUnordered || items.size < limit;
        const item = isNeeded ? select(toCell(row, this.#store.files), 'isDeleted' in row) : undefined;
        if (item !== undefined) items.set(row.id, item);
      }
      after = page.last;
      if (after === undefined) break;
      size = nextPageSize(limit - items.size, items.size - sizeBefore < page.rows.length ? size : 0);
      if (items.size < limit && slice.isExpired()) await slice.yield();
    }
    return { items: [...items.values()], revisions };
  }
}
