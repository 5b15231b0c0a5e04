/**
 * Records in a directory, for Node: one LevelDB database for each store. It locks its files, so
 * only one process can have a store open.
 */
import { invalidOptions } from '../../basics/check.js';
import type { Failure } from '../../basics/errors.js';
import { importOnServer } from '../../basics/platform/server.js';
import {
  DISK_FULL,
  dropOriginals,
  hasData,
  isStore,
  keepOriginals,
  prepareFolder,
  removeFolder,
  savedWriteCount,
  WRITE_COUNT,
  withCopyOfData,
} from './folder.js';
import { type Level, LevelRecords, readWriteCount } from './level-records.js';

/** A map from byte keys to byte records, in the order of the keys. */
export interface RecordStore {
  /**
   * Returns records after a key or from the first one, and before `end`: at least one if there are
   * any, and about as many bytes as asked for.
   */
  read(after: Uint8Array | undefined, end: Uint8Array, bytes: number): Promise<[key: Uint8Array, record: Uint8Array][]>;
  /** Returns the last record whose key is at most `upto`. */
  last(upto: Uint8Array): Promise<[key: Uint8Array, record: Uint8Array] | undefined>;
  /**
   * Writes all records, or none; `undefined` deletes one. Resolves when they survive a crash of the
   * machine. If there is a record under the key `guard`, writes nothing and returns `false`.
   */
  write(
    guard: Uint8Array | undefined,
    keys: readonly Uint8Array[],
    records: readonly (Uint8Array | undefined)[],
  ): Promise<boolean>;
  close(): void;
}

interface LevelClass {
  new (path: string, options: object): Level;
  repair(path: string): Promise<void>;
}

const ENCODINGS = { keyEncoding: 'view', valueEncoding: 'view' };

/** Databases that are open or being closed. Each promise resolves when its database is closed. */
const openDatabases = new Map<string, Promise<unknown>>();

const LOCKED = 'another process has the store open; end that first';

/** Opens the records of a store, or creates them. `path` is that of `folderOf`. */
export async function openDirectory(path: string, store: string): Promise<LevelRecords> {
  // The same store may be closing in this process.
  await openDatabases.get(path);
  const level = await openLevel(path, store);
  try {
    const count = await readWriteCount(level);
    if (count >= (await savedWriteCount(path))) {
      await dropOriginals(path);
      return toRecordStore(path, level, count);
    }
    const remedy = `try \`rescue\`, put back a copy of the folder, or delete its file ${WRITE_COUNT} to go on with the rest`;
    throw new Error(`its files are damaged, and the latest writes are lost; ${remedy}`);
  } catch (error) {
    await level.close();
    throw unreadable(path, error);
  }
}

/**
 * Lends the records that can be found in the files of a damaged store, and tells whether the latest
 * writes are among them. LevelDB changes the folder that it opens, so it gets a copy.
 */
export async function salvageDirectory<T>(
  path: string,
  read: (records: RecordStore, hasLatest: boolean) => Promise<T>,
): Promise<T | undefined> {
  if (!(await isStore(path)) || !(await hasData(path))) return undefined;
  const ClassicLevel = await importLevel();
  return withCopyOfData(path, async (copy) => {
    await ClassicLevel.repair(copy);
    const level = new ClassicLevel(copy, ENCODINGS);
    await level.open();
    try {
      const count = await readWriteCount(level);
      return await read(new LevelRecords(level, copy, count, () => {}), count >= (await savedWriteCount(path)));
    } finally {
      await level.close();
    }
  }).catch((error) => Promise.reject(unreadable(path, error)));
}

async function importLevel(): Promise<LevelClass> {
  const { ClassicLevel } = await importOnServer<{ ClassicLevel: LevelClass }>('classic-level').catch((cause) => {
    throw invalidOptions('open', '`storage: { directory }` needs a package: npm install classic-level', { cause });
  });
  return ClassicLevel;
}

async function openLevel(path: string, store: string): Promise<Level> {
  const ClassicLevel = await importLevel();
  await prepareFolder(path, store);
  const isOld = await hasData(path);
  const hasKept = isOld && (await keepOriginals(path));
  // Without its file CURRENT, LevelDB would begin a new database and delete the tables.
  const level = new ClassicLevel(path, { ...ENCODINGS, createIfMissing: !isOld });
  try {
    await level.open();
  } catch (error) {
    if (hasKept) await dropOriginals(path);
    throw unreadable(path, error);
  }
  return level;
}

/** Resolves when the database that is open now is closed, which ends its compactions. */
export async function untilClosed(path: string): Promise<void> {
  await openDatabases.get(path);
}

/** Deletes a store that this process has closed. Refuses one that another process has open. */
export async function removeDirectory(path: string, store: string): Promise<void> {
  await openDatabases.get(path);
  if (!(await isStore(path))) return;
  try {
    await (await openLevel(path, store)).close();
  } catch (error) {
    // A damaged store may be deleted.
    if ((error as Failure).message.endsWith(LOCKED)) throw error;
  }
  await removeFolder(path);
}

function toRecordStore(path: string, level: Level, writeCount: number): LevelRecords {
  let resolveClosed = () => {};
  openDatabases.set(path, new Promise<void>((resolve) => (resolveClosed = resolve)));
  return new LevelRecords(level, path, writeCount, () => {
    openDatabases.delete(path);
    resolveClosed();
  });
}

function unreadable(path: string, error: unknown): Failure {
  const { cause = error } = error as { cause?: unknown };
  const { code, message } = cause as { code?: string; message: string };
  if (DISK_FULL.test(message)) {
    return { code: 'QuotaExceeded', message: `${path} cannot be opened: ${message}; free some space` };
  }
  const isDamaged = /^Corruption|does not exist|MANIFEST.*No such file/.test(message);
  const problem = isDamaged ? `its files are damaged (${message}); save the readable part with \`rescue\`` : message;
  const isTemporary = code === 'LEVEL_LOCKED' || (code === 'LEVEL_IO_ERROR' && !isDamaged);
  const reason = code === 'LEVEL_LOCKED' ? LOCKED : problem;
  return {
    code: isTemporary ? 'StorageUnavailable' : 'StorageUnreadable',
    message: `${path} cannot be opened: ${reason}`,
  };
}
