/** The stored updates of an open document, with its own that no read has returned yet. */
import { mergeUpdates } from 'yjs';
import { areEqualBytes } from '../../data/codec/equal.js';
import type { Compaction, Updates } from '../../documents/document-format.js';
import { Coverage } from './coverage.js';
import { compact } from './updates.js';

/** With so many updates, the next edit merges them. */
const UPDATES_MAX = 100;

/** A write of the open document. */
export interface Sent {
  readonly update: Uint8Array;
  readonly compaction: Compaction | undefined;
  isDurable: boolean;
}

export class UpdateLog {
  stored: Updates = new Map();
  readonly sent = new Set<Sent>();

  /** Returns the write for an edit. With `isWhole`, it replaces all stored updates. */
  add(update: Uint8Array, isWhole: boolean): Sent {
    // A second compaction would name updates that the first has replaced.
    const mayCompact = ![...this.sent].some(({ compaction }) => compaction);
    const isDue = mayCompact && (isWhole || this.stored.size + this.sent.size >= UPDATES_MAX);
    const sent = {
      update,
      compaction: isDue ? this.#compact(update, isWhole) : undefined,
      isDurable: false,
    };
    this.sent.add(sent);
    return sent;
  }

  /**
   * Takes the result of a read. Returns its new updates, or `undefined` if the store has lost a
   * part of the document.
   * @param durable the own writes that were durable when the read began
   */
  advance(stored: Updates, durable: readonly Sent[]): Uint8Array[] | undefined {
    const added = [...stored].flatMap(([id, update]) => (this.stored.has(id) ? [] : [update]));
    const gone = [...this.stored].flatMap(([id, update]) => (stored.has(id) || !Coverage.of(update) ? [] : [update]));
    this.stored = stored;
    for (const sent of this.sent) {
      const bytes = sent.compaction?.[0] ?? sent.update;
      const isStored = added.some((update) => areEqualBytes(update, bytes));
      if (!isStored && durable.includes(sent)) gone.push(sent.update);
      if (isStored || durable.includes(sent)) this.sent.delete(sent);
    }
    return gone.length === 0 || gone.every(Coverage.union([...stored.values()])) ? added : undefined;
  }

  /**
   * Merges an edit with stored updates, never with the open document, which may have deleted ones.
   * The longest, usually an earlier result, is replaced only when the others together have half
   * its length. So each edit is written a few times at most.
   */
  #compact(update: Uint8Array, isWhole: boolean): Compaction | undefined {
    const all = [...this.stored.values()].filter((stored) => Coverage.of(stored));
    const [longest, ...others] = [...all].sort((a, b) => b.length - a.length);
    const keepsLongest =
      !isWhole && longest && others.reduce((sum, { length }) => sum + length, 0) <= longest.length / 2;
    const own = [...Array.from(this.sent, (sent) => sent.update), update];
    const merged = keepsLongest ? mergeUpdates([...others, update]) : (compact([...all, ...own])[0] as Uint8Array);
    const isMerged = Coverage.union([merged]);
    const replaced = [...this.stored].filter(([, stored]) => !(keepsLongest && stored === longest) && isMerged(stored));
    return isMerged(update) ? [merged, replaced.map(([id]) => id)] : undefined;
  }
}
