/** Saves the readable part of a store that does not open. */
import { checkOptions, checkText, invalidOptions } from '../check.js';
import { unlessDefect } from '../engine/defects.js';
import { toError, toFailure } from '../engine/failure.js';
import { loadWasm } from '../engine/load.js';
import { locateWasm } from '../engine/wasm-source.js';
import type { EngineOptions } from '../options.js';

/** The readable part of a damaged store. */
export interface Rescued {
  /** The saved data, for `GossipStore.import`. */
  readonly file: Blob;
  /** The number of values in the file. */
  readonly values: number;
  /** The parts that could not be read, and why. If empty, the file is as good as a backup. */
  readonly leftOut: readonly string[];
}

export async function rescue(name: string, options: EngineOptions | undefined): Promise<Rescued | undefined> {
  locateWasm('rescue', checkOptions('rescue', options, ['wasm']).wasm);
  const checked = checkText('rescue', 'name', name);
  if (!checked) throw invalidOptions('rescue', 'the store has no name; pass one');
  try {
    const engine = await loadWasm();
    const rescued = await unlessDefect(engine.rescue(checked));
    return rescued && { ...rescued, file: new Blob([rescued.file], { type: 'application/octet-stream' }) };
  } catch (error) {
    throw toError(toFailure(error));
  }
}
