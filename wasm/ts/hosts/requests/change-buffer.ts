/**
 * A buffer of changes that a consumer has not taken yet, coalesced by key. A later change of a key
 * replaces the earlier one, keeps its `previous` value and moves to the end.
 */

import type { ValueBytes } from '../../gossipstore.js';
import type { ChangedEvent } from './host.js';

/**
 * A coalesced change: the current value of a key, and its value before the first of the changes.
 */
export interface BufferedChange {
  readonly value: ValueBytes | undefined;
  readonly previous: ValueBytes | undefined;
  readonly origin: 'local' | 'remote';
  /** The writer and the time of the current value. */
  readonly by: string | undefined;
  readonly at: number | undefined;
  /** See `Changes.versions`. */
  readonly version: number;
}

/**
 * How many deletes are kept of keys that were also added meanwhile. The consumer may have seen such
 * a key in a read. Without a limit, the buffer would grow with each short-lived key.
 */
const SHORT_LIVED_MAX = 10_000;

export class ChangeBuffer {
  readonly #changes = new Map<string, BufferedChange>();
  /** The keys that were added and deleted, the oldest first. */
  readonly #shortLived = new Set<string>();
  /** Whether the delete of such a key was dropped. */
  isIncomplete = false;

  get size(): number {
    return this.#changes.size;
  }

  /** Adds the wanted changes of an event. */
  push(
    { keys, values, previous, origins, by, at: times, versions }: ChangedEvent,
    isWanted: (key: string) => boolean,
  ): void {
    for (const [i, key] of keys.entries()) {
      if (!isWanted(key)) continue;
      const earlier = this.#changes.get(key);
      const before = earlier ? earlier.previous : previous[i];
      const value = values[i];
      // Removed first, because setting an existing key of a `Map` would not move it to the end.
      this.#remove(key);
      if (earlier && before === undefined && value === undefined) this.#shortLived.add(key);
      const origin = origins[i] ?? 'remote';
      this.#changes.set(key, { value, previous: before, origin, by: by[i], at: times[i], version: versions[i] ?? 0 });
    }
    for (const oldest of this.#shortLived) {
      if (this.#shortLived.size <= SHORT_LIVED_MAX) break;
      this.#remove(oldest);
      this.isIncomplete = true;
    }
  }

  /** Removes and returns the oldest change. */
  take(): readonly [key: string, change: BufferedChange] | undefined {
    const [first] = this.#changes;
    if (first) this.#remove(first[0]);
    return first;
  }

  clear(): void {
    this.#changes.clear();
    this.#shortLived.clear();
  }

  #remove(key: string): void {
    this.#changes.delete(key);
    this.#shortLived.delete(key);
  }
}
