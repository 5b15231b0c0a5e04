/** Backups: a snapshot, and the bytes of its files (PROTOCOL.md, "Backups"). */
import { checkFlag, checkFunction, checkOptions } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import { fromBytes } from '../data/codec/payload.js';
import { contentOf } from '../data/values/attachments.js';
import { checkRead, type ReadOptions, StoredFile } from '../data/values/stored-file.js';
import type { Exported } from '../gossipstore.js';
import type { Status } from '../hosts/requests/status.js';
import type { Files } from './files.js';

export interface ExportOptions extends ReadOptions {
  /**
   * Whether to export the present state at once, also during the first sync. Default: it reads the
   * mailboxes first, and rejects with `StorePartial` unless the store has then arrived in full.
   */
  allowPartial?: boolean | undefined;
  /**
   * Called with the reason if a mailbox cannot be read, as when the device is offline. The backup
   * is then made without the writes that only that mailbox has. Default: it rejects with
   * `MailboxUnreachable`.
   */
  onStale?: ((reason: string) => void) | undefined;
  /** Whether the backup has the bytes of files, and not only their references. Default: `true`. */
  files?: boolean | undefined;
  /**
   * Called with each file that no reachable member or mailbox has. The backup is then made without
   * its bytes. Default: the export rejects with `FileUnavailable`.
   */
  onMissingFile?: ((file: StoredFile) => void) | undefined;
}

export interface RestoreOptions extends ReadOptions {
  /** Whether to go on during the first sync. Default: it rejects with `StorePartial`. */
  allowPartial?: boolean | undefined;
  /** Whether keys and rows stay that the backup lacks. Default: they are deleted. */
  keepNewKeys?: boolean | undefined;
  /**
   * Whether the backup of another store may replace the data of this one. Default: it is refused
   * with `InvalidFile`, unless this store is empty.
   */
  fromOtherStore?: boolean | undefined;
}

/** How many keys and rows a restore has changed. */
export interface Restored {
  /** Those that it has put back as they are in the backup. */
  readonly written: number;
  /** Those that it has deleted, because the backup lacks them. */
  readonly deleted: number;
  /**
   * The documents that keep their later edits: the schema does not declare them, or they could not
   * be read as they were at the call. In the second case, restore again.
   */
  readonly unreverted: number;
}

/** A backup that is being read. */
export interface Backup {
  readonly snapshot: Uint8Array;
  readonly files: readonly StoredFile[];
}

/** The beginning of a backup with files. One without any is only the snapshot. */
const MAGIC = 'GossipStore full';
const HEADER_BYTES = MAGIC.length + 4 + 8;

export function checkExport(options: ExportOptions | undefined): ExportOptions {
  const { files, onMissingFile, onStale, allowPartial, ...rest } = checkOptions('export', options, [
    'files',
    'onMissingFile',
    'onStale',
    'allowPartial',
    'signal',
    'onProgress',
  ]);
  if (onMissingFile !== undefined) checkFunction('export', 'onMissingFile', onMissingFile);
  if (onStale !== undefined) checkFunction('export', 'onStale', onStale);
  return {
    ...checkRead('export', rest),
    allowPartial: checkFlag('export', 'allowPartial', allowPartial),
    files: checkFlag('export', 'files', files ?? true),
    onMissingFile,
    onStale,
  };
}

export function checkRestore(options: RestoreOptions | undefined): RestoreOptions {
  const known = ['keepNewKeys', 'fromOtherStore', 'allowPartial', 'signal', 'onProgress'] as const;
  const { keepNewKeys, fromOtherStore, allowPartial, ...rest } = checkOptions('restore', options, known);
  return {
    ...checkRead('restore', rest),
    allowPartial: checkFlag('restore', 'allowPartial', allowPartial),
    keepNewKeys: checkFlag('restore', 'keepNewKeys', keepNewKeys),
    fromOtherStore: checkFlag('restore', 'fromOtherStore', fromOtherStore),
  };
}

/** Refuses a store that is still arriving: a backup, a restore or a clear would miss rows. */
export function checkComplete(
  method: string,
  { arrived, partial }: Status,
  remedy = 'wait until `status.arrived` is set and `status.partial` ends, or pass `allowPartial: true`',
): void {
  if (arrived && !partial) return;
  throw new GossipStoreError('StorePartial', `${method}: the store has not arrived in full; ${remedy}`);
}

/** Tells the caller of `export` why the backup may lack the latest writes. */
export function reportStale(reason: string, { onStale }: ExportOptions): void {
  const remedy = 'try again when online, or pass `onStale` to export the data of this device';
  if (!onStale) throw new GossipStoreError('MailboxUnreachable', `export: ${reason}; ${remedy}`);
  onStale(reason);
}

