/** Opens the engine's store in the place that a request names. */

import {
  databaseName,
  type OpenedDatabase,
  openDatabase,
  RECORDS,
  reopenDatabase,
} from '../../basics/platform/databases.js';
import { stallFactor } from '../../basics/platform/stall-factor.js';
import { ACCOUNT_PREFIX } from '../../data/values/account-names.js';
import type { EngineEvent, WasmStore } from '../../gossipstore.js';
import { openDirectory, untilClosed } from '../directory/directory.js';
import { unlessDefect } from '../requests/defects.js';
import { STORAGE_LOST, toStorageFailure } from '../requests/failure.js';
import type { Calls, RequestOf } from '../requests/host.js';
import type { Bindings } from './load.js';
import { loadRecoveryCopy } from './recovery-copy.js';

/**
 * Opens the database of a store in IndexedDB. A tab that has had the store open never creates it
 * again: another tab may have deleted it while this one could not hear of that.
 */
export async function connect({ name, database }: RequestOf<'open'>): Promise<OpenedDatabase> {
  const opening =
    database === undefined ? openDatabase(databaseName(name), RECORDS) : reopenDatabase(databaseName(name), database);
  const opened = await opening.catch((error) => Promise.reject(toStorageFailure(error)));
  if (!opened) throw STORAGE_LOST;
  return opened;
}

/** Opens the database of a store, if there is one. */
export function findDatabase(name: string): Promise<OpenedDatabase | undefined> {
  return openDatabase(databaseName(name)).catch((error) => Promise.reject(toStorageFailure(error)));
}

/** @param superseded aborts when another tab has taken the store over */
export async function openEngine(
  { WasmStore }: Bindings,
  request: RequestOf<'open'>,
  database: OpenedDatabase | undefined,
  superseded: AbortSignal,
  onEvent: (event: EngineEvent) => void,
): Promise<WasmStore> {
  const { name, storage, simulation, takesOver = false } = request;
  const recoveryCopy = hasRecoveryCopy(request) ? loadRecoveryCopy(name) : undefined;
  const needsToken = request.isInspection || request.token !== undefined;
  const files = request.files ?? (request.isInPassing ? Number.MAX_SAFE_INTEGER : undefined);
  const options = { ...request, files, recoveryCopy, needsToken, stallFactor: stallFactor() };
  if (simulation) return WasmStore.openSimulated(options, simulation.seed, simulation.environment.now(), onEvent);
  if (database) return unlessDefect(WasmStore.openStored(options, database, takesOver, superseded, onEvent));
  if (typeof storage === 'string') return WasmStore.open(options, onEvent);
  return unlessDefect(WasmStore.openRecords(options, await openDirectory(storage.folder, name), onEvent));
}

/**
 * Also true if the store should be stored and cannot be: the copy makes it the same store. Those of
 * an account have none, because Chromium keeps removed values of `localStorage` in its files.
 */
export function hasRecoveryCopy({ name, storage, problem }: Calls['open']['request']): boolean {
  return (storage === 'indexeddb' || problem !== undefined) && !name.startsWith(ACCOUNT_PREFIX);
}

/** Resolves when the open store of a request no longer locks or changes any files. */
export async function untilReleased({ storage }: RequestOf<'open'>): Promise<void> {
  if (typeof storage === 'object') await untilClosed(storage.folder);
}
