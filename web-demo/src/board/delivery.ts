// Which of this device's changes have left it, and who lacks them. `status` counts the changes that
// wait; this remembers since when, and who was away meanwhile.
import type { Status } from '@gossipstore/core';
import type { Board } from '../data/board.js';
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
  readonly #board: Board;
  readonly #key: string;
  /** When the link to each person has ended; `Infinity` while it stands. */
  readonly #unlinkedAt = new Map<string, number>();
  #changedAt = 0;
  #sentAt: number;
  #pending: number;

  constructor(board: Board) {
    const { store } = board;
    this.#board = board;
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

  /** Status events are throttled, so `pending` does not rise for an edit that is sent at once. */
  #watchEdits(): void {
    const { store, recentCards } = this.#board;
    recentCards.subscribe((cards) => {
      const editedAt = cards.find(({ updatedBy }) => updatedBy === store.me)?.updatedAt ?? 0;
      this.#changedAt = Math.max(this.#changedAt, editedAt);
      this.#onStatus(store.status);
    });
  }

  #onStatus({ pending, peers, sync }: Status): void {
    const isFirstLink = this.#unlinkedAt.size === 0 && peers.length > 0;
    if (pending === 0 && this.#pending > 0) {
      this.#sentAt = Date.now();
      save(this.#key, this.#sentAt);
    }
    if (pending > this.#pending) this.#changedAt = Date.now();
    for (const [by, at] of this.#unlinkedAt) this.#unlinkedAt.set(by, Math.min(at, Date.now()));
    for (const { by } of peers) this.#unlinkedAt.set(by, Infinity);
    if (isFirstLink) this.#watchEdits();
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
