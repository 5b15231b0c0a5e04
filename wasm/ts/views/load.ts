/**
 * Reads the cells for a window, page by page. The store changes meanwhile, so the changes since the
 * first page are kept, and laid over the pages. The result is right at every later revision.
 */
import { TimeSlice } from '../basics/platform/time-slice.js';
import type { Cell, Counted, Selection } from './window.js';

/** The most cells that are requested at once. A page then takes some milliseconds. */
const PAGE_CELLS_MAX = 1_000;

export type LoadKind =
  | 'first'
  /** Extends a window that has become short. */
  | 'refill'
  /** Replaces a window that has missed changes. All views wait for it. */
  | 'reload';

export class Load<C extends Cell> {
  readonly kind: LoadKind;
  /** The position after which it reads. */
  readonly after: string | undefined;
  readonly #cells = new Map<string, C | undefined>();
  readonly #changes = new Map<string, { readonly cell: C | undefined; readonly revision: number }>();
  #firstRevision = Number.POSITIVE_INFINITY;
  /** The revision of the last event that has left changes out. */
  #missedRevision = -1;
  /** The end of the last page and its revision, when all pages are read. */
  result: { readonly last: string | undefined; readonly revision: number } | undefined;
  /** The total of the selection, if it has one and this is no refill. */
  counted: Counted | undefined;
  isCancelled = false;

  constructor(kind: LoadKind, after: string | undefined) {
    this.kind = kind;
    this.after = after;
  }

  /** Whether changes after its first page are unknown, so that it has to be repeated. */
  get isOutdated(): boolean {
    return this.#missedRevision > this.#firstRevision;
  }

  /**
   * Reads until `count` selected cells are found, or there are no more. A first page need only have
   * more than `limit`.
   */
  async run(selection: Selection<C>, count: number, limit: number): Promise<void> {
    const slice = new TimeSlice();
    let last = this.after;
    // A filter or a schema may leave out most cells, so the pages grow.
    for (let size = count; !this.isCancelled; size *= 2) {
      const isFirst = this.kind === 'first' && last === undefined;
      const page = await selection.read(last, Math.min(size, PAGE_CELLS_MAX), isFirst);
      this.#firstRevision = Math.min(this.#firstRevision, page.revision);
      last = page.last;
      for (const cell of page.cells) {
        // A stored page may have cells beyond its end, and lack some spare ones.
        const position = selection.itemOf(cell) === undefined ? undefined : selection.positionOf(cell);
        if (
          position !== undefined &&
          (last === undefined || selection.holdsAll || selection.compare(position, last) <= 0)
        )
          this.#cells.set(cell.id, cell);
      }
      if (
        last === undefined ||
        this.#cells.size >= (isFirst && !selection.holdsAll ? Math.min(count, limit + 1) : count)
      ) {
        if (last !== undefined && this.kind !== 'refill') this.counted = await selection.count?.(isFirst);
        this.result = { last, revision: page.revision };
        return;
      }
      if (slice.isExpired()) await slice.yield();
    }
  }

  /** @param changes `undefined` if the event has left changes out */
  onChanged(changes: ReadonlyMap<string, C | undefined> | undefined, revision: number): void {
    if (!changes) this.#missedRevision = revision;
    else for (const [id, cell] of changes) this.#changes.set(id, { cell, revision });
  }

  /** Returns the cells as they are after the last event. That must not be older than the pages. */
  cells(): ReadonlyMap<string, C | undefined> {
    for (const [id, { cell, revision }] of this.#changes) if (revision > this.#firstRevision) this.#cells.set(id, cell);
    return this.#cells;
  }
}
