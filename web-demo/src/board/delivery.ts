// Who lacks this device's changes: this remembers who was away when they were made.
import type { Status } from '@gossipstore/core';
import type { Board } from '../data/board.js';

/** The status may report the end of a link this much later than a write that came after it. */
const STATUS_DELAY_MS = 1_000;

export interface DeliveryState {
  /** Whether there are changes, and nobody can be reached to take them. */
  readonly isOffline: boolean;
  /** The people whose link has ended. Their presence lasts some seconds longer. */
  readonly unlinked: readonly string[];
  /** Those of them who have left before this device's last change. */
  readonly behind: readonly string[];
}

export class Delivery {
  state: DeliveryState = { isOffline: false, unlinked: [], behind: [] };
  readonly #listeners = new Set<() => void>();
  readonly #board: Board;
  /** When the link to each person has ended; `Infinity` while it stands. */
  readonly #unlinkedAt = new Map<string, number>();
  #changedAt = 0;
  #pending: number;

  constructor(board: Board) {
    const { store } = board;
    this.#board = board;
    this.#pending = store.status.pending;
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
    if (pending > this.#pending) this.#changedAt = Date.now();
    for (const [by, at] of this.#unlinkedAt) this.#unlinkedAt.set(by, Math.min(at, Date.now()));
    for (const { by } of peers) this.#unlinkedAt.set(by, Infinity);
    if (isFirstLink) this.#watchEdits();
    const leftBefore = (time: number) => [...this.#unlinkedAt].flatMap(([by, at]) => (at < time ? by : []));
    const unlinked = leftBefore(Infinity);
    const behind = leftBefore(this.#changedAt + STATUS_DELAY_MS);
    this.#pending = pending;
    const state = { isOffline: sync === 'offline', unlinked, behind };
    if (JSON.stringify(state) === JSON.stringify(this.state)) return;
    this.state = state;
    for (const listener of this.#listeners) listener();
  }
}
