/**
 * Chooses who sorts and skips the rows of a query, the engine or the tab, and reads their pages.
 */
import { CollatedPages, type ReadPage, type SortedPage } from './collated-pages.js';
import type { QueryPlan } from './query.js';

/** The most rows that are read in vain if a list is too long to be sorted as a whole. */
const PROBED_ROWS_MAX = 128;

export class RowPages {
  readonly #plan: QueryPlan;
  readonly #collated: CollatedPages | undefined;
  /** Whether the tab needs all rows to sort them. Pages then follow the ids. */
  readonly needsAll: boolean;
  /** How many rows the first page skips, and how many are left for the caller to skip. */
  readonly skippedByPage: number;
  readonly skippedByCaller: number;

  /**
   * @param mayLeaveOut whether the caller may leave out rows that the engine has selected
   * @param changeCount returns another number once the collection has changed. Without it, pages
   * of a query that the tab sorts follow the ids
   */
  constructor(plan: QueryPlan, mayLeaveOut: boolean, changeCount?: () => number) {
    const { collation, offset } = plan;
    const canRank = Number.isFinite(plan.limit) && !plan.order.some(({ isUpgraded }) => isUpgraded);
    this.#plan = plan;
    this.#collated = collation && changeCount && canRank ? new CollatedPages(plan, collation, changeCount) : undefined;
    this.needsAll = collation !== undefined && !this.#collated;
    const isExact = !mayLeaveOut && !this.needsAll && !plan.filter && plan.where.upgraded.length === 0;
    this.skippedByPage = isExact ? offset : 0;
    this.skippedByCaller = offset - this.skippedByPage;
  }

  /**
   * Reads about `size` rows after the `last` of an earlier page.
   * @param readFirst sends the first request of the first page
   */
  async read(after: string | undefined, size: number, read: ReadPage, readFirst = read): Promise<SortedPage> {
    const offset = after === undefined ? this.skippedByPage : 0;
    if (!this.#collated)
      return readFirst({ ...this.#plan.request('rows', size, after), ...(offset > 0 && { offset }) });
    if (after === undefined) {
      // A short list needs no ranking, and its page can be stored for the next visit.
      const page = await readFirst(this.#plan.request('rows', offset > 0 ? 1 : Math.min(size, PROBED_ROWS_MAX)));
      if (page.last === undefined && offset === 0) return page;
    }
    return this.#collated.read(after, offset, size, read);
  }
}
