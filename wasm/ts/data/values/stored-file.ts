/** A file as a value. The rules are in `core/src/files`. */
import { unlessAborted } from '../../basics/abort.js';
import { checkFlag, checkFunction, checkOptions, checkSignal, invalidOptions } from '../../basics/check.js';

/** The length of each chunk but the last, in bytes (`CHUNK_BYTES` in core). */
export const CHUNK_BYTES = 512 * 1024;

/** The parts of a reference: a random key, the hash, and the size as a little-endian integer. */
export const KEY_BYTES = 32;
export const SIZE_OFFSET = 64;
export const REFERENCE_BYTES = 72;

/** How many chunks are requested before the reader needs them. */
const READ_AHEAD = 4;

/** How many chunks are copied into a `Blob` at once. A browser may move that to its disk. */
const CHUNKS_PER_BLOB = 8;

/** The media types in which browsers run no script with the rights of the page. */
const INERT_TYPE = /^((image|audio|video|font)\/(?!.*(svg|xml))[\w.-]+|text\/(plain|csv)|application\/(json|pdf))$/;

type Bytes = Uint8Array<ArrayBuffer>;

/** Where the bytes of a file are. */
export interface FileContent {
  /** The replica that holds the file under its reference, if one does. */
  readonly replica?: string | object;
  /** Where the file begins in the chunks. */
  readonly offset: number;
  /** Aborting `signal` ends a download. */
  readChunk(chunk: number, signal: AbortSignal): Promise<Bytes>;
}

export interface ReadOptions {
  /** Aborting it ends the read and its download. The read rejects with the signal's reason. */
  signal?: AbortSignal | undefined;
  /** Called with the number of bytes that have arrived, and the size. */
  onProgress?: ((done: number, total: number) => void) | undefined;
}

export interface BlobOptions extends ReadOptions {
  /**
   * Whether to keep any type, such as HTML or SVG. If such a file is opened from an object URL, its
   * scripts run with the rights of your page, and can read its secrets. Default: `false`.
   */
  allowScripts?: boolean | undefined;
}

/**
 * A file in a store. It is the result of reading a value or field that was set to a `Blob` or
 * `File`. Its bytes are fetched when they are read: from this device, a member or a mailbox. Each
 * chunk of 512 KiB is checked against its hash. A read rejects with `FileUnavailable` if nobody has
 * sent a chunk for 30 seconds, and with `Closed` after the store is closed.
 *
 * Storing it again under another key copies no bytes.
 */
export class StoredFile {
  /** Empty if a `Blob` was stored. */
  readonly name: string;
  /** The media type, or the empty string. */
  readonly type: string;
  /** In bytes. */
  readonly size: number;
  /** In milliseconds since 1970; 0 if a `Blob` was stored. */
  readonly lastModified: number;
  /** @internal A deep copy has this property, but no content. The encoder refuses it by that. */
  readonly '~file' = true;
  readonly #content: FileContent;
  #reference: Uint8Array | undefined;

  /** @internal Without a reference, it is a new file. */
  constructor(
    { name, type, size, lastModified }: Pick<File, 'name' | 'type' | 'size' | 'lastModified'>,
    content: FileContent,
    reference?: Uint8Array,
  ) {
    this.name = name;
    this.type = type;
    this.size = size;
    this.lastModified = lastModified;
    this.#content = content;
    this.#reference = reference;
    Object.freeze(this);
  }

  /**
   * Identifies the bytes: it is the same for all objects and copies of one stored file, on all
   * devices. Use it as the key of a cache. Two devices that store the same photo make two files.
   */
  get id(): string {
    // A quarter of the key is unique, and too little to decrypt anything.
    return Array.from(this.reference.subarray(0, KEY_BYTES / 4), (byte) => byte.toString(16).padStart(2, '0')).join('');
  }

