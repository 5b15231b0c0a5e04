/**
 * The records of a store in LevelDB.
 *
 * A failed write may leave half a record at the end of the log. LevelDB 1.20 would append later
 * writes behind it, and drop all of them at the next opening. So the database is opened again
 * before the next write, which begins a new log.
 *
 * LevelDB also drops a damaged log without an error. So the number of writes is kept both in the
 * database and in a file beside it.
 */
import { areEqualBytes } from '../../data/codec/equal.js';
import { checkRoomForLog, DISK_FULL, saveWriteCount } from './folder.js';

/** The part of `classic-level` that is used here. */
export interface Level {
  readonly status: string;
  open(): Promise<void>;
  close(): Promise<void>;
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  batch(changes: readonly object[], options: { sync: boolean }): Promise<void>;
  iterator(range: Range): { next(): Promise<Entry | undefined>; close(): Promise<void> };
}

type Range = { gt?: Uint8Array; gte?: Uint8Array; lt?: Uint8Array; lte?: Uint8Array; reverse?: boolean };
type Entry = [key: Uint8Array, record: Uint8Array];

/** The key of the number of writes. It sorts before all keys of the engine. */
const WRITE_COUNT_KEY = new Uint8Array();

/** The key of the store's settings. It sorts after all keys of the engine. */
const SETTINGS_KEY = Uint8Array.of(255, 0);

/** Returns the number of writes in a database. */
export async function readWriteCount(level: Level): Promise<number> {
  // After a repair, only an iterator is sure to find the latest record of a key.
  const iterator = level.iterator({});
  const [key, digits] = (await iterator.next().finally(() => iterator.close())) ?? [];
  return key?.length === 0 ? Number(new TextDecoder().decode(digits)) : 0;
}

/** Implements `RecordStore` and `SettingsRecord`. */
export class LevelRecords {
  readonly #level: Level;
  readonly #path: string;
  readonly #onClosed: () => void;
  #writeCount: number;
  #savingCount = Promise.resolve();
  /** The last write. Two at once could store their counts in the wrong order. */
  #writing: Promise<unknown> = Promise.resolve();
  #hasFailed = false;
  /**
   * The record that a failed write had for its guard's key. If only its `fsync` has failed, reads
   * do not show the write until the reopening. Its retry must not take it for that of another
   * process.
   */
  #doubtful: Uint8Array | undefined;
  /** Reads wait for a reopening, and that waits for the earlier reads. */
  #reopening: Promise<unknown> = Promise.resolve();
  readonly #reads = new Set<Promise<unknown>>();

  constructor(level: Level, path: string, writeCount: number, onClosed: () => void) {
    this.#writeCount = writeCount;
    this.#level = level;
    this.#path = path;
    this.#onClosed = onClosed;
  }

  read(after: Uint8Array | undefined, end: Uint8Array, bytes: number): Promise<Entry[]> {
    return this.#scan({ gt: after ?? WRITE_COUNT_KEY, lt: end }, bytes);
  }

  async last(upto: Uint8Array): Promise<Entry | undefined> {
    return (await this.#scan({ gt: WRITE_COUNT_KEY, lte: upto, reverse: true }, 1))[0];
  }

  write(
    guard: Uint8Array | undefined,
    keys: readonly Uint8Array[],
    values: readonly (Uint8Array | undefined)[],
  ): Promise<boolean> {
    const written = this.#writing.then(() => this.#write(guard, keys, values));
    this.#writing = written.catch(() => {});
    return written;
  }

  async readSettings(): Promise<string | undefined> {
    const record = await this.#level.get(SETTINGS_KEY);
    return record && new TextDecoder().decode(record);
  }

  async writeSettings(text: string): Promise<void> {
    await this.write(undefined, [SETTINGS_KEY], [new TextEncoder().encode(text)]);
  }

  async hasRecords(first: Uint8Array, end: Uint8Array): Promise<boolean> {
    return (await this.#scan({ gte: first, lt: end }, 1)).length > 0;
  }

  async #write(
    guard: Uint8Array | undefined,
    keys: readonly Uint8Array[],
    values: readonly (Uint8Array | undefined)[],
  ): Promise<boolean> {
    try {
      if (this.#hasFailed) await this.#reopen();
      const found = guard && (await this.#level.get(guard));
      if (found && !areEqualBytes(found, this.#doubtful)) return false;
      const toOperation = (key: Uint8Array, i: number) =>
        values[i] ? { type: 'put', key, value: values[i] } : { type: 'del', key };
      const count = ++this.#writeCount;
      const digits = new TextEncoder().encode(String(count));
      const operations = [...keys.map(toOperation), { type: 'put', key: WRITE_COUNT_KEY, value: digits }];
      await this.#level.batch(operations, { sync: true });
      this.#savingCount = saveWriteCount(this.#path, count);
      await this.#savingCount;
      return true;
    } catch (error) {
      this.#hasFailed = true;
      this.#doubtful = values[keys.findIndex((key) => areEqualBytes(key, guard))] ?? this.#doubtful;
      const cause = ((error as Error).cause ?? error) as Error;
      throw DISK_FULL.test(cause.message) ? Object.assign(cause, { code: 'ENOSPC' }) : cause;
    }
  }

  close(): void {
    this.#writing
      .then(() => this.#reopening)
      .then(() => this.#level.close())
      .then(() => this.#savingCount)
      .then(this.#onClosed, this.#onClosed);
  }

  async #reopen(): Promise<void> {
    // Opening writes the log to a table. Without room for that, not even reads would work.
    const reopened = Promise.allSettled(this.#reads).then(async () => {
      await checkRoomForLog(this.#path);
      await this.#level.close();
      await this.#level.open();
    });
    this.#reopening = reopened.catch(() => {});
    await reopened;
    this.#hasFailed = false;
  }

  #scan(range: Range, bytes: number): Promise<Entry[]> {
    const read = this.#reopening.then(async () => {
      if (this.#hasFailed && this.#level.status !== 'open') await this.#level.open();
      const records: Entry[] = [];
      const iterator = this.#level.iterator(range);
      for (let length = 0; length < bytes;) {
        const record = await iterator.next();
        if (!record) break;
        records.push(record);
        length += record[0].length + record[1].length;
      }
      await iterator.close();
      return records;
    });
    this.#reads.add(read);
    return read.finally(() => this.#reads.delete(read));
  }
}
