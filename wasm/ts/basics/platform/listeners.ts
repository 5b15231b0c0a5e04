/** Functions that are called after each change of one object. */
export class Listeners {
  readonly #listeners = new Set<() => void>();

  get isEmpty(): boolean {
    return this.#listeners.size === 0;
  }

  /** Calls `listener` at each `notify`, until the returned function is called. */
  add(listener: () => void): () => void {
    // A new function for each subscription, so that the same listener can subscribe twice.
    const call = () => listener();
    this.#listeners.add(call);
    return () => this.#listeners.delete(call);
  }

  /** As `add`, and calls `listener` at once. */
  subscribe(listener: () => void): () => void {
    return afterFirstCall(this.add(listener), listener);
  }

  notify(): void {
    for (const listener of [...this.#listeners]) {
      try {
        // An earlier listener may have removed it.
        if (this.#listeners.has(listener)) listener();
      } catch (error) {
        // An error in a listener must not affect other listeners or the store. It is reported as an
        // uncaught error.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  }
}

/**
 * Makes the first call of a new subscriber, and returns `unsubscribe`. If the call throws, it ends
 * the subscription, because the subscriber never gets that function.
 */
export function afterFirstCall(unsubscribe: () => void, call: () => void): () => void {
  try {
    call();
    return unsubscribe;
  } catch (error) {
    unsubscribe();
    throw error;
  }
}
