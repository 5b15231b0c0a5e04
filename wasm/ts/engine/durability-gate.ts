/**
 * Holds back what a tab is shown until it is durable.
 *
 * The next leader starts from the stored data. If a tab had seen more than that, its later writes
 * would lose their cause: a reply without its question, or a delete that finds no key.
 */
export class DurabilityGate {
  /** Settles when everything that waits has been shown. */
  #last: Promise<void> | undefined;

  /** Settles when nothing waits that was passed before. */
  get drained(): Promise<void> | undefined {
    return this.#last;
  }

  /**
   * Calls `show` after all earlier calls, and returns its result.
   * @param durable resolves when the state is durable; `undefined` if it is. If it rejects, `show`
   * is not called
   */
  pass<T>(durable: Promise<unknown> | undefined, show: () => T): T | Promise<T> {
    if (!durable && !this.#last) return show();
    const shown = Promise.all([this.#last, durable]).then(show);
    const onSettled = () => {
      if (this.#last === last) this.#last = undefined;
    };
    const last = shown.then(onSettled, onSettled);
    this.#last = last;
    return shown;
  }
}
