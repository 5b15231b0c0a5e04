/**
 * Counts the edits to documents that could not be stored, in all openings of a store. The engine
 * knows nothing of them. Other tabs learn of them by a Web Lock, which a frozen tab keeps, too.
 */
import type { GossipStoreError } from '../../basics/errors.js';
import { onPageRestored } from '../../basics/platform/page-cache.js';
import type { UnstoredEdit } from '../../documents/document-format.js';
import { toError, toStorageFailure } from '../../hosts/requests/failure.js';
import { unstoredLockName } from '../../hosts/tabs/names.js';

/** The pause before a lock is requested again that the browser has refused or taken away. */
const RETRY_DELAY_MS = 500;

export class UnstoredEdits {
  /** `undefined` if no other tab can have the store open. */
  readonly #lock: string | undefined;
  readonly #edits = new Set<object>();

  constructor(store: string, isSharedByTabs: boolean) {
    this.#lock = isSharedByTabs ? unstoredLockName(store) : undefined;
  }

  /**
   * Counts an edit until it is released.
   * @param onRefused called once if other tabs cannot be told. The lock is requested again
   */
  add(onRefused: (error: GossipStoreError) => void): UnstoredEdit {
    let onReleased = () => {};
    const released = new Promise<void>((resolve) => (onReleased = resolve));
    this.#edits.add(released);
    const published = this.#lock ? this.#hold(this.#lock, released, onRefused) : Promise.resolve();
    const release = () => {
      this.#edits.delete(released);
      onReleased();
    };
    return { published, release };
  }

  async exist(): Promise<boolean> {
    if (this.#edits.size > 0 || !this.#lock) return this.#edits.size > 0;
    const locks = await navigator.locks.query().catch((error) => Promise.reject(toError(toStorageFailure(error))));
    return locks.held?.some(({ name }) => name === this.#lock) ?? false;
  }

  #hold(lock: string, released: Promise<void>, onRefused: (error: GossipStoreError) => void): Promise<void> {
    return new Promise((onAnswered) => {
      let hasFailed = false;
      const onGranted = () => {
        onAnswered();
        return released;
      };
      const request = () => {
        if (!this.#edits.has(released)) return;
        navigator.locks.request(lock, { mode: 'shared' }, onGranted).catch((error) => {
          if (!hasFailed) onRefused(toError(toStorageFailure(error)));
          hasFailed = true;
          onAnswered();
          setTimeout(request, RETRY_DELAY_MS);
        });
      };
      request();
      void released.then(onPageRestored(request));
    });
  }
}
