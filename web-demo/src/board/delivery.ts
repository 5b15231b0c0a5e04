// Which of this device's changes have left it, and who lacks them. `status` counts the changes that
// wait; this remembers since when, and who was away meanwhile.
import type { GossipStore, Status } from '@gossipstore/core';
import { load, save } from '../page/saved.js';

/** The status may report the end of a link this much later than a write that came after it. */
const STATUS_DELAY_MS = 1_000;

export interface DeliveryState {
  /** While nobody can be reached: the time after which this device's changes are not sent yet. */
  readonly unsentSince: number | undefined;
  /** The people whose link has ended. Their presence lasts some seconds longer. */
  readonly unlinked: readonly string[];
  /** Those of them who have left before this device's last change. */
  readonly behind: readonly string[];
}

export class Delivery {
  state: DeliveryState = { unsentSince: undefined, unlinked: [], behind: [] };
  readonly #listeners = new Set<() => void>();
  readonly #key: string;
  /** When the link to each person has ended; `Infinity` while it stands. */
  readonly #unlinkedAt = new Map<string, number>();
  #changedAt = 0;
  #sentAt: number;
  #pending: number;

  constructor(store: GossipStore) {
    this.#key = `sentAt ${store.name}`;
    this.#sentAt = load(this.#key, Date.now());
    this.#pending = store.status.pending;
    save(this.#key, this.#sentAt);
    store.addEventListener('status', ({ status }) => this.#onStatus(status));
    this.#onStatus(store.status);
  }

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  #onStatus({ pending, peers, sync }: Status): void {
    if (pending === 0 && this.#pending > 0) {
      this.#sentAt = Date.now();
      save(this.#key, this.#sentAt);
    }
    if (pending > this.#pending) this.#changedAt = Date.now();
    for (const [by, at] of this.#unlinkedAt) this.#unlinkedAt.set(by, Math.min(at, Date.now()));
    for (const { by } of peers) this.#unlinkedAt.set(by, Infinity);
    const leftBefore = (time: number) => [...this.#unlinkedAt].flatMap(([by, at]) => (at < time ? by : []));
    const unlinked = leftBefore(Infinity);
    const behind = leftBefore(this.#changedAt + STATUS_DELAY_MS);
    this.#pending = pending;
    const state = { unsentSince: sync === 'offline' ? this.#sentAt : undefined, unlinked, behind };
    if (JSON.stringify(state) === JSON.stringify(this.state)) return;
    this.state = state;
    for (const listener of this.#listeners) listener();
  }
}
