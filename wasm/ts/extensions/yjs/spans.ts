/** Sets of clocks of Yjs clients. */
import { firstIndex } from '../../basics/first-index.js';

/** Clocks of one Yjs client: the first, and the one after the last. */
export type Span = [start: number, end: number];
export type Spans = Map<number, Span[]>;

/** Appends a span, or extends the last one if the new one begins inside it or at its end. */
export function add(spans: Spans, client: number, start: number, end: number): void {
  const list = spans.get(client) ?? [];
  spans.set(client, list);
  const last = list.at(-1);
  if (last && last[0] <= start && start <= last[1]) last[1] = Math.max(last[1], end);
  else if (start < end) list.push([start, end]);
}

/** Returns sorted spans that do not touch. */
export function merge(parts: readonly Spans[]): Spans {
  const all = parts.flatMap((spans) => [...spans].flatMap(([client, list]) => list.map((span) => ({ client, span }))));
  const merged: Spans = new Map();
  for (const { client, span } of all.sort((a, b) => a.span[0] - b.span[0])) add(merged, client, ...span);
  return merged;
}

/** Returns whether the result of {@link merge} has all clocks of `other`. */
export function contains(merged: Spans, other: Spans): boolean {
  const isInside = (span: Span, client: number) => {
    const [first] = overlaps(span, merged.get(client));
    return first?.[0] === span[0] && first[1] === span[1];
  };
  return [...other].every(([client, list]) => list.every((span) => isInside(span, client)));
}

/** Iterates over the parts of a span that are in some sorted ones. */
export function* overlaps([start, end]: Span, sorted: readonly Span[] = []): Generator<Span> {
  let at = firstIndex(sorted, (span) => span[1] > start);
  for (let span = sorted[at]; span && span[0] < end; span = sorted[++at])
    yield [Math.max(start, span[0]), Math.min(end, span[1])];
}
