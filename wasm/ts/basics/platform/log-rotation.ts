/**
 * Protects the databases of an origin from being deleted by Chromium after the browser was killed
 * during a write.
 *
 * Chromium stores IndexedDB in LevelDB, which appends each change to a log: a header with the
 * length, then the change. If the browser is killed between the two, an incomplete record remains.
 * The next process skips it, as it may, and continues behind it in the same log. The process after
 * that finds invalid data in the middle of the log, treats the database as damaged, and creates an
 * empty one in place of everything that the origin had (google/leveldb, issue 1287). This happens
 * once in one or two hundred kills of a browser that writes without a pause.
 *
 * LevelDB begins a new log, and deletes the old one, when 4 MiB have been written. So a store that
 * writes a lot in a short time sets a mark, and removes it when it pauses. The mark is in a
 * database that all stores of the origin share, as they share the log. A store that is opened and
 * finds a mark writes 4.5 MiB of filler at once, which takes less than a tenth of a second, and
 * deletes it again.
 *
 * Other browsers store databases in other ways, so none of this is done there.
 */
import { resultOf } from './request-result.js';

/** The object store with the marks, each under a random name, and temporarily the filler. */
const MARKS = 'upkeep';

/**
 * A mark is set after this many writes in a row, each within `BURST_GAP_MS` of the previous one.
 * Occasional writes by a user stay below that, and a kill seldom hits one of them unless the disk
 * is slow.
 */
const BURST_WRITES = 16;
const BURST_GAP_MS = 250;

/** The pause without writes after which the mark is removed. */
const IDLE_AFTER_MS = 1_500;

/**
 * The size of a filler record, and their number. Together they are a little more than LevelDB needs
 * to begin a new log. Larger records would not help, because Chromium puts them into files of their
 * own.
 */
const FILLER_BYTES = 32 * 1024;
const FILLERS_PER_ROUND = 16;
const FILLERS = 9 * FILLERS_PER_ROUND;

/** Makes LevelDB begin a new log when one store requires it. */
export class LogRotation {
  readonly #mark = Math.random().toString(36).slice(2);
  /** `undefined` until the shared database is open, and in other browsers than Chromium. */
  #database: IDBDatabase | undefined;
  #lastWriteAt = 0;
  #burstWrites = 0;
  /** Renews the mark while that is set. */
  #timer: ReturnType<typeof setInterval> | undefined;
  #hasEnded = false;

  /** @param openShared opens the shared database, and creates it with an object store */
  constructor(openShared: (objectStore: string) => Promise<IDBDatabase | undefined>) {
    // Only Chromium's events have this property. A failure leaves the log as it is, which is rarely
    // harmful.
    if ('dataLoss' in IDBVersionChangeEvent.prototype) this.#prepare(openShared(MARKS)).catch(() => {});
  }

  /** Counts a write that is about to begin, and sets the mark if there are many in a row. */
  onWrite(): void {
    const now = Date.now();
    this.#burstWrites = now - this.#lastWriteAt < BURST_GAP_MS ? this.#burstWrites + 1 : 1;
    this.#lastWriteAt = now;
    if (this.#burstWrites < BURST_WRITES || this.#timer) return;
    this.#setMark();
    const renew = () => (Date.now() - this.#lastWriteAt < IDLE_AFTER_MS ? this.#setMark() : this.#clearMark());
    this.#timer = setInterval(renew, IDLE_AFTER_MS);
  }

  /** Removes the mark, because the store writes nothing more. */
  end(): void {
    this.#hasEnded = true;
    if (this.#timer) this.#clearMark();
    this.#database?.close();
  }

  /** If there are marks, a store may have been writing when the browser was killed. */
  async #prepare(opening: Promise<IDBDatabase | undefined>): Promise<void> {
    const database = await opening;
    if (!database || this.#hasEnded) return database?.close();
    this.#database = database;
    database.onversionchange = () => database.close();
    const listed = this.#request('readonly', (objects) => resultOf(objects.getAllKeys()));
    if (this.#timer) this.#setMark();
    const keys = await listed;
    if (!keys?.length) return;
    const filler = new Uint8Array(FILLER_BYTES);
    for (let first = 0; first < FILLERS; first += FILLERS_PER_ROUND) {
      await this.#request('readwrite', (objects) => {
        for (let key = first; key < first + FILLERS_PER_ROUND; key += 1) objects.put(filler, key);
        // Requests are answered in order, so this one is answered after the writes.
        return resultOf(objects.count());
      });
    }
    // Removes the marks, too. Stores that are writing at this moment set theirs again.
    this.#request('readwrite', (objects) => {
      for (const key of [IDBKeyRange.bound(0, FILLERS), ...keys]) objects.delete(key);
    });
  }

  #setMark(): void {
    this.#request('readwrite', (objects) => objects.put(true, this.#mark));
  }

  #clearMark(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#request('readwrite', (objects) => objects.delete(this.#mark));
  }

  /**
   * Makes requests in a transaction of their own. The durability is relaxed: data that was handed
   * to the operating system survives a killed browser.
   */
  #request<T>(mode: IDBTransactionMode, request: (objects: IDBObjectStore) => T): T | undefined {
    try {
      const transaction = this.#database?.transaction(MARKS, mode, { durability: 'relaxed' });
      const result = transaction && request(transaction.objectStore(MARKS));
      transaction?.commit();
      return result;
    } catch {
      // The database has been closed. Then there is nothing to protect.
      return undefined;
    }
  }
}
