/** Reads a range of keys, page by page. */
import { checkLimit, checkOptions, checkSignal, checkText } from '../basics/check.js';
import type { Page, ScanRequest, ValueBytes } from '../gossipstore.js';

/** A range of keys and its order. Keys are ordered by their Unicode code points. */
export interface Range {
  /** Only keys that begin with this prefix. */
  prefix?: string | undefined;
  /** Only keys greater than or equal to this. */
  gte?: string | undefined;
  /** Only keys greater than this. */
  gt?: string | undefined;
  /** Only keys less than or equal to this. */
  lte?: string | undefined;
  /** Only keys less than this. */
  lt?: string | undefined;
  /** Whether to go from the last key to the first. */
  reverse?: boolean | undefined;
  /** The highest number of keys to return. */
  limit?: number | undefined;
  /** Aborting it ends the iteration, which throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

export interface CheckedRange {
  readonly scan: Omit<ScanRequest, 'values' | 'conflicts'>;
  readonly signal: AbortSignal | undefined;
}

const OPTIONS = ['prefix', 'gte', 'gt', 'lte', 'lt', 'reverse', 'limit', 'signal'] as const;
const BOUNDS = ['prefix', 'gte', 'gt', 'lte', 'lt'] as const;
/**
 * The engine takes limits as 32-bit integers. No store in a tab holds more keys, so a higher limit
 * is no limit.
 */
const LIMIT_MAX = 2 ** 32 - 1;

export function checkRange(method: string, options: Range | undefined): CheckedRange {
  const range = checkOptions(method, options, OPTIONS);
  const scan: { -readonly [K in keyof CheckedRange['scan']]: CheckedRange['scan'][K] } = {};
  for (const bound of BOUNDS) {
    const text = checkText(method, bound, range[bound]);
    if (text !== undefined) scan[bound] = text;
  }
  const limit = checkLimit(method, range.limit);
  if (range.reverse) scan.reverse = true;
  if (limit <= LIMIT_MAX) scan.limit = limit;
  return { scan, signal: checkSignal(method, range.signal) };
}

/** The page that a loop is at. */
interface OpenPage {
  /** Its keys. `undefined` while the page is on its way. */
  keys?: Set<string>;
  /** The keys that this tab may have deleted since it has asked for the page. */
  stale: Set<string> | 'all';
}

/** Reads ranges page by page, for all loops of a store. */
export class RangeReader {
  readonly #fetchPage: (request: { call: 'scan' } & ScanRequest) => Promise<Page>;
  readonly #pages = new Set<OpenPage>();

  /** @param fetchPage fetches one page */
  constructor(fetchPage: (request: { call: 'scan' } & ScanRequest) => Promise<Page>) {
    this.#fetchPage = fetchPage;
  }

  /**
   * Yields every item of a range. Each page is read at one moment; the store may change between two
   * pages. Still, no key is returned twice, because the next page begins after the last key of the
   * previous one. Keys that were added since the first page are left out, so a loop that adds keys
   * ends.
   * @param toItem makes the result from a key and, if wanted, its value
   * @param fetchPage replaces the default for a caller that already runs inside `Scheduler.read`
   */
  async *read<T>(
    { scan, signal }: CheckedRange,
    options: Pick<ScanRequest, 'values' | 'conflicts' | 'bulk'>,
    toItem: (key: string, value: ValueBytes | undefined) => T,
    fetchPage = this.#fetchPage,
  ): AsyncGenerator<T, undefined, undefined> {
    const cursorBound = scan.reverse ? 'lt' : 'gt';
    let rest = scan;
    while (rest.limit !== 0) {
      signal?.throwIfAborted();
      const open: OpenPage = { stale: new Set() };
      // `bulk` is for `toArray`, which comes before this tab's later writes.
      if (!options.bulk) this.#pages.add(open);
      try {
        const page = await fetchPage({ call: 'scan', ...rest, ...options });
        if (page.startMoment) rest = { ...rest, startMoment: page.startMoment };
        open.keys = new Set(page.keys);
        for (const [i, key] of page.keys.entries()) {
          signal?.throwIfAborted();
          const isStale = open.stale === 'all' || open.stale.has(key);
          const fresh = isStale && (await fetchPage({ call: 'scan', ...rest, ...options, gte: key, lte: key }));
          if (!fresh) yield toItem(key, page.values[i]);
          else if (fresh.keys.length > 0) yield toItem(key, fresh.values[0]);
        }
        if (page.next === undefined) return;
        const limit = rest.limit === undefined ? {} : { limit: rest.limit - page.keys.length };
        rest = { ...rest, [cursorBound]: page.next, ...limit };
      } finally {
        this.#pages.delete(open);
      }
    }
  }

  get hasLoops(): boolean {
    return this.#pages.size > 0;
  }

  /**
   * Has the loops read keys again before they return them, because a call may delete these.
   * @param keys default: all
   */
  invalidate(keys?: readonly string[]): void {
    for (const page of this.#pages) {
      if (!keys) page.stale = 'all';
      else if (page.stale !== 'all') for (const key of keys) if (page.keys?.has(key) ?? true) page.stale.add(key);
    }
  }
}
