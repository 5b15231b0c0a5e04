/** Keeps calls in their order behind one that takes time. While it is open, calls run at once. */
export class Barrier {
  /** The calls that wait, from `#next` on. */
  #waiting: (() => void)[] = [];
  #next = 0;
  #blocker: Promise<unknown> | undefined;

  get isOpen(): boolean {
    return !this.#blocker && this.#next === this.#waiting.length;
  }

  /** Runs a call after all earlier ones. It must reject instead of throwing. */
  pass<T>(run: () => Promise<T>): Promise<T> {
    if (this.isOpen) return run();
    return new Promise((resolve) => this.#waiting.push(() => resolve(run())));
  }

  /** Holds later calls back until `done` settles, and its earlier handlers have run. */
  closeUntil(done: Promise<unknown>): void {
    this.#blocker = done;
    const open = () => this.#blocker === done && this.open();
    done.then(open, open);
  }

  /** Runs the waiting calls, until one of them closes the barrier again. */
  open(): void {
    this.#blocker = undefined;
    while (!this.#blocker && this.#next < this.#waiting.length) this.#waiting[this.#next++]?.();
    if (this.#next * 2 < this.#waiting.length) return;
    this.#waiting = this.#waiting.slice(this.#next);
    this.#next = 0;
  }
}
