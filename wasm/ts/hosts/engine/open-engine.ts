/** Opens the engine's store in the place that a request names. */

import type { Failure } from '../../basics/errors.js';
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
import { type Bindings, loadWasm } from './load.js';
import { loadRecoveryCopy, loadRecoverySettings } from './recovery-copy.js';
import {
  applyOptions,
  areSettingsKnown,
  DEFAULT_SETTINGS,
  type SettingsRecord,
  type StoredSettings,
} from './stored-settings.js';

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

interface OpenedEngine {
  readonly store: WasmStore;
  /** The request, with the settings that the store runs with. */
  readonly request: RequestOf<'open'>;
  readonly settings: StoredSettings;
  readonly areSettingsKnown: boolean;
  /** Why they could not be stored. The store runs with them, or a full disk would lock it. */
  readonly unstored: Failure | undefined;
}

/**
 * Opens a store with its stored settings, and stores those that the request changes.
 * @param superseded aborts when another tab has taken the store over
 */
export async function openEngine(
  { WasmStore }: Bindings,
  given: RequestOf<'open'>,
  database: OpenedDatabase | undefined,
  superseded: AbortSignal,
  onEvent: (event: EngineEvent) => void,
): Promise<OpenedEngine> {
  const { name, storage, simulation, takesOver = false } = given;
  const records = typeof storage === 'object' ? await openDirectory(storage.folder, name) : undefined;
  // An account gives the options to each opening of its stores.
  const record: SettingsRecord | undefined = name.startsWith(ACCOUNT_PREFIX) ? undefined : (database ?? records);
  let stored: string | undefined;
  let settings: StoredSettings;
  const isOfApplication = !given.isInspection && !given.isInPassing;
  let areKnown = true;
  const recovered = hasRecoveryCopy(given) ? loadRecoveryCopy(name) : undefined;
  try {
    stored = await record?.readSettings().catch((error) => Promise.reject(toStorageFailure(error)));
    if (record && stored === undefined && !isOfApplication)
      areKnown = await areSettingsKnown(record).catch((error) => Promise.reject(toStorageFailure(error)));
    settings = applyOptions([stored, recovered && loadRecoverySettings(name)], given);
  } catch (error) {
    (database?.database ?? records)?.close();
    throw error;
  }
  const connection = settings.connection ?? given.connection ?? given.defaultConnection ?? 'shared';
  const request = { ...given, mailbox: settings.mailbox ?? true, connection };
  const needsToken = request.isInspection || request.token !== undefined;
  const files = request.files ?? (request.isInPassing ? Number.MAX_SAFE_INTEGER : undefined);
  const options = { ...request, files, recoveryCopy: recovered, needsToken, stallFactor: stallFactor() };
  const open = () => {
    if (simulation) return WasmStore.openSimulated(options, simulation.seed, simulation.environment.now(), onEvent);
    if (database) return unlessDefect(WasmStore.openStored(options, database, takesOver, superseded, onEvent));
    return records ? unlessDefect(WasmStore.openRecords(options, records, onEvent)) : WasmStore.open(options, onEvent);
  };
  const store = await open();
  // Only now, because an opening that the engine refuses must change nothing.
  const isStoring = record && (isOfApplication || stored !== undefined) && !superseded.aborted;
  const unstored = isStoring ? await storeSettings(record, stored, JSON.stringify(settings)) : undefined;
  return { store, request, settings, areSettingsKnown: areKnown, unstored };
}

/** Returns the failure if changed settings cannot be stored. */
async function storeSettings(record: SettingsRecord, stored: string | undefined, text: string) {
  if (text === stored) return undefined;
  const failure = record.writeSettings(text).then(() => undefined, toStorageFailure);
  // A first record of the defaults need not delay the start. If it is lost, the package is only
  // more careful than they ask, and the next opening writes it.
  return text === (stored ?? DEFAULT_SETTINGS) ? undefined : failure;
}

/** Rejects if the engine would refuse these relays. Only it can parse their addresses. */
export async function checkRelays(relays: readonly string[]): Promise<void> {
  const { WasmStore } = await loadWasm();
  freeSuperseded(WasmStore.open({ name: 'relays', relays, disconnected: true }, () => {}));
}

/** Frees a store at once. It writes and sends nothing more. */
export function freeSuperseded(store: WasmStore): void {
  store.supersede();
  store.free();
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
