import type { WasmStore } from '../../gossipstore.js';
import type { RequestOf } from '../requests/host.js';

/** The chunks of files that any tab is reading. */
export class ChunkReads {
  readonly #aborts = new Map<number, () => void>();

  read(store: WasmStore, { readId, reference, chunk, waits }: RequestOf<'readChunk'>): Promise<unknown> {
    // A tab that joins again repeats its calls.
    this.abort(readId);
    let abort = () => {};
    const read = store.readChunk(reference, chunk, waits, new Promise<void>((resolve) => (abort = resolve)));
    this.#aborts.set(readId, abort);
    // The engine frees its listener only when that promise settles.
    return read.finally(() => this.#aborts.get(readId) === abort && this.abort(readId));
  }

  /** Ends a read and its download. Does nothing if it has ended. */
  abort(readId: number): void {
    this.#aborts.get(readId)?.();
    this.#aborts.delete(readId);
  }
}
