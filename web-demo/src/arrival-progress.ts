// The progress bar above the list while many entries arrive. It shows first how many were received,
// then how many were drawn.
import type { Status } from '@gossipstore/core';
import type { Progress } from './network.js';

/** The bar is not shown for fewer entries than this: they are drawn before anyone could see it. */
const REMAINING_MIN = 100;
/**
 * How long after the last entry was drawn the bar disappears. The store needs a moment between
 * receiving entries and making them visible, so more may follow.
 */
const SETTLE_MS = 250;

export class ArrivalProgress {
  /** The progress of the transfer from each peer, by peer id. */
  readonly #receiving = new Map<string, Progress>();
  #settleTimer: ReturnType<typeof setTimeout> | undefined;
  #isVisible = false;

  /**
   * @param drawn returns how many entries there are, and how many of them are on the screen
   * @param show called at each change with the progress from 0 to 1, or `undefined` to hide the bar
   */
  constructor(
    private readonly drawn: () => Progress,
    private readonly show: (fraction: number | undefined) => void,
  ) {}

  onReceived(peer: string, { done, expected }: Progress): void {
    this.#receiving.set(peer, { done, expected });
    // Received entries are drawn next.
    if (done >= expected) {
      this.#receiving.delete(peer);
      this.onBacklog();
    } else this.#update();
  }

  /** Stops waiting for peers that are gone or in sync: they send no more entries. */
  onStatus({ peers }: Pick<Status, 'peers'>): void {
    const sending = new Set(peers.filter(({ inSync }) => !inSync).map(({ id }) => id));
    for (const peer of this.#receiving.keys()) if (!sending.has(peer)) this.#receiving.delete(peer);
    this.#update();
  }

  /** Reports that more entries wait than can be drawn in one slice. */
  onBacklog(): void {
    clearTimeout(this.#settleTimer);
    this.#settleTimer = setTimeout(() => {
      this.#settleTimer = undefined;
      this.#update();
    }, SETTLE_MS);
    this.#update();
  }

  #update(): void {
    const progress = this.#currentProgress();
    if (progress === undefined) {
      if (this.#isVisible) this.show(undefined);
      this.#isVisible = false;
    } else if (this.#isVisible || progress.expected - progress.done >= REMAINING_MIN) {
      this.#isVisible = true;
      this.show(Math.min(1, progress.done / Math.max(1, progress.expected)));
    }
  }

  #currentProgress(): Progress | undefined {
    if (this.#receiving.size > 0) {
      const sum = { done: 0, expected: 0 };
      for (const { done, expected } of this.#receiving.values()) {
        sum.done += done;
        sum.expected += expected;
      }
      return sum;
    }
    return this.#settleTimer === undefined ? undefined : this.drawn();
  }
}
