/**
 * Lets a delete make room at the quota of WebKit.
 *
 * WebKit counts the size of a database's file, which never shrinks (its bug 296040). Later writes
 * can use the space of deleted records, but each must first fit between that size and the quota.
 * At the quota none does, not even the record of a delete. Only the deletion of a whole database
 * lowers the count. So an origin with much data keeps a few databases of filler, and deletes one
 * when a delete does not fit, or another write although the store has shrunk.
 */
import { unlessAborted } from '../../basics/abort.js';
import { databaseNames, deleteDatabase, type OpenedDatabase, openDatabase } from '../../basics/platform/databases.js';
import type { Status } from '../../gossipstore.js';
import { toFailure } from '../requests/failure.js';

/**
 * The databases. There are several, because later writes may use the room of one up. Together they
 * are never larger than the store.
 */
const PARTS = [1, 2, 3].map((number) => `gossipstore:reserve/${number}`);
const FILLER = 'filler';

/** The size of each. It also has to cover SQLite's log, by which an origin can pass its quota. */
const PART_BYTES = 2 * 1024 * 1024;

/** A part is written in pieces, because that log keeps the size of its longest transaction. */
const PIECE_BYTES = 128 * 1024;

/** A part is only added if this much stays free, so that a freed one is not taken again. */
const FREE_BYTES_MIN = 2 * 1024 * 1024;

/** The reserve is checked whenever this much was written, or the store has grown by it. */
const CHECK_INTERVAL_BYTES = 512 * 1024;

/** How long writes wait for a new part at most. A suspended tab can block its database. */
const FILL_TIMEOUT_MS = 5_000;

/** With less room than this, an origin counts as being at its quota. */
const TIGHT_BYTES = 512 * 1024;

/** A store that has shrunk by this much has room in its file. */
const SHRUNK_BYTES_MIN = 1024 * 1024;

/** How long a write waits for its retry. The engine pauses for up to five seconds. */
const RETRY_TIMEOUT_MS = 8_000;

export class SpaceReserve {
  readonly #readStatus: () => Status;
  /** The parts that are known to be complete. */
  readonly #completed = new Set<string>();
  #nextCheckBytes = PART_BYTES;
  #writtenBytes = 0;
  /** The largest size of the store since its opening, or since a part was freed. */
  #peakBytes = 0;
  #filling: Promise<unknown> | undefined;
  /** Whether the origin was at its quota at the last check. */
  #isTight = false;
  #isStopped = false;
  /** Resolves with whether the storage works again. All writes that fail meanwhile share it. */
  #recovery: Promise<boolean> | undefined;
  #onRecovered: (isRecovered: boolean) => void = () => {};

  constructor(readStatus: () => Status) {
    this.#readStatus = readStatus;
  }

  onStatus(status: Status): void {
    const bytes = bytesOf(status);
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    if (status.storage.problem !== undefined) return;
    this.#onRecovered(true);
    if (bytes < this.#nextCheckBytes || this.#filling) return;
    // Each check has a cost, so a large store makes fewer.
    this.#nextCheckBytes = bytes + Math.max(CHECK_INTERVAL_BYTES, bytes / 16);
    const filled = this.#fill(PARTS.slice(0, Math.floor(bytes / PART_BYTES)));
    // The store works without a reserve, and the next check tries again.
    const ended = unlessAborted(filled, AbortSignal.timeout(FILL_TIMEOUT_MS)).catch(() => {});
    this.#filling = ended.then(() => (this.#filling = undefined));
  }

  /** Counts a stored write. Its reply waits for the result, or a burst would outrun the reserve. */
  onWritten(bytes: number): Promise<unknown> | undefined {
    this.#writtenBytes += bytes;
    if (this.#writtenBytes >= CHECK_INTERVAL_BYTES && !this.#isStopped) {
      this.#writtenBytes = 0;
      this.onStatus(this.#readStatus());
    }
    return this.#filling;
  }

  /**
   * Frees a part if a delete is not going to fit. A failed transaction leaves all records that it
   * has deleted in SQLite's log, which counts, too, and may be larger than the reserve.
   */
  beforeDelete(): Promise<unknown> | undefined {
    if (!this.#filling && !this.#isTight) return undefined;
    return Promise.resolve(this.#filling).then(() => {
      // A failing storage stores a delete with its next retry, so `recover` is in time.
      const isDue = this.#isTight && !this.#isStopped && this.#readStatus().storage.problem === undefined;
      return isDue && this.#startRecovery();
    });
  }

  /**
   * Handles the error of a write. Resolves when a part is freed, and the engine has stored all that
   * is visible. Otherwise it rejects with that error.
   */
  async recover(error: unknown, isDelete: boolean): Promise<void> {
    if (toFailure(error).code !== 'QuotaExceeded' || this.#isStopped) throw error;
    this.#isTight = !this.#recovery;
    // Any other write would only let the file grow into the reserve.
    if (isDelete || bytesOf(this.#readStatus()) <= this.#peakBytes - SHRUNK_BYTES_MIN) void this.#startRecovery();
    if (!(await this.#recovery) || this.#isStopped) throw error;
  }

  /** Ends the wait of writes, because the store has ended. */
  stop(): void {
    this.#isStopped = true;
    this.#onRecovered(false);
  }

  #startRecovery(): Promise<boolean> {
    this.#isTight = false;
    this.#peakBytes = bytesOf(this.#readStatus());
    this.#recovery ??= this.#freePart().finally(() => (this.#recovery = undefined));
    return this.#recovery;
  }

  /** Completes some parts, as far as there is room. */
  async #fill(parts: readonly string[]): Promise<void> {
    let free = await freeBytes();
    for (const name of parts) {
      if (free < PART_BYTES + FREE_BYTES_MIN || this.#completed.has(name)) continue;
      await writePart(name);
      this.#completed.add(name);
      free = await freeBytes();
    }
    this.#isTight = free < TIGHT_BYTES;
  }

  async #freePart(): Promise<boolean> {
    this.#completed.clear();
    // If that fails, the write reports the full storage.
    if (!(await deletePart().catch(() => false)) || this.#isStopped) return false;
    if (this.#readStatus().storage.problem === undefined) return true;
    return new Promise((resolve) => {
      this.#onRecovered = resolve;
      setTimeout(resolve, RETRY_TIMEOUT_MS, false);
    });
  }
}

function bytesOf({ storage, files }: Status): number {
  return storage.usedBytes + files.bytes;
}

/** Returns 0 if the browser does not tell, as before Safari 17. It then gets no reserve. */
async function freeBytes(): Promise<number> {
  const { quota = 0, usage = 0 } = (await navigator.storage?.estimate?.()) ?? {};
  return quota - usage;
}

/** Writes the pieces that a part lacks. */
async function writePart(name: string): Promise<void> {
  const opened = (await openDatabase(name, FILLER)) as OpenedDatabase;
  try {
    const present = await opened.read(FILLER, (objects) => objects.count());
    for (let piece = present; piece < PART_BYTES / PIECE_BYTES; piece += 1)
      await opened.write(FILLER, (objects) => objects.put(new Uint8Array(PIECE_BYTES), piece));
  } finally {
    opened.database.close();
  }
}

/** Returns `false` if none is left. */
async function deletePart(): Promise<boolean> {
  const names = await databaseNames();
  const part = PARTS.find((name) => names.includes(name));
  if (part) await deleteDatabase(part);
  return part !== undefined;
}