  /** @internal Key, hash and size. The hash of a new file is all zeros. */
  get reference(): Uint8Array {
    if (!this.#reference) {
      this.#reference = new Uint8Array(REFERENCE_BYTES);
      this.#reference.set(crypto.getRandomValues(new Uint8Array(KEY_BYTES)));
      new DataView(this.#reference.buffer).setBigUint64(SIZE_OFFSET, BigInt(this.size), true);
    }
    return this.#reference;
  }

  /** @internal See `FileContent`. */
  get replica(): string | object | undefined {
    return this.#content.replica;
  }

  /** Returns a range of the file, as `Blob.slice` does. Reading it fetches only its own chunks. */
  slice(start = 0, end: number = this.size, type = ''): StoredFile {
    const [from = 0, to = 0] = [start, end].map((index) => {
      if (typeof index !== 'number' || Number.isNaN(index)) throw invalidOptions('slice', 'pass numbers of bytes');
      return Math.trunc(index < 0 ? Math.max(0, this.size + index) : Math.min(index, this.size));
    });
    const { offset, readChunk } = this.#content;
    const info = { name: '', type: String(type), size: Math.max(0, to - from), lastModified: 0 };
    return new StoredFile(info, { offset: offset + from, readChunk });
  }

  /** Returns the bytes as a stream, which holds about 2 MB of them at a time. */
  stream(options?: ReadOptions): ReadableStream<Uint8Array<ArrayBuffer>> {
    const downloads = new AbortController();
    const pieces = this.#pieces(checkRead('stream', options), downloads);
    const pull = async (controller: ReadableStreamDefaultController<Bytes>) => {
      const { done, value } = await pieces.next();
      if (done) controller.close();
      else controller.enqueue(value);
    };
    const cancel = () => {
      downloads.abort();
      void pieces.return();
    };
    return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
  }

  /**
   * Returns the whole file as a `Blob`, for `URL.createObjectURL` or an upload. The writer chooses
   * the type, so it is kept only for images other than SVG, audio, video, fonts, plain text, CSV,
   * JSON and PDF. All else is `application/octet-stream`, unless `allowScripts` is set.
   */
  async blob(options?: BlobOptions): Promise<Blob> {
    const { allowScripts, ...read } = checkOptions('blob', options, ['signal', 'onProgress', 'allowScripts']);
    const type = checkFlag('blob', 'allowScripts', allowScripts) ? this.type : inertType(this.type);
    const blobs: Blob[] = [];
    const pieces: Bytes[] = [];
    for await (const piece of this.#pieces(checkRead('blob', read))) {
      if (pieces.push(piece) === CHUNKS_PER_BLOB) blobs.push(new Blob(pieces.splice(0)));
    }
    return new Blob([...blobs, ...pieces], { type });
  }

  /** Returns all bytes. */
  async bytes(options?: ReadOptions): Promise<Uint8Array<ArrayBuffer>> {
    let bytes: Bytes | undefined;
    let length = 0;
    for await (const piece of this.#pieces(checkRead('bytes', options))) {
      // Allocated only when a chunk has shown that the file is real.
      bytes ??= piece.length === this.size && piece.buffer.byteLength === this.size ? piece : new Uint8Array(this.size);
      if (bytes !== piece) bytes.set(piece, length);
      length += piece.length;
    }
    return bytes ?? new Uint8Array();
  }

  /** As `bytes`. */
  async arrayBuffer(options?: ReadOptions): Promise<ArrayBuffer> {
    return (await this.bytes(options)).buffer;
  }

  /** Returns the bytes decoded as UTF-8. */
  async text(options?: ReadOptions): Promise<string> {
    return new TextDecoder().decode(await this.bytes(options));
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'StoredFile';
  }

  /** Aborts `downloads` if the reader leaves early, for whatever reason. */
  async *#pieces({ signal, onProgress }: ReadOptions, downloads = new AbortController()): AsyncGenerator<Bytes, void> {
    const { offset, readChunk } = this.#content;
    const end = offset + this.size;
    const ahead: Promise<Bytes>[] = [];
    const abort = () => downloads.abort(signal?.reason);
    signal?.throwIfAborted();
    signal?.addEventListener('abort', abort);
    try {
      for (let at = offset, next = Math.floor(at / CHUNK_BYTES); at < end;) {
        downloads.signal.throwIfAborted();
        for (; ahead.length < READ_AHEAD && next * CHUNK_BYTES < end; next += 1) {
          const chunk = readChunk(next, downloads.signal);
          // The reader may leave before it needs this one.
          chunk.catch(() => {});
          ahead.push(chunk);
        }
        const chunk = await unlessAborted(ahead.shift() as Promise<Bytes>, downloads.signal);
        const piece = chunk.subarray(at % CHUNK_BYTES, (at % CHUNK_BYTES) + end - at);
        at += piece.length;
        onProgress?.(at - offset, this.size);
        yield piece;
      }
    } finally {
      signal?.removeEventListener('abort', abort);
      if (ahead.length > 0) abort();
    }
  }
}

export function checkRead(method: string, options: ReadOptions | undefined): ReadOptions {
  const { signal, onProgress } = checkOptions(method, options, ['signal', 'onProgress']);
  if (onProgress !== undefined) checkFunction(method, 'onProgress', onProgress);
  return { signal: checkSignal(method, signal), onProgress };
}

/** A browser guesses a missing type, and a parameter can hide a second one behind a comma. */
function inertType(type: string): string {
  const [essence = '', ...parameters] = type.toLowerCase().split(/\s*;\s*/);
  if (!INERT_TYPE.test(essence)) return 'application/octet-stream';
  return [essence, ...parameters.filter((parameter) => /^\w+=[\w.-]+$/.test(parameter))].join(';');
}

/** Gives decoded references their bytes. */
export interface FileSource {
  /** Stands for the replica: its place on the disk, or its state if it is in memory. */
  readonly replica: string | object;
  contentOf(reference: Uint8Array): FileContent;
}
