/**
 * Records in a directory, for Node: one LevelDB database for each store. It locks its files, so
 * only one process can have a store open.
 */
import { invalidOptions } from '../check.js';
import { isStore, prepareFolder, removeFolder } from './folder.js';
import type { Failure } from './host.js';
import { type Level, LevelRecords, readWriteCount } from './level-records.js';
import { importOnServer } from './server.js';

/** A map from byte keys to byte records, in the order of the keys. */
export interface RecordStore {
  /**
   * Returns records after a key, or from the first one: at least one if there are any, and about as
   * many bytes as asked for.
   */
  read(after: Uint8Array | undefined, bytes: number): Promise<[key: Uint8Array, record: Uint8Array][]>;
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

/** Databases that are open or being closed. Each promise resolves when its database is closed. */
const openDatabases = new Map<string, Promise<unknown>>();

const LOCKED = 'another process has the store open; end that first';

/** Opens the records of a store, or creates them. `path` is that of `folderOf`. */
export async function openDirectory(path: string, store: string): Promise<RecordStore> {
  // The same store may be closing in this process.
  await openDatabases.get(path);
  const level = await openLevel(path, store);
  try {
    return toRecordStore(path, level, await readWriteCount(level, path));
  } catch (error) {
    await level.close();
    throw unreadable(path, error);
  }
}

async function openLevel(path: string, store: string): Promise<Level> {
  const imported = importOnServer<{ ClassicLevel: new (path: string, options: object) => Level }>('classic-level');
  const { ClassicLevel } = await imported.catch((cause) => {
    throw invalidOptions('open', '`storage: { directory }` needs a package: npm install classic-level', { cause });
  });
  await prepareFolder(path, store);
  const level = new ClassicLevel(path, { keyEncoding: 'view', valueEncoding: 'view' });
  try {
    await level.open();
  } catch (error) {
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

function toRecordStore(path: string, level: Level, writeCount: number): RecordStore {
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
  const reason = code === 'LEVEL_LOCKED' ? LOCKED : message;
  return { code: 'StorageUnreadable', message: `${path} cannot be opened: ${reason}` };
}
