/** One value of each open tab, such as a name, a cursor or the entry that is being edited. */

import { Listeners } from '../basics/platform/listeners.js';
import { areEqualBytes } from '../data/codec/equal.js';
import { fromBytes, toBytes } from '../data/codec/payload.js';
import { loadedView } from '../views/loaded-view.js';
import type { View } from '../views/view.js';

/** Another tab that has the store open, on this or another device. */
export interface Present<P = unknown> {
  /** The tab's id, the same for as long as it has the store open. */
  readonly id: string;
  /** The id of the tab's member, as in changes, siblings and rows. Nobody can forge it. */
  readonly by: string;
  /** The value that the tab publishes. */
  readonly value: P;
}

/** The state that a tab publishes in one channel. */
export interface EncodedPresence {
  readonly id: string;
  readonly by: string;
  readonly bytes: Uint8Array;
}

/** A further presence value of each tab, such as the cursor in one editor. */
export class PresenceChannel<P = unknown> {
  readonly #publish: (bytes: Uint8Array | undefined) => void;
  readonly #listeners = new Listeners();
  #byId: ReadonlyMap<string, EncodedPresence & { present: Present<P> }> = new Map();
  #others: readonly Present<P>[] = [];
  #value: P | undefined;

  /** @internal */
  constructor(publish: (bytes: Uint8Array | undefined) => void) {
    this.#publish = publish;
  }

  /** The value that this tab last published. */
  get value(): P | undefined {
    return this.#value;
  }

  /**
   * The other tabs that publish a value, in a stable order. The same array until a tab appears,
   * disappears or publishes another value.
   */
  readonly others: View<readonly Present<P>[]> = loadedView(
    this.#others,
    () => this.#others,
    (listener) => this.#listeners.add(listener),
  );

  /**
   * Publishes this tab's value to all others. Throws `TooLarge` if the values of all channels
   * take more than 4 KiB when encoded. `undefined` withdraws the value. Does nothing if the store
   * is closed, so that it may be called while the page unloads.
   */
  readonly set = (value: P | undefined): void => {
    this.#publish(value === undefined ? undefined : toBytes(value));
    this.#value = value;
  };

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Presence';
  }

  /** @internal Takes the values that the other tabs publish now. */
  update(published: readonly EncodedPresence[]): void {
    const entries = published.map((entry) => {
      const before = this.#byId.get(entry.id);
      if (before?.by === entry.by && areEqualBytes(before.bytes, entry.bytes)) return before;
      const { id, by, bytes } = entry;
      return { ...entry, present: { id, by, value: fromBytes<P>(bytes) } };
    });
    this.#byId = new Map(entries.map((entry) => [entry.id, entry]));
    const others = entries.map(({ present }) => present);
    if (others.length === this.#others.length && others.every((other, i) => other === this.#others[i])) return;
    this.#others = others;
    this.#listeners.notify();
  }
}
