import { nextTask } from './tasks.js';

/**
 * How long a task may block the thread, in milliseconds, before it yields to input and rendering:
 * half a frame at 60 Hz.
 */
const TIME_SLICE_MS = 8;

/** Measures how long some long work has blocked the thread. */
export class TimeSlice {
  #startedAt = performance.now();

  isExpired(): boolean {
    return performance.now() - this.#startedAt > TIME_SLICE_MS;
  }

  /** Yields to the page's other tasks. */
  async yield(): Promise<void> {
    const { scheduler } = globalThis as { scheduler?: { yield?: () => Promise<void> } };
    await (scheduler?.yield?.() ?? nextTask());
    this.#startedAt = performance.now();
  }
}
