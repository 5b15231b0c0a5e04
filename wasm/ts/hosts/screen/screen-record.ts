/**
 * The *screen* of a store: the reply to `open`, and where the pages of its preview lie. With it, a
 * tab shows its first views before the engine has started.
 *
 * Architecture invariant: a screen names the digest of all that an opening reads before it replies.
 * So any later write makes it void, also one by a release that does not know of it.
 */
import { type OpenedDatabase, RECORDS } from '../../basics/platform/databases.js';
import { ENGINE_MARK } from '../../gossipstore.js';
import { type Calls, TABS_VERSION } from '../requests/host.js';

type OpenRequest = Calls['open']['request'];

export const SCREEN_KEY = 'screen';

/** Beyond these, reading and hashing the records would delay the start, or an edit. */
const COMMITS_MAX = 32;
const RECORDS_MAX = 1_024;
const BYTES_MAX = 4 * 1024 * 1024;

/** The keys around the journal, and those of the preview; see `core/src/disk/record.rs`. */
const JOURNAL_START = Uint8Array.of(1);
const JOURNAL_END = Uint8Array.of(2);
const BASE_KEY = '0,1';
const PATCH_KEY = '0,7';

export interface ScreenRecord {
  readonly digest: string;
  readonly opened: Calls['open']['reply'];
  /**
   * The offset of the pages in the patch, and the times between which none of their keys expires.
   */
  readonly preview: readonly [offset: number, from: number, until: number];
}

/** The state of a disk, as one transaction has read it. */
export interface DiskState {
  readonly digest: string;
  /** The two records of the preview. */
  readonly base: Uint8Array;
  readonly patch: Uint8Array;
}

/** Returns whether an opening may store and show a screen. That of an encrypted one would leak. */
export function mayHaveScreen({ storageKey, isInspection, isInPassing }: OpenRequest): boolean {
  return !storageKey && !isInspection && !isInPassing;
}

/** Returns `undefined` if the disk has no preview, or a long journal. */
export async function readDiskState(database: OpenedDatabase, request: OpenRequest): Promise<DiskState | undefined> {
  const range = IDBKeyRange.upperBound(JOURNAL_END, true);
  // Counted first, because the journal of an import has many megabytes until its checkpoint.
  const journal = IDBKeyRange.bound(JOURNAL_START, JOURNAL_END, false, true);
  if ((await database.read<number>(RECORDS, (objects) => objects.count(journal))) > COMMITS_MAX) return undefined;
  let keys: IDBRequest<IDBValidKey[]> | undefined;
  const [settings, records] = await Promise.all([
    database.readSettings(),
    database.read<Uint8Array[]>(RECORDS, (objects) => {
      keys = objects.getAllKeys(range, RECORDS_MAX);
      return objects.getAll(range, RECORDS_MAX);
    }),
  ]);
  const names = keys?.result.map((key) => new Uint8Array(key as ArrayBuffer).join()) ?? [];
  const [base, patch] = [BASE_KEY, PATCH_KEY].map((name) => records[names.indexOf(name)]);
  const options = Object.entries(request).filter(([, value]) => value !== undefined);
  options.sort(([one], [other]) => (one < other ? -1 : 1));
  const inputs = [ENGINE_MARK, TABS_VERSION, database.identity, options, settings];
  // Each record ends with the checksum of its key and its content, so no two lists give one text.
  const parts = [new TextEncoder().encode(JSON.stringify(inputs)), ...records];
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  if (!base || !patch || records.length === RECORDS_MAX || length > BYTES_MAX) return undefined;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return { digest: new Uint32Array(await crypto.subtle.digest('SHA-256', bytes)).join(), base, patch };
}
