/**
 * Pages in the order of a language. Only the ids and the sorted values of all selected rows cross
 * from the engine. The tab chooses the first of those, and then reads only their rows.
 */
import { TimeSlice } from '../basics/platform/time-slice.js';
import { decodeValue } from '../data/codec/codec.js';
import { UNDEFINED } from '../data/codec/format.js';
import { fromBytes } from '../data/codec/payload.js';
import type { RowQueryRequest } from '../gossipstore.js';
import type { RowPage } from '../hosts/requests/host.js';
import { readByIds } from '../hosts/requests/row-request.js';
import type { Collation } from './collation.js';
import { encodeColumn } from './column.js';
import type { QueryPlan } from './query.js';
import { type Ranked, Ranker } from './ranker.js';

export type ReadPage = (request: RowQueryRequest) => Promise<RowPage>;

/** Its rows are in any order. */
export interface SortedPage extends Pick<RowPage, 'rows' | 'skipped' | 'last' | 'revision'> {
  /** The revision of the first read that it follows from, if there were several. */
  readonly firstRevision?: number;
}

/** The selected rows, or the first of them. */
interface Ranking {
  readonly rows: Ranker;
  readonly revision: number;
  /** The result of `changeCount` before it was read. */
  readonly changes: number;
}

export class CollatedPages {
  readonly #plan: QueryPlan;
  readonly #collation: Collation;
  readonly #changeCount: () => number;
  /** Kept for the following pages, so that reading all of them takes one sort. */
  #ranking: Ranking | undefined;

  /** @param changeCount returns another number once the collection has changed */
  constructor(plan: QueryPlan, collation: Collation, changeCount: () => number) {
    this.#plan = plan;
    this.#collation = collation;
    this.#changeCount = changeCount;
  }

  /** Reads `size` rows after a position, and after `offset` further ones. */
  async read(after: string | undefined, offset: number, size: number, read: ReadPage): Promise<SortedPage> {
    const count = offset + size + 1;
    const from = after ?? this.#plan.after;
    let ranking = this.#ranking;
    // Most views never ask for a second page, so the first one keeps only its own rows.
    if (after === undefined) ranking = await this.#rank(new Ranker(this.#collation, from, count), read);
    else if (ranking?.changes !== this.#changeCount()) ranking = await this.#rank(new Ranker(this.#collation), read);
    this.#ranking = after === undefined ? undefined : ranking;
    const first = await ranking.rows.firstAfter(from, count);
    const chosen = first.slice(offset, offset + size);
    const ids = chosen.map(({ id }) => id);
    const pages = await readByIds(this.#plan.collection, ids, read);
    return {
      rows: pages.flatMap(({ rows }) => rows),
      ...(offset > 0 && first.length > 0 && { skipped: (first.slice(0, offset).at(-1) as Ranked).position }),
      last: first.length > offset + size ? chosen.at(-1)?.position : undefined,
      revision: (pages.at(-1) as RowPage).revision,
      firstRevision: ranking.revision,
    };
  }

  async #rank(rows: Ranker, read: ReadPage): Promise<Ranking> {
    const changes = this.#changeCount();
    const selected = this.#plan.order.map((column) => encodeColumn(column));
    const slice = new TimeSlice();
    let revision = Number.POSITIVE_INFINITY;
    let last: string | undefined;
    do {
      const page = await read({ ...this.#plan.request('values', 0, last), selected });
      const items = decodeValue(page.values as Uint8Array) as (string | ArrayBuffer)[];
      for (let at = 0; at < items.length; at += selected.length + 1) {
        if (rows.rejects(items[at + 1])) continue;
        rows.add(items[at] as string, items.slice(at + 1, at + 1 + selected.length).map(toValue));
        if (slice.isExpired()) await slice.yield();
      }
      revision = Math.min(revision, page.revision);
      last = page.last;
      if (slice.isExpired()) await slice.yield();
    } while (last !== undefined);
    return { rows, revision, changes };
  }
}

function toValue(item: string | ArrayBuffer): unknown {
  if (typeof item === 'string') return item;
  const bytes = new Uint8Array(item);
  return bytes[0] === UNDEFINED ? undefined : fromBytes(bytes);
}
