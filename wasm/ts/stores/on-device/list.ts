/** Describes the stores of this device. */
import { checkOptions } from '../../basics/check.js';
import type { GossipStoreError } from '../../basics/errors.js';
import type { OpenedDatabase } from '../../basics/platform/databases.js';
import { checkOpen, type EngineOptions, type OpenOptions, type StorageOption } from '../../data/options.js';
import { relaysOf } from '../../data/relay-set.js';
import { type Place, placeOf } from '../../hosts/directory/place.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { findDatabase } from '../../hosts/engine/open-engine.js';
import { loadRecoveryCopy } from '../../hosts/engine/recovery-copy.js';
import { areSettingsKnown } from '../../hosts/engine/stored-settings.js';
import { unlessDefect } from '../../hosts/requests/defects.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import { storeName } from '../../hosts/tabs/names.js';
import { inspect, isOpen } from '../openings/open-stores.js';
import { type FoundStore, findStores, holdingOf } from './inventory.js';

export interface ListOptions extends EngineOptions, Pick<OpenOptions, 'storage'> {}

/** A store that is kept on this device. */
export interface ListedStore {
  readonly name: string;
  /** As `status.pending`: how many writes, files and changes of members exist only here. */
  readonly pending: number;
  /** The relays that the store was last opened with. */
  readonly relays: readonly string[];
  /**
   * Set if the browser has lost the store's data. `pending` is 0 and `relays` is empty then.
   * Opening it restores its member, and fetches the data of the others.
   */
  readonly isLost?: true;
  /** Why the store cannot be read. It may have unsent writes then, although `pending` is 0. */
  readonly error?: GossipStoreError;
}

export interface DescribedStore extends ListedStore {
  /** See the function of this name. Absent if the store is lost or cannot be read. */
  readonly areSettingsKnown?: boolean;
}

const LOST = { pending: 0, relays: [], isLost: true } as const;

/** Returns the stores that are kept on this device, in the alphabetical order of their names. */
export async function list(options: ListOptions | undefined): Promise<ListedStore[]> {
  const { storage } = checkOpen('any', checkOptions('list', options, ['storage', 'wasm']));
  const stores: ListedStore[] = [];
  for (const found of await findStores('list', storage)) {
    const store = await describe(found, storage);
    if (!store) continue;
    const { areSettingsKnown: _, ...listed } = store;
    stores.push(listed);
  }
  return stores;
}

/** Returns `undefined` if the store has been deleted meanwhile. */
export async function describe(
  { name, error }: FoundStore,
  storage: StorageOption,
): Promise<DescribedStore | undefined> {
  const unreadable = (error: unknown) => ({ name, pending: 0, relays: [], error: toError(toFailure(error)) });
  if (error) return unreadable(error);
  try {
    const summary = await summarize(name, await placeOf(name, storage));
    return summary && { name, ...summary };
  } catch (error) {
    return unreadable(error);
  }
}

async function summarize(name: string, place: Place): Promise<Omit<DescribedStore, 'name'> | undefined> {
  const holding = await holdingOf(name, place);
  if (holding === 'nothing') return undefined;
  // An opening would take the report of the loss away from the application.
  if (holding === 'recovery copy') return LOST;
  if (place === 'indexeddb' && !(await isInUse(name))) {
    const engine = await loadWasm();
    const database = await findDatabase(name);
    try {
      // Before the engine takes the connection over, and closes it.
      const areKnown = database && (await areSettingsKnown(database).catch((error) => closeAndThrow(database, error)));
      const summary = database && (await unlessDefect(engine.summarize(name, database)));
      if (summary) return { ...summary, areSettingsKnown: areKnown === true };
      // An opening that was interrupted leaves an empty database.
      return loadRecoveryCopy(name) === undefined ? undefined : LOST;
    } catch {
      // A tab may have opened the store and written meanwhile. If it is damaged, opening says so.
      if ((await holdingOf(name, place)) !== 'data') return summarize(name, place);
    }
  }
  return inspect(name, place, async ({ host, state }) => {
    const adding = await host.call({ call: 'addingFiles' });
    const status = await host.call({ call: 'status' });
    return {
      pending: status.pending + adding,
      relays: relaysOf(status),
      areSettingsKnown: state.opened.areSettingsKnown,
    };
  });
}

function closeAndThrow({ database }: OpenedDatabase, error: unknown): never {
  database.close();
  throw error;
}

/** Returns whether a tab has a store open. It knows better than the database. */
async function isInUse(name: string): Promise<boolean> {
  if (isOpen(name, 'indexeddb')) return true;
  const locks = await navigator.locks?.query().catch(() => undefined);
  return locks?.held?.some((lock) => lock.name === storeName(name)) ?? false;
}
