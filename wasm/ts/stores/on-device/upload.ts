/** Sends the unsent writes of stores that the application has not opened. */
import { checkFlag, checkFunction, checkOptions, checkSignal, invalidOptions } from '../../basics/check.js';
import { hasCopy } from '../../calls/synced.js';
import { type CheckedOptions, checkOpen, type OpenOptions, type TokenOptions } from '../../data/options.js';
import { placeOf } from '../../hosts/directory/place.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import type { Status } from '../../hosts/requests/status.js';
import { acquire, isOpen } from '../openings/open-stores.js';
import { admissionOf, checkTokenOptions } from './admission.js';
import { findStores, holdingOf } from './inventory.js';
import { type DescribedStore, describe } from './list.js';
import { UNKNOWN_SETTINGS, whyUnsaved } from './saving.js';

/** How many stores are open at once. Each holds its keys in memory. */
const CONCURRENCY = 4;

const OPEN_OPTIONS = ['storage', 'connection', 'ice', 'wasm'] as const;

/** `storage`, `ice` and `connection` are as in `open`. A store with its own connection keeps it. */
export interface UploadOptions extends TokenOptions, Pick<OpenOptions, (typeof OPEN_OPTIONS)[number]> {
  /**
   * Whether to compare every store with its mailboxes, also if nothing is pending. That refills the
   * mailboxes that a relay has lost. Default: `false`.
   */
  verify?: boolean | undefined;
  /** The stores to upload. Default: all. */
  names?: readonly string[] | undefined;
  /** Called at the start and after each store, with the numbers of stores. */
  onProgress?: ((done: number, total: number) => void) | undefined;
  /** Aborting it closes the stores, and throws the signal's reason. Uploads resume next time. */
  signal?: AbortSignal | undefined;
}

export interface UploadResult {
  /** The stores that had unsent writes or were verified, and have none now. */
  readonly uploaded: readonly string[];
  /** The stores that may still have some, also those without relays. They keep them. */
  readonly failed: readonly { readonly name: string; readonly reason: string }[];
}

export async function upload(options: UploadOptions | undefined): Promise<UploadResult> {
  const all = [...OPEN_OPTIONS, 'token', 'relays', 'verify', 'names', 'onProgress', 'signal'] as const;
  const { names, verify, onProgress, signal, ...rest } = checkOptions('upload', options, all);
  checkTokenOptions('upload', rest);
  const checked = checkOpen('any', rest);
  const verifies = checkFlag('upload', 'verify', verify);
  if (names !== undefined && !Array.isArray(names)) throw invalidOptions('upload', '`names` must be an array');
  if (onProgress !== undefined) checkFunction('upload', 'onProgress', onProgress);
  checkSignal('upload', signal)?.throwIfAborted();

  const stored = new Map((await findStores('upload', checked.storage)).map((found) => [found.name, found]));
  const reasons = new Map<string, string | undefined>();
  const queue: DescribedStore[] = [];
  for (const name of new Set(names ?? stored.keys())) {
    const found = stored.get(name);
    const store = found && (await describe(found, checked.storage));
    if (store?.error) reasons.set(name, store.error.message);
    else if (!store && names) reasons.set(name, 'this device has no store of this name');
    else if (store?.relays.length && (store.pending > 0 || verifies)) queue.push(store);
    else if (store?.pending) reasons.set(name, 'the store has no relays; open it with some');
  }
  const total = queue.length;
  let done = 0;
  onProgress?.(done, total);
  const work = async () => {
    for (let store = queue.shift(); store && !signal?.aborted; store = queue.shift()) {
      reasons.set(store.name, await uploadOne(store, checked, verifies, signal));
      done += 1;
      onProgress?.(done, total);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  signal?.throwIfAborted();
  const results = [...reasons].sort(([a], [b]) => (a < b ? -1 : 1));
  return {
    uploaded: results.filter(([, reason]) => reason === undefined).map(([name]) => name),
    failed: results.flatMap(([name, reason]) => (reason === undefined ? [] : [{ name, reason }])),
  };
}

/** Returns the reason if the store still has unsent writes. */
async function uploadOne(
  { name, relays, areSettingsKnown }: DescribedStore,
  options: CheckedOptions,
  verifies: boolean,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  try {
    const { storage } = options;
    const place = await placeOf(name, storage);
    // Opening would create it again.
    if ((await holdingOf(name, place)) !== 'data') return 'the store was deleted';
    if (areSettingsKnown === false && !isOpen(name, place)) return UNKNOWN_SETTINGS;
    const own = { ...options, name, ...admissionOf(relays, options) };
    // A store that this page has open keeps its options.
    const passing = {
      isInPassing: true,
      isExisting: true,
      connection: undefined,
      defaultConnection: options.connection,
    };
    const { host, unstoredEdits } = await acquire({
      ...(isOpen(name, place) ? checkOpen(name, { storage }) : own),
      ...passing,
    });
    try {
      return await whyUnsaved({ statusSource: host, unstoredEdits }, (status) => isSaved(status, verifies), signal);
    } finally {
      await host.call({ call: 'close' });
    }
  } catch (error) {
    return toError(toFailure(error)).message;
  }
}

function isSaved(status: Status, verifies: boolean): boolean {
  const { mailboxes } = status;
  const isVerified = mailboxes.length > 0 && mailboxes.every(({ state }) => state === 'saved');
  return hasCopy(status) && (isVerified || !verifies);
}
