// The queue of keys to draw, deduplicated. The newest key comes first: it is at the top of the
// list, where the user looks. Older entries are inserted below it, so nothing on the screen moves.

export class Queue {
  /** The waiting keys. The value says whether another member made the last change. */
  readonly #waiting = new Map<string, boolean>();
  /**
   * The keys in ascending order, so that `pop` returns the newest. Sorted again after keys were
   * added.
   */
  #order: string[] = [];
  #isSorted = true;

  get size(): number {
    return this.#waiting.size;
  }

  add(key: string, remote: boolean): void {
    if (!this.#waiting.has(key)) this.#isSorted = false;
    this.#waiting.set(key, remote);
  }

  take(): { key: string; remote: boolean } | undefined {
    if (!this.#isSorted) this.#order = [...this.#waiting.keys()].sort();
    this.#isSorted = true;
    const key = this.#order.pop();
    if (key === undefined) return undefined;
    const remote = this.#waiting.get(key) === true;
    this.#waiting.delete(key);
    return { key, remote };
  }
}
