/** Which insertions and deletions of a Yjs document some updates contain. */
import { decodeUpdate, GC, Item } from 'yjs';
import { add, contains, merge, type Spans } from './spans.js';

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
