/** Saves the readable part of a store that does not open. */
import { checkOptions, checkText, invalidOptions } from '../../basics/check.js';
import { checkOpen, type OpenOptions } from '../../data/options.js';
import { type RecordStore, salvageDirectory } from '../../hosts/directory/directory.js';
import { placeOf } from '../../hosts/directory/place.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { findDatabase } from '../../hosts/engine/open-engine.js';
import { unlessDefect } from '../../hosts/requests/defects.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import type { ListOptions } from './list.js';

/** The readable part of a damaged store. */
export interface Rescued {
  /** The saved data, for `store.import`. */
  readonly file: Blob;
  /** The number of values in the file. */
  readonly values: number;
  /** The parts that could not be read, and why. If empty, the file is as good as a backup. */
  readonly leftOut: readonly string[];
}

export interface RescueOptions extends ListOptions, Pick<OpenOptions, 'account'> {}

export async function rescue(name: string, options: RescueOptions | undefined): Promise<Rescued | undefined> {
  const { storage, account } = checkOpen('any', checkOptions('rescue', options, ['storage', 'account', 'wasm']));
  const checked = checkText('rescue', 'name', name);
  if (!checked) throw invalidOptions('rescue', 'the store has no name; pass one');
  try {
    const kept = account ? await account.locate(checked) : { name: checked };
    if (!kept) return undefined;
    const engine = await loadWasm();
    const read = async (records?: RecordStore, hasLatest = true) => {
      const database = records ? undefined : await findDatabase(kept.name);
      const rescued = await unlessDefect(engine.rescue(kept.name, records, database, kept.storageKey));
      if (!rescued) return undefined;
      const leftOut = hasLatest ? rescued.leftOut : [...rescued.leftOut, 'the latest writes'];
      return { ...rescued, leftOut, file: new Blob([rescued.file], { type: 'application/octet-stream' }) };
    };
    const place = await placeOf(kept.name, storage);
    if (place === 'memory') return undefined;
    return await (place === 'indexeddb' ? read() : salvageDirectory(place.folder, read));
  } catch (error) {
    throw toError(toFailure(error));
  }
}
