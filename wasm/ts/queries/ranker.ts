/** Sorts rows by a collation in short steps: it sorts runs, and merges as much as a page needs. */
import { firstIndex } from '../basics/first-index.js';
import { TimeSlice } from '../basics/platform/time-slice.js';
import type { Collation } from './collation.js';

/** The most rows that are sorted at once. That takes some milliseconds. */
const RUN_ROWS = 2_048;

export interface Ranked {
  readonly id: string;
  readonly position: string;
  /** The value of the first key of the order. */
  readonly leading: unknown;
}

export class Ranker {
  readonly #collation: Collation;
  readonly #after: string | undefined;
  readonly #wanted: number;
  readonly #runs: Ranked[][] = [];
  #unsorted: Ranked[] = [];
  /** The last wanted row, once later ones have been dropped. */
  #worst: Ranked | undefined;

  /** It may drop the rows up to the position `after`, and all but the `wanted` next ones. */
  constructor(collation: Collation, after?: string, wanted = Number.POSITIVE_INFINITY) {
    this.#collation = collation;
    this.#after = after;
    this.#wanted = wanted;
  }

  /** Returns whether the value of the first key already shows that a row is not wanted. */
  rejects(leading: unknown): boolean {
    return this.#collation.isTextAfter(leading, this.#worst?.leading);
  }

  /** @param values the values of the keys before the id */
  add(id: string, values: readonly unknown[]): void {
    const position = this.#collation.positionOf(values, id);
    if (!this.#isAfter(position, this.#after) || (this.#worst && this.#isAfter(position, this.#worst.position))) return;
    const count = this.#unsorted.push({ id, position, leading: values[0] });
    if (count >= 2 * this.#wanted) {
      this.#unsorted = this.#takeSorted().slice(0, this.#wanted);
      this.#worst = this.#unsorted.at(-1);
    } else if (count >= RUN_ROWS) this.#runs.push(this.#takeSorted());
  }

  /** Returns the first `count` rows after a position, in order. */
  async firstAfter(after: string | undefined, count: number): Promise<Ranked[]> {
    if (this.#unsorted.length > 0) this.#runs.push(this.#takeSorted());
    type Cursor = { readonly run: readonly Ranked[]; at: number };
    /** The runs that have further rows, sorted by the next of each. */
    const cursors: Cursor[] = [];
    const nextOf = ({ run, at }: Cursor) => run[at] as Ranked;
    const enqueue = (cursor: Cursor) => {
      if (cursor.at === cursor.run.length) return;
      const isLater = (other: Cursor) => this.#isAfter(nextOf(other).position, nextOf(cursor).position);
      cursors.splice(firstIndex(cursors, isLater), 0, cursor);
    };
    for (const run of this.#runs)
      enqueue({ run, at: firstIndex(run, ({ position }) => this.#isAfter(position, after)) });
    const first: Ranked[] = [];
    const slice = new TimeSlice();
    for (let cursor = cursors.shift(); cursor && first.length < count; cursor = cursors.shift()) {
      first.push(nextOf(cursor));
      cursor.at += 1;
      enqueue(cursor);
      if (slice.isExpired()) await slice.yield();
    }
    return first;
  }

  #isAfter(position: string, other: string | undefined): boolean {
    return other === undefined || this.#collation.compare(position, other) > 0;
  }

  #takeSorted(): Ranked[] {
    return this.#unsorted.splice(0).sort((a, b) => this.#collation.compare(a.position, b.position));
  }
}
