/**
 * Counts the edits to documents that could not be stored, in all openings of a store. The engine
 * knows nothing of them. Other tabs learn of them by a Web Lock, which a frozen tab keeps, too.
 */
import { toError, toStorageFailure } from '../../hosts/requests/failure.js';
import { unstoredLockName } from '../../hosts/tabs/names.js';

export class UnstoredEdits {
  /** `undefined` if no other tab can have the store open. */
  readonly #lock: string | undefined;
  readonly #edits = new Set<object>();

  constructor(store: string, isSharedByTabs: boolean) {
    this.#lock = isSharedByTabs ? unstoredLockName(store) : undefined;
  }

  /** Counts an edit until the returned function is called. */
  add(): () => void {
    let release = () => {};
    const released = new Promise<void>((resolve) => (release = resolve));
    this.#edits.add(released);
    // If locks fail, the query of another tab fails, too.
    if (this.#lock) navigator.locks.request(this.#lock, { mode: 'shared' }, () => released).catch(() => {});
    return () => {
      this.#edits.delete(released);
      release();
    };
  }

  async exist(): Promise<boolean> {
    if (this.#edits.size > 0 || !this.#lock) return this.#edits.size > 0;
    const locks = await navigator.locks.query().catch((error) => Promise.reject(toError(toStorageFailure(error))));
    return locks.held?.some(({ name }) => name === this.#lock) ?? false;
  }
}
