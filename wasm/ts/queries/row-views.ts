/** Makes the live views of a collection. */
import { checkFlag, checkOptions, checkText, invalidOptions } from '../basics/check.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { ChangedEvent, RowPage, RowRequest } from '../hosts/requests/host.js';
import { collectionPrefix } from '../hosts/requests/prefixes.js';
import { allOf, idKey, rowRequest } from '../hosts/requests/row-request.js';
import { type Fields, NO_FIELDS, type RowCell, reuse, toCell } from '../rows/row-cell.js';
import { type CellType, Table } from '../views/table.js';
import type { Projection } from '../views/view.js';
import type { Selection } from '../views/window.js';
import type { ReadPage, SortedPage } from './collated-pages.js';
import { columnOf, encodeColumn } from './column.js';
import { type GroupsQuery, groupsProjection } from './groups.js';
import { CONDITIONS, QUERY_OPTIONS, type Query, QueryPlan } from './query.js';
import { RowPages } from './row-pages.js';
import type { ReadStore } from './row-reads.js';
import { SearchTexts } from './search-texts.js';
import { compareBytes } from './sort-key.js';
import { isUnconverted, unconvertedFilter } from './where.js';

const LIST: Projection<readonly unknown[], unknown> = {
  all: (entries) => Object.freeze(entries.map(({ item }) => item)),
};

const SINGLE: Projection<unknown, unknown> = { all: ([entry]) => entry?.item };

/** Numbers collections and filters, which tell views apart by their identity. */
const numbers = new WeakMap<object, number>();
let lastNumber = 0;

function numberOf(object: object | undefined): number | undefined {
  if (object && !numbers.has(object)) numbers.set(object, ++lastNumber);
  return object && numbers.get(object);
}

/** Reads a page of a view. `readFirst` sends the first request of the first one. */
type Pages = (after: string | undefined, size: number, read: ReadPage, readFirst: ReadPage) => Promise<SortedPage>;

export class RowViews {
  readonly #collection: string;
  readonly #format: RowFormat;
  readonly #store: ReadStore;
  readonly #onRead: (cell: RowCell) => void;
  readonly table: Table<RowCell>;
  readonly texts: SearchTexts;

  /** @param onRead takes the rows that the application reads */
  constructor(collection: string, format: RowFormat, store: ReadStore, onRead: (cell: RowCell) => void) {
    this.#collection = collection;
    this.#format = format;
    this.#store = store;
    this.#onRead = onRead;
    this.table = new Table(rowCells(collection, store.files), store.views);
    this.texts = new SearchTexts(collection, format.definition, store);
  }

