/** Notifies listeners of changes, without flooding them. */

import { Listeners } from '../basics/platform/listeners.js';

/**
 * The listeners of one object. The first change in a task is reported at once: React restores the
 * text of a controlled input at the end of the event handler, so it must know the new one by then.
 * Further changes in the same task are reported together, in a microtask.
 */
export class Signal {
  readonly #listeners = new Listeners();
  /** Whether a change was reported in this task. */
  #hasNotified = false;
  /** Whether another change has followed it. */
  #isDirty = false;

  get hasListeners(): boolean {
    return !this.#listeners.isEmpty;
  }

  /** Calls `listener` after each change, until the returned function is called. */
  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /** Reports a change. */
  notify(): void {
    if (this.#hasNotified) {
      this.#isDirty = true;
      return;
    }
    this.#hasNotified = true;
    queueMicrotask(() => {
      this.#hasNotified = false;
      if (!this.#isDirty) return;
      this.#isDirty = false;
      this.notify();
    });
    this.#listeners.notify();
  }
}
