/** The browser's storage quota, and whether the browser may evict the data. */
import type { StorageStatus } from '../../gossipstore.js';

/**
 * The shortest time between two queries while there are writes, in milliseconds. For each answer
 * the browser goes through everything that is stored.
 */
const REFRESH_INTERVAL_MS = 10_000;

export class StorageQuota {
  readonly #onChange: () => void;
  #persisted = false;
  #quotaBytes: number | undefined;
  #refreshedAt = Number.NEGATIVE_INFINITY;
  #hasAsked = false;

  /** @param onChange called when one of the answers has changed */
  constructor(onChange: () => void) {
    this.#onChange = onChange;
    this.#refresh();
  }

  status(): Pick<StorageStatus, 'persisted' | 'quotaBytes'> {
    return { persisted: this.#persisted, ...(this.#quotaBytes !== undefined && { quotaBytes: this.#quotaBytes }) };
  }

  /**
   * Records a write. The first one after a click or a key requests persistent storage, so that the
   * browser does not evict the data when the disk is full. Not earlier, because some browsers ask
   * the user, who should have used the app by then.
   */
  onWrite(): void {
    if (!this.#hasAsked && globalThis.navigator?.userActivation?.hasBeenActive !== false) {
      this.#hasAsked = true;
      query((storage) => storage.persist?.()).then((persisted) => this.#update({ persisted }), ignore);
    }
    if (performance.now() - this.#refreshedAt >= REFRESH_INTERVAL_MS) this.#refresh();
  }

  #refresh(): void {
    this.#refreshedAt = performance.now();
    query((storage) => storage.persisted?.()).then((persisted) => this.#update({ persisted }), ignore);
    query((storage) => storage.estimate?.()).then((estimate) => this.#update({ quotaBytes: estimate?.quota }), ignore);
  }

  #update({
    persisted = this.#persisted,
    quotaBytes = this.#quotaBytes,
  }: {
    persisted?: boolean | undefined;
    quotaBytes?: number | undefined;
  }): void {
    if (persisted === this.#persisted && quotaBytes === this.#quotaBytes) return;
    this.#persisted = persisted;
    this.#quotaBytes = quotaBytes;
    this.#onChange();
  }
}

/**
 * Queries the browser. Insecure pages have no `navigator.storage`, older browsers lack some of its
 * methods, and some methods throw.
 */
async function query<T>(read: (storage: Partial<StorageManager>) => Promise<T> | undefined): Promise<T | undefined> {
  const storage = globalThis.navigator?.storage;
  return storage && read(storage);
}

/** After a failed query, the previous result stays. */
function ignore(): void {}