  /** @param toItem converts a row, always to the same object. `undefined` leaves it out */
  view(
    options: (Query<Fields> & { count?: boolean | undefined }) | undefined,
    toItem?: (row: object) => object | undefined,
  ) {
    const checked = checkOptions('view', options, [...QUERY_OPTIONS, 'count']);
    const plan = new QueryPlan('view', this.#collection, this.#format, checked);
    const hasTotal = checkFlag('view', 'count', checked.count);
    const countsInTab = hasTotal && (plan.isFiltered || plan.where.upgraded.length > 0);
    // Like the total, an offset includes the rows that do not fit the schema.
    const pages = new RowPages(plan, countsInTab, countsInTab ? undefined : () => this.table.changeCount);
    const selection: Selection<RowCell> = {
      ...this.#selection((...page) => pages.read(...page)),
      limit: pages.skippedByCaller + plan.limit,
      hidden: pages.skippedByCaller,
      skips: pages.skippedByPage > 0,
      route: plan.local ? undefined : plan.where.route,
      isTestedByEngine: plan.local !== undefined,
      positionOf: (cell) => plan.positionOf(cell),
      covers: (_, end) => end === undefined && plan.selectsAll && !this.#format.hasLeftOut,
      compare: plan.compare,
      holdsAll: pages.needsAll || countsInTab,
      filter: plan.filter,
      itemOf: (cell) => {
        const row = this.#itemOf(cell, plan);
        return row && toItem ? toItem(row) : row;
      },
      count: hasTotal ? this.#counter(plan.request('count', 0)) : undefined,
    };
    const key = `rows ${numberOf(this)} ${numberOf(plan.filter)} ${hasTotal} ${plan.key}`;
    return this.#store.views.view(key, this.table, selection, this.#asRead(LIST));
  }

  /** The engine counts the groups. The window has only the rows that an upgrade converts. */
  groups(name: string, options: GroupsQuery<Fields> | undefined) {
    const format = this.#format;
    const column = columnOf('groups', format.definition, checkText('groups', 'field', name) ?? '');
    const plan = new QueryPlan('groups', this.#collection, format, checkOptions('groups', options, CONDITIONS));
    const upgraded = [...plan.where.upgraded, ...(column.isUpgraded ? [name] : [])];
    const unconverted = upgraded.length > 0 ? unconvertedFilter(format, upgraded) : undefined;
    const requestOf = (size: number, after?: string): RowRequest =>
      unconverted
        ? { ...plan.request('rows', size, after), filter: allOf(plan.where.filter, unconverted) }
        : { ...rowRequest(this.#collection, ''), until: '', select: 'count' };
    const items = new WeakMap<RowCell, unknown[]>();
    const selection: Selection<RowCell> = {
      ...this.#selection((after, size, _, readFirst) => readFirst(requestOf(size, after))),
      limit: Number.POSITIVE_INFINITY,
      route: plan.local ? undefined : plan.where.route,
      isTestedByEngine: plan.local !== undefined,
      positionOf: (cell) =>
        isUnconverted(format, upgraded, cell) && plan.where.matches(cell) ? idKey(cell.id) : undefined,
      covers: () => false,
      compare: compareBytes,
      itemOf: (cell) => {
        if (format.rowOf(cell) && !items.has(cell)) items.set(cell, [column.valueIn(cell, format)]);
        return items.get(cell);
      },
      countsOthers: true,
      count: this.#counter({
        ...plan.request('groups', 0),
        filter: allOf(plan.where.filter, unconverted && { not: unconverted }),
        selected: [encodeColumn(column)],
      }),
    };
    const key = `groups ${numberOf(this)} ${JSON.stringify(name)} ${plan.key}`;
    return this.#store.views.view(key, this.table, selection, groupsProjection(this.#store.files));
  }

  row(id: string, project?: (row: unknown) => unknown) {
    const selection: Selection<RowCell> = {
      ...this.#selection((_after, _size, _read, readFirst) => readFirst(rowRequest(this.#collection, id))),
      id,
      limit: 1,
      positionOf: (cell) => (cell.id === id ? id : undefined),
      covers: () => !this.#format.hasLeftOut,
      compare: compareBytes,
      itemOf: (cell) => this.#format.rowOf(cell),
    };
    const projection: typeof SINGLE = project ? { all: ([entry]) => project(entry?.item) } : SINGLE;
    const key = `row ${numberOf(this)} ${numberOf(project)} ${id}`;
    return this.#store.views.view(key, this.table, selection, this.#asRead(projection));
  }

  /** Returns a projection for which `view.current` counts as a read of conflicts, like `find`. */
  #asRead<T>(projection: Projection<T, unknown>): Projection<T, unknown> {
    const all: typeof projection.all = (entries) => {
      const hasUpgrades = this.#format.definition.upgrades.size > 0;
      for (const { slot } of entries) {
        const cell = slot.shown as RowCell | undefined;
        // Own writes may hide values that the version of the row includes.
        if (cell && (cell.conflicts !== NO_FIELDS || hasUpgrades) && !cell.fieldVersions) this.#onRead(cell);
      }
      return projection.all(entries);
    };
    return { ...projection, all };
  }

  #selection(pages: Pages): Pick<Selection<RowCell>, 'prefix' | 'read'> {
    const { scheduler, files } = this.#store;
    const read: ReadPage = (request) =>
      this.#withTexts(request, () => scheduler.callForView({ call: 'query', ...request }));
    const readInTurn: ReadPage = (request) =>
      this.#withTexts(request, () => scheduler.call({ call: 'query', ...request, isFirstPage: true }));
    return {
      prefix: collectionPrefix(this.#collection),
      read: async (after, size, isFirstPage) => {
        const { rows, ...page } = await pages(after, size, read, isFirstPage ? readInTurn : read);
        return { ...page, cells: rows.map((row) => toCell(row, files)) };
      },
    };
  }

  #counter(request: RowRequest): Selection<RowCell>['count'] {
    return (isFirstPage) =>
      this.#withTexts(request, () => this.#store.scheduler.callForView({ call: 'query', ...request, isFirstPage }));
  }

  #withTexts({ search }: RowRequest, read: () => Promise<RowPage>): Promise<RowPage> {
    return search ? this.texts.complete(read) : read();
  }

  /** Returns the row of a view. A filter that throws leaves out this row and no other. */
  #itemOf(cell: RowCell, { filter }: QueryPlan): object | undefined {
    const row = this.#format.rowOf(cell);
    try {
      return row && (!filter || filter(row as never)) ? row : undefined;
    } catch (cause) {
      this.#store.views.reportError(
        invalidOptions('view', `the filter has thrown for the row ${cell.id}: ${cause}`, { cause }),
      );
      return undefined;
    }
  }
}

function rowCells(collection: string, files: FileSource): CellType<RowCell> {
  const changesOf = ({ collections }: ChangedEvent) => collections.find((changes) => changes.collection === collection);
  return {
    fieldsIn: (event) => changesOf(event)?.fields,
    changesIn(event) {
      const changes = changesOf(event);
      if (changes?.isIncomplete) return undefined;
      const cells = new Map<string, RowCell | undefined>(changes?.removed.map((id) => [id, undefined]));
      for (const row of changes?.rows ?? []) cells.set(row.id, toCell(row, files));
      return cells;
    },
    reuse,
    isMetadata: collection.startsWith('\x01'),
  };
}
