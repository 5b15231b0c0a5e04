/** Which insertions and deletions of a Yjs document some updates contain. */
import { decodeUpdate, GC, Item } from 'yjs';

/** Clocks of one Yjs client: the first, and the one after the last. */
type Span = [start: number, end: number];
type Spans = Map<number, Span[]>;

const cache = new WeakMap<Uint8Array, Coverage | undefined>();

export class Coverage {
  readonly #insertions: Spans = new Map();
  readonly #deletions: Spans = new Map();

  /** Returns `undefined` if the update is malformed. */
  static of(update: Uint8Array): Coverage | undefined {
    try {
      if (!cache.has(update)) cache.set(update, Coverage.#decode(update));
    } catch {
      cache.set(update, undefined);
    }
    return cache.get(update);
  }

  get hasInsertions(): boolean {
    return this.#insertions.size > 0;
  }

  /** Returns whether a document with this state vector has all insertions. */
  isWithin(state: ReadonlyMap<number, number>): boolean {
    return [...this.#insertions].every(([client, spans]) => (spans.at(-1)?.[1] ?? 0) <= (state.get(client) ?? 0));
  }

  static #decode(update: Uint8Array): Coverage {
    const coverage = new Coverage();
    const { structs, ds } = decodeUpdate(update);
    for (const struct of structs) {
      // The third kind of struct marks a gap.
      if (struct instanceof Item || struct instanceof GC) {
        add(coverage.#insertions, struct.id.client, struct.id.clock, struct.id.clock + struct.length);
      }
    }
    for (const [client, deleted] of ds.clients) {
      for (const { clock, len } of deleted) add(coverage.#deletions, client, clock, clock + len);
    }
    return coverage;
  }

  /** Returns a function that tells whether some updates together contain another one. */
  static union(updates: readonly Uint8Array[]): (other: Uint8Array) => boolean {
    const parts = updates.flatMap((update) => Coverage.of(update) ?? []);
    const insertions = merge(parts.map((part) => part.#insertions));
    const deletions = merge(parts.map((part) => part.#deletions));
    return (update) => {
      const other = Coverage.of(update);
      return other !== undefined && contains(insertions, other.#insertions) && contains(deletions, other.#deletions);
    };
  }
}

/** Appends a span, or extends the last one if the new one begins inside it or at its end. */
function add(spans: Spans, client: number, start: number, end: number): void {
  const list = spans.get(client) ?? [];
  spans.set(client, list);
  const last = list.at(-1);
  if (last && last[0] <= start && start <= last[1]) last[1] = Math.max(last[1], end);
  else if (start < end) list.push([start, end]);
}

/** Returns sorted spans that do not touch. */
function merge(parts: readonly Spans[]): Spans {
  const all = parts.flatMap((spans) => [...spans].flatMap(([client, list]) => list.map((span) => ({ client, span }))));
  const merged: Spans = new Map();
  for (const { client, span } of all.sort((a, b) => a.span[0] - b.span[0])) add(merged, client, ...span);
  return merged;
}

function contains(merged: Spans, other: Spans): boolean {
  return [...other].every(([client, list]) => list.every((span) => isInside(span, merged.get(client) ?? [])));
}

/** Finds the only span that could contain another one by binary search. */
function isInside([start, end]: Span, sorted: readonly Span[]): boolean {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] as Span)[0] <= start) low = middle + 1;
    else high = middle;
  }
  return end <= (sorted[low - 1]?.[1] ?? start);
}