/** Fetches the files of a snapshot, and returns the backup. */
export async function writeBackup(
  exported: Exported,
  store: Files,
  options: ExportOptions,
  mayArrive: boolean,
): Promise<Blob> {
  const { signal, onProgress, onMissingFile } = options;
  const values = options.files ? exported.files : [];
  const total = values.reduce((sum, value) => sum + (fromBytes<Partial<StoredFile>>(value).size ?? 0), 0);
  const entries: Blob[] = [];
  let done = 0;
  let waits = mayArrive;
  for (const value of values) {
    const file = fromBytes(value, {
      replica: store.replica,
      contentOf: (reference) => store.contentOf(reference, waits),
    });
    // No reader can get the bytes of a reference that it cannot decode.
    if (!(file instanceof StoredFile)) continue;
    try {
      const bytes = await file.blob({ signal, onProgress: (arrived) => onProgress?.(done + arrived, total) });
      entries.push(new Blob([Uint8Array.of(value.length, value.length >> 8), value, checksumOf(value), bytes]));
    } catch (error) {
      if ((error as GossipStoreError)?.code !== 'FileUnavailable') throw error;
      const remedy = 'try again when the device that added it is online, or pass `onMissingFile`';
      if (!onMissingFile)
        throw new GossipStoreError('FileUnavailable', `nobody has the file "${file.name}"; ${remedy}`);
      onMissingFile(file);
      // Each source has had enough time to connect.
      waits = false;
    }
    done += file.size;
  }
  const header = new DataView(new ArrayBuffer(HEADER_BYTES - MAGIC.length));
  header.setUint32(0, entries.length, true);
  header.setBigUint64(4, BigInt(exported.snapshot.length), true);
  const parts = entries.length > 0 ? [MAGIC, header, exported.snapshot, ...entries] : [exported.snapshot];
  return new Blob(parts, { type: 'application/octet-stream' });
}

/** Splits a backup. The engine checks its snapshot, and the files when they are added. */
export async function readBackup(backup: Blob): Promise<Backup> {
  let offset = 0;
  const damaged = () => new GossipStoreError('InvalidFile', 'the backup is damaged or incomplete; nothing was changed');
  const take = (length: number) => {
    offset += length;
    if (offset > backup.size) throw damaged();
    return backup.slice(offset - length, offset);
  };
  const read = async (length: number) => new Uint8Array(await take(length).arrayBuffer());
  const header = await read(Math.min(HEADER_BYTES, backup.size));
  if (header.length < HEADER_BYTES || String.fromCharCode(...header.subarray(0, MAGIC.length)) !== MAGIC) {
    return { snapshot: new Uint8Array(await backup.arrayBuffer()), files: [] };
  }
  const numbers = new DataView(header.buffer, MAGIC.length);
  const snapshot = await read(Number(numbers.getBigUint64(4, true)));
  const files: StoredFile[] = [];
  while (files.length < numbers.getUint32(0, true)) {
    const value = await read(new DataView((await read(2)).buffer).getUint16(0, true));
    if (String(await read(4)) !== String(checksumOf(value))) throw damaged();
    const file = fromBytes(value);
    if (!(file instanceof StoredFile)) throw damaged();
    files.push(new StoredFile(file, contentOf(take(file.size)), file.reference));
  }
  if (offset < backup.size) throw damaged();
  return { snapshot, files };
}

/** Adds the files of a backup to a store, and has `apply` merge or restore its snapshot. */
export async function applyBackup<T>(
  { snapshot, files }: Backup,
  store: Files,
  { signal, onProgress }: ReadOptions,
  apply: (snapshot: Uint8Array) => Promise<T>,
): Promise<T> {
  const add = async (file: StoredFile, signal?: AbortSignal) => {
    if (!(await store.has(file))) await store.finish(file, await store.addChunks(file, signal));
  };
  const total = files.reduce((sum, { size }) => sum + size, 0);
  let done = 0;
  for (const file of files) {
    await add(file, signal);
    done += file.size;
    onProgress?.(done, total);
  }
  signal?.throwIfAborted();
  const result = await apply(snapshot);
  // While it had no reference, a file may have been deleted to make room.
  for (const file of files) await add(file);
  return result;
}

/** Returns the FNV-1a hash of a reference. Nothing else would show that its key is damaged. */
function checksumOf(reference: Uint8Array): Uint8Array<ArrayBuffer> {
  const hash = reference.reduce((hash, byte) => Math.imul(hash ^ byte, 0x1000193), 0x811c9dc5);
  return Uint8Array.of(hash, hash >> 8, hash >> 16, hash >> 24);
}
