/**
 * The folder of a store inside `directory`. The name of a store may come from a stranger's
 * invitation, so no name may lead out of the directory, or to files that are no store.
 */
import { invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { importOnServer } from '../../basics/platform/server.js';

/** The parts of `node:fs/promises`, `node:os`, `node:path` and `node:crypto` that are used here. */
interface NodeModules {
  chmod(path: string, mode: number): Promise<void>;
  copyFile(from: string, to: string): Promise<void>;
  link(from: string, to: string): Promise<void>;
  mkdtemp(prefix: string): Promise<string>;
  tmpdir(): string;
  mkdir(path: string, options: object): Promise<unknown>;
  readdir(path: string): Promise<string[]>;
  readFile(path: string, encoding: 'utf8'): Promise<string>;
  realpath(path: string): Promise<string>;
  rm(path: string, options: object): Promise<void>;
  stat(path: string): Promise<{ size: number }>;
  randomBytes(size: number): Uint8Array;
  writeFile(path: string, data: string | Uint8Array, options: object): Promise<void>;
  basename(path: string): string;
  dirname(path: string): string;
  join(...parts: string[]): string;
  resolve(...parts: string[]): string;
  createHash(algorithm: string): { update(text: string): { digest(encoding: 'hex'): string } };
}

/** The file that marks a folder as a store. It contains the store's name. */
const MARKER = 'GOSSIPSTORE';

/** The file with the least number of writes that the database must have. */
export const WRITE_COUNT = 'WRITES';

/** The files in which LevelDB keeps records: tables and logs. */
const DATA_FILE = /^\d+\.(ldb|log)$/;

/** The folder with the files from before an opening that has not succeeded yet. */
const ORIGINALS = 'ORIGINALS';

/** Only the owner may enter the folder, because it contains the store secret. */
const PRIVATE_MODE = 0o700;

/** The longest name of a folder. Most file systems allow 255 bytes, and Windows limits the path. */
const NAME_LENGTH_MAX = 120;
const HASH_LENGTH = 32;
const SHORTENED = /~[\da-f]{32}$/;

/** The room for the small files that LevelDB writes when it opens. */
const SPARE_BYTES = 64 * 1024;

/** Names of devices on Windows. */
const RESERVED = /^(con|prn|aux|nul|com\d|lpt\d)$/;

/**
 * Returns the absolute path of a store's folder without symbolic links, whether it exists or not.
 */
export async function folderOf(directory: string, store: string): Promise<string> {
  const node = await importNode();
  const real = (path: string): Promise<string> =>
    node.realpath(path).catch(async (error) => {
      if (!isMissing(error) || path === node.dirname(path)) throw error;
      return node.join(await real(node.dirname(path)), node.basename(path));
    });
  return real(node.resolve(directory, folderName(store, node))).catch(unusable(directory));
}

/** Returns whether a folder holds a store, even if it has lost its marker. */
export async function isStore(folder: string): Promise<boolean> {
  const files = await filesIn(folder);
  return files.includes(MARKER) || (files.includes(WRITE_COUNT) && files.some((file) => DATA_FILE.test(file)));
}

/** Returns whether a folder has files with records. */
export async function hasData(folder: string): Promise<boolean> {
  return (await filesIn(folder)).some((file) => DATA_FILE.test(file));
}

/**
 * Keeps the files with records for a rescue, by hard links: LevelDB deletes a damaged log when it
 * opens. Returns `false` if earlier ones are kept, or if the disk refuses.
 */
export async function keepOriginals(folder: string): Promise<boolean> {
  const { join, link, mkdir } = await importNode();
  const files = (await filesIn(folder)).filter((file) => DATA_FILE.test(file));
  try {
    await mkdir(join(folder, ORIGINALS), {});
  } catch {
    return false;
  }
  // Some file systems have no hard links, and the store has to open there, too.
  await Promise.allSettled(files.map((file) => link(join(folder, file), join(folder, ORIGINALS, file))));
  return true;
}

/** Deletes the links of `keepOriginals`. If that fails, the next opening tries again. */
export async function dropOriginals(folder: string): Promise<void> {
  const { join, rm } = await importNode();
  await rm(join(folder, ORIGINALS), { recursive: true, force: true }).catch(() => {});
}

/** Lends a private copy of the files with records. */
export async function withCopyOfData<T>(folder: string, use: (copy: string) => Promise<T>): Promise<T> {
  const { copyFile, join, mkdtemp, rm, tmpdir } = await importNode();
  const copy = await mkdtemp(join(tmpdir(), 'gossipstore-'));
  try {
    for (const source of [folder, join(folder, ORIGINALS)]) {
      for (const file of await filesIn(source)) {
        if (DATA_FILE.test(file)) await copyFile(join(source, file), join(copy, file));
      }
    }
    return await use(copy);
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}

/**
 * Returns the stores in a directory. A folder that cannot be read may be one, so it is returned
 * with an error, unless no store would get its name.
 */
export async function storesIn(directory: string): Promise<{ name: string; error?: unknown }[]> {
  const node = await importNode();
  const stores = [];
  for (const entry of await filesIn(directory)) {
    const folder = node.join(directory, entry);
    let error: unknown;
    try {
      if (!(await isStore(folder))) continue;
    } catch (failure) {
      if ((failure as { cause?: { code?: string } }).cause?.code === 'ENOTDIR') continue;
      error = failure;
    }
    // If the marker is damaged, the folder tells the name, unless that was shortened.
    const candidates = [await markedName(folder), new URLSearchParams(`=${entry}`).get('')];
    const name = candidates.find((name) => name && folderName(name, node) === entry);
    if (name) stores.push({ name, error });
    else if (SHORTENED.test(entry)) stores.push({ name: entry, error: error ?? nameless(folder) });
  }
  return stores;
}

/** Makes a private folder for a store. Refuses one that has other content. */
export async function prepareFolder(folder: string, store: string): Promise<void> {
  const { chmod, join, mkdir, writeFile } = await importNode();
  const files = await filesIn(folder);
  if (files.length > 0 && !(await isStore(folder))) {
    throw invalidOptions('open', `${folder} contains files that are no store; choose another name or directory`);
  }
  await mkdir(folder, { recursive: true, mode: PRIVATE_MODE }).catch(unusable(folder));
  await chmod(folder, PRIVATE_MODE).catch((error) => {
    // The folder belongs to another user, who has chosen its mode.
    if (error.code !== 'EPERM') unusable(folder)(error);
  });
  if ((await markedName(folder)) === store) return;
  await writeFile(join(folder, MARKER), store, { flush: true }).catch(unusable(folder));
}

/**
 * Records the number of durable writes, twice, so that damage to this file is not taken for a loss.
 * It never fails: the write itself is durable, and a file that lags behind causes no error.
 */
export async function saveWriteCount(folder: string, count: number): Promise<void> {
  const { join, writeFile } = await importNode();
  const write = (flag: string) => writeFile(join(folder, WRITE_COUNT), `${count} ${count}`, { flag });
  // The number never gets shorter, and truncating would make ext4 flush the file.
  await write('r+')
    .catch(() => write('wx'))
    .catch(() => {});
}

/** Returns how many writes were durable at least. */
export async function savedWriteCount(folder: string): Promise<number> {
  const { join, readFile } = await importNode();
  const text = await readFile(join(folder, WRITE_COUNT), 'utf8').catch(() => '');
  return Number(text.match(/^(\d+) \1/)?.[1] ?? 0);
}

/** Rejects if LevelDB has no room for a copy of its log and its manifest. */
export async function checkRoomForLog(folder: string): Promise<void> {
  const { join, randomBytes, rm, stat, writeFile } = await importNode();
  let bytes = SPARE_BYTES;
  for (const file of await filesIn(folder)) {
    if (/\.log$|^MANIFEST/.test(file)) bytes += (await stat(join(folder, file))).size;
  }
  // Only a write shows a quota, and only random bytes take their room on each file system.
  const probe = join(folder, 'PROBE');
  await writeFile(probe, randomBytes(bytes), { flush: true }).finally(() => rm(probe, { force: true }));
}

/**
 * Deletes the folder of a store. The marker goes last, so that an interrupted call can be repeated.
 */
export async function removeFolder(folder: string): Promise<void> {
  const { join, rm } = await importNode();
  const remove = (path: string) => rm(path, { recursive: true, force: true }).catch(unusable(folder));
  for (const file of await filesIn(folder)) if (file !== MARKER) await remove(join(folder, file));
  await remove(folder);
}

/**
 * Returns a name that no file system treats specially, and that differs for different stores even
 * where case is ignored.
 */
function folderName(store: string, { createHash }: NodeModules): string {
  const toEscape = (byte: number) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  const encode = (text: string) => Array.from(new TextEncoder().encode(text), toEscape).join('');
  const name = store.replace(/[^a-z\d_-]+/g, encode).replace(RESERVED, encode);
  if (name.length <= NAME_LENGTH_MAX) return name;
  const hash = createHash('sha256').update(store).digest('hex').slice(0, HASH_LENGTH);
  return `${name.slice(0, NAME_LENGTH_MAX - HASH_LENGTH - 1)}~${hash}`;
}

async function markedName(folder: string): Promise<string | undefined> {
  const { join, readFile } = await importNode();
  return readFile(join(folder, MARKER), 'utf8').catch(() => undefined);
}

async function filesIn(folder: string): Promise<string[]> {
  const { readdir } = await importNode();
  return readdir(folder).catch((error) => (isMissing(error) ? [] : unusable(folder)(error)));
}

/** Matches the messages of Node and of LevelDB for a disk, or a user's quota, that is full. */
export const DISK_FULL = /ENOSPC|EDQUOT|no space left|quota exceeded|not enough space/i;

function isMissing({ code }: { code?: string }): boolean {
  return code === 'ENOENT';
}

function nameless(folder: string): GossipStoreError {
  const remedy = 'open the store by its name, which writes that file again';
  return new GossipStoreError('StorageUnreadable', `the file ${MARKER} in ${folder} is damaged; ${remedy}`);
}

function unusable(path: string): (cause: Error) => never {
  return (cause) => {
    if (DISK_FULL.test(cause.message)) {
      throw new GossipStoreError('QuotaExceeded', `${path} cannot be written (${cause.message}); free some space`, {
        cause,
      });
    }
    const remedy = 'choose a directory that this process may write to';
    throw invalidOptions('open', `${path} cannot be used for a store (${cause.message}); ${remedy}`, { cause });
  };
}

let imported: NodeModules | undefined;

async function importNode(): Promise<NodeModules> {
  if (imported) return imported;
  const modules = await Promise.all(
    ['crypto', 'os', 'path', 'fs/promises'].map((name) => importOnServer(`node:${name}`)),
  ).catch((cause) => {
    throw invalidOptions('open', '`storage: { directory }` needs Node; leave it out in a browser', { cause });
  });
  imported = Object.assign({}, ...modules) as NodeModules;
  return imported;
}
