/** Operations that continue after their call has returned, because they read before they write. */
export class PendingOperations {
  readonly #operations = new Set<Promise<unknown>>();

  /** Lets `settled` wait for an operation. Returns its result. */
  async add<T>(operation: Promise<T>): Promise<T> {
    this.#operations.add(operation);
    try {
      return await operation;
    } finally {
      this.#operations.delete(operation);
    }
  }

  /** Returns `undefined` if there is nothing to wait for. */
  settled(): Promise<unknown> | undefined {
    return this.#operations.size > 0 ? Promise.allSettled(this.#operations) : undefined;
  }
}
