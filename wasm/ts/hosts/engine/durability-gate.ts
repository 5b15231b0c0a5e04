/**
 * Holds back the changes that a tab is shown until they are durable.
 *
 * The next leader starts from the stored data. If a tab had seen more than that, its later writes
 * would lose their cause: a reply without its question, or a delete that finds no key.
 */
export class DurabilityGate {
  /** The store, for as long as another tab could take it over. */
  store: { durable(): Promise<unknown> | undefined } | undefined;
  /** Settles when everything that waits has been shown. */
  #last: Promise<void> | undefined;

  /** Settles when nothing waits that was passed before. */
  get drained(): Promise<void> | undefined {
    return this.#last;
  }

  /**
   * Calls `show` after all earlier calls, when the present state is durable, and returns its
   * result. A failing storage holds nothing back. After another tab's takeover, `show` is not
   * called.
   */
  pass<T>(show: () => T): T | Promise<T> {
    const durable = this.store?.durable();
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
