// Counts the writes that were lost here, and those that "the last write wins" would have lost.
import type { Dot } from '@gossipstore/core/inspect';

const idOf = ({ author, n }: Dot) => `${author} ${n}`;

export class Score {
  made = 0;
  /** The writes that nobody has replaced after seeing them, each with its key. */
  readonly #expected = new Map<string, string>();
  /** The writes that were ever behind the winner, or were followed by an unaware delete. */
  readonly #outranked = new Set<string>();
  /** Each like, with the number that it would have written as `likes + 1`. */
  readonly #likes: { readonly dot: Dot; readonly total: number }[] = [];
  lost = 0;

  get lostIfLastWon(): number {
    return this.#outranked.size + this.#likes.length - (this.#likes.at(-1)?.total ?? 0);
  }

  /** Takes the dots of a key at its writer, before and after a write. */
  onWrite(key: string, before: readonly Dot[], after: readonly Dot[]): void {
    this.made += 1;
    for (const dot of before) this.#expected.delete(idOf(dot));
    for (const dot of after) this.#expected.set(idOf(dot), key);
    if (after.length > 0) return;
    for (const [id, other] of this.#expected) if (other === key) this.#outranked.add(id);
  }

  /** Takes the dot of a like, and the version vector of its writer. */
  onLike(dot: Dot, vector: readonly Dot[]): void {
    const seen = this.#likes.filter(({ dot }) => vector.some(({ author, n }) => author === dot.author && n >= dot.n));
    this.#likes.push({ dot, total: (seen.at(-1)?.total ?? 0) + 1 });
  }

  /** Takes the dots of every key at every replica, the winner first. */
  onState(texts: readonly (readonly Dot[])[], counters: readonly (readonly Dot[])[]): void {
    for (const dot of texts.flatMap((dots) => dots.slice(1))) this.#outranked.add(idOf(dot));
    const live = new Set([...texts, ...counters].flat().map(idOf));
    this.lost = [...this.#expected.keys()].filter((id) => !live.has(id)).length;
  }
}
