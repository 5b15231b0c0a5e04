/** Notices a request to IndexedDB that the browser never answers. */

/**
 * How long a request may take, in seconds. A write gets another second for each megabyte. Seconds
 * are counted by a timer and not by a clock, so that the sleep of a device does not count.
 */
const SILENCE_SECONDS = 10;
const BYTES_PER_SECOND = 1_000_000;

export class Watchdog {
  readonly #onSilence: () => void;
  /** The seconds that each pending request has left, the oldest first. */
  readonly #pending = new Map<number, number>();
  #nextId = 0;
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(onSilence: () => void) {
    this.#onSilence = onSilence;
  }

  /** Watches a request that writes so many bytes. Returns the argument of `end`. */
  begin(bytes: number): number {
    this.#pending.set(++this.#nextId, SILENCE_SECONDS + bytes / BYTES_PER_SECOND);
    this.#timer ??= setInterval(() => this.#tick(), 1_000);
    return this.#nextId;
  }

  end(id: number): void {
    this.#pending.delete(id);
  }

  /** Only the time of the oldest request runs, because the others may wait behind it. */
  #tick(): void {
    const [oldest] = this.#pending;
    if (oldest && oldest[1] > 1) {
      this.#pending.set(oldest[0], oldest[1] - 1);
      return;
    }
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#pending.clear();
    if (oldest) this.#onSilence();
  }
}
