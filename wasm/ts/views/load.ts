/**
 * Reads the cells for a window, page by page. The store changes meanwhile, so the changes since the
 * first page are kept, and laid over the pages. The result is right at every later revision.
 */
import { TimeSlice } from '../basics/platform/time-slice.js';
import type { Cell, Counted, Selection } from './window.js';

/** The most cells that are requested at once. A page then takes some milliseconds. */
const PAGE_CELLS_MAX = 1_000;

/** The fewest cells that are requested once the tab has left some out. */
const PAGE_CELLS_MIN = 32;

/**
 * Returns how many cells to request, if so many are missing.
 * @param thinned the size of the last page if the tab has left out some of its cells, and else 0
 */
export function nextPageSize(missing: number, thinned = 0): number {
  // A filter or a schema may leave out most cells, so the pages grow.
  return Math.min(Math.max(missing, thinned && Math.max(2 * thinned, PAGE_CELLS_MIN)), PAGE_CELLS_MAX);
}

export type LoadKind =
  | 'first'
  /** Extends a window that has become short. */
  | 'refill'
  /** Replaces a window whose offset may have moved, or whose cells only the engine can test. */
  | 'shift'
  /** Replaces a window that has missed changes. All views wait for it. */
  | 'reload';

export class Load<C extends Cell> {
  readonly kind: LoadKind;
  /** The position after which it reads. */
  readonly after: string | undefined;
  readonly #cells = new Map<string, C | undefined>();
  readonly #changes = new Map<string, { readonly cell: C | undefined; readonly revision: number }>();
  firstRevision = Number.POSITIVE_INFINITY;
  /** The revision of the last event that has left changes out. */
  #missedRevision = -1;
  /** The end of the last page and its revision, when all pages are read. */
  result: { readonly last: string | undefined; readonly revision: number; readonly isEmpty: boolean } | undefined;
  /** The position of the last cell that its offset has skipped. */
  skipped: string | undefined;
  /** The total of the selection, if it has one and this is no refill. */
  counted: Counted | undefined;
  isCancelled = false;

  constructor(kind: LoadKind, after: string | undefined) {
    this.kind = kind;
    this.after = after;
  }

  /** Whether changes after its first page are unknown, so that it has to be repeated. */
  get isOutdated(): boolean {
    return this.#missedRevision > this.firstRevision;
  }

  /**
   * Reads until `count` selected cells are found, or there are no more. A first page need only have
   * more than `limit`.
   */
  async run(selection: Selection<C>, count: number, limit: number): Promise<void> {
    const slice = new TimeSlice();
    let last = this.after;
    for (let size = nextPageSize(count); !this.isCancelled;) {
      const isFirst = this.kind === 'first' && last === undefined;
      const page = await selection.read(last, size, isFirst);
      this.firstRevision = Math.min(this.firstRevision, page.firstRevision ?? page.revision);
      this.skipped ??= page.skipped;
      last = page.last;
      const sizeBefore = this.#cells.size;
      for (const cell of page.cells) {
        // A stored page may have cells beyond its end, and lack some spare ones.
        const position = selection.positionOf(cell);
        // An unreadable row has no position, and asking for its item reports it.
        const isSelected = (position !== undefined || 'problem' in cell) && selection.itemOf(cell) !== undefined;
        if (
          isSelected &&
          position !== undefined &&
          (last === undefined || selection.holdsAll || selection.compare(position, last) <= 0)
        )
          this.#cells.set(cell.id, cell);
      }
      if (
        last === undefined ||
        this.#cells.size >= (isFirst && !selection.holdsAll ? Math.min(count, limit + 1) : count)
      ) {
        const isPartial = last !== undefined || selection.countsOthers || selection.skips;
        if (isPartial && this.kind !== 'refill') this.counted = await selection.count?.(isFirst);
        this.result = { last, revision: page.revision, isEmpty: this.#cells.size === 0 };
        return;
      }
      size = nextPageSize(count - this.#cells.size, this.#cells.size - sizeBefore < page.cells.length ? size : 0);
      if (slice.isExpired()) await slice.yield();
    }
  }

  /** @param changes `undefined` if the event has left changes out */
  onChanged(changes: ReadonlyMap<string, C | undefined> | undefined, revision: number): void {
    if (!changes) this.#missedRevision = revision;
    else for (const [id, cell] of changes) this.#changes.set(id, { cell, revision });
  }

  /** Returns the ids that its pages have selected. Call it before `cells`. */
  readIds(): Iterable<string> {
    return this.#cells.keys();
  }

  /** Returns the cells as they are after the last event. That must not be older than the pages. */
  cells(): ReadonlyMap<string, C | undefined> {
    for (const [id, { cell, revision }] of this.#changes) if (revision > this.firstRevision) this.#cells.set(id, cell);
    return this.#cells;
  }
}
