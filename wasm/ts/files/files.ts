/** Adds the bytes of files to the store of one opening, and reads them. */

import { unlessAborted } from '../basics/abort.js';
import { GossipStoreError } from '../basics/errors.js';
import type { FileSource } from '../data/values/stored-file.js';
import { CHUNK_BYTES, type FileContent, KEY_BYTES, type StoredFile } from '../data/values/stored-file.js';
import { rethrow } from '../hosts/requests/failure.js';
import type { Simulation, StoreHost } from '../hosts/requests/host.js';

/**
 * How many chunks are on their way to the disk at once. Files take turns, so a short one is quick.
 */
const CHUNKS_IN_FLIGHT_MAX = 4;

const HASH_BYTES = 32;

export class Files implements FileSource {
  readonly #host: StoreHost;
  readonly replica: string | object;
  readonly #simulation: Simulation | undefined;
  /** Each rejects a read in progress. Node would warn of more than ten listeners of a signal. */
  readonly #reads = new Set<(error: Error) => void>();
  #closed: Error | undefined;
  /** The files whose chunks are being added. */
  readonly #adding = new Map<StoredFile, Promise<Uint8Array>>();
  /** The chunks that wait for their turn, and the number of those that have it. */
  readonly #waiting: (() => void)[] = [];
  #inFlight = 0;

  constructor(host: StoreHost, replica: string | object, simulation: Simulation | undefined) {
    this.#host = host;
    this.replica = replica;
    this.#simulation = simulation;
  }

  /** @param waits whether to wait for a source, if none has the file at present */
  contentOf(reference: Uint8Array, waits = true): FileContent {
    const readChunk: FileContent['readChunk'] = async (chunk, signal) => {
      const readId = Math.random();
      const read = this.#host.call({ call: 'readChunk', readId, reference, chunk, waits }).catch(rethrow);
      try {
        return await this.#unlessEnded(unlessAborted(this.#simulation?.run(read) ?? read, signal));
      } catch (error) {
        // This fails only if the store has ended, and with it the read.
        this.#host.call({ call: 'abortRead', readId }).catch(() => {});
        throw error;
      }
    };
    return { replica: this.replica, offset: 0, readChunk };
  }

  /** Returns whether a reference to a file can be written without adding its bytes. */
  owns(file: StoredFile): boolean {
    return file.replica === this.replica;
  }

  /** Returns whether all bytes of a file are on this device. */
  has(file: StoredFile): Promise<boolean> {
    return this.#host.call({ call: 'hasFile', reference: file.reference }).catch(rethrow);
  }

  /** Stores the chunks of a file. Resolves with their hashes, for `finish`. */
  addChunks(file: StoredFile, signal?: AbortSignal): Promise<Uint8Array> {
    const added = this.#adding.get(file) ?? this.#addChunks(file, signal).finally(() => this.#adding.delete(file));
    this.#adding.set(file, added);
    return added;
  }

  /**
   * Completes a file, and returns its reference with the hash. Write that at once: a file without a
   * reference may be deleted to make room.
   */
  async finish(file: StoredFile, hashes: Uint8Array): Promise<Uint8Array> {
    const reference = file.reference.slice();
    reference.set(
      await this.#host.call({ call: 'finishFile', reference: file.reference, hashes }).catch(rethrow),
      KEY_BYTES,
    );
    return reference;
  }

  /** Rejects the reads in progress, which might wait long for a source. */
  end(reason: GossipStoreError): void {
    const message = 'the store of this file is closed; open it and read the value again';
    this.#closed = reason.code === 'Closed' ? new GossipStoreError('Closed', message) : reason;
    for (const reject of this.#reads) reject(this.#closed);
  }

  #unlessEnded<T>(read: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#closed) reject(this.#closed);
      this.#reads.add(reject);
      read.then(resolve, reject).finally(() => this.#reads.delete(reject));
    });
  }

  async #addChunks(file: StoredFile, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const count = Math.max(1, Math.ceil(file.size / CHUNK_BYTES));
    const hashes = new Uint8Array(count * HASH_BYTES);
    let next = 0;
    const addNext = async () => {
      signal?.throwIfAborted();
      const chunk = next++;
      if (chunk >= count) return;
      const bytes = await file.slice(chunk * CHUNK_BYTES, (chunk + 1) * CHUNK_BYTES).bytes();
      const hash = await this.#host.call({ call: 'addChunk', reference: file.reference, chunk, bytes });
      hashes.set(hash, chunk * HASH_BYTES);
    };
    const work = async () => {
      while (next < count) await this.#inTurn(addNext);
    };
    const workers = Array.from({ length: Math.min(count, CHUNKS_IN_FLIGHT_MAX) }, work);
    try {
      await Promise.all(workers);
      return hashes;
    } catch (error) {
      next = count;
      await Promise.allSettled(workers);
      // If this fails, too, the chunks are garbage, and are deleted later.
      await this.#host.call({ call: 'abortFile', reference: file.reference }).catch(() => {});
      signal?.throwIfAborted();
      rethrow(error);
    }
  }

  async #inTurn(step: () => Promise<void>): Promise<void> {
    if (this.#inFlight < CHUNKS_IN_FLIGHT_MAX) this.#inFlight += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      await step();
    } finally {
      const next = this.#waiting.shift();
      if (next) next();
      else this.#inFlight -= 1;
    }
  }
}
