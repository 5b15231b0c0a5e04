/**
 * Encoded values, one after the other in one buffer. Thousands of values are two objects for the
 * garbage collector, where an array would need one for each value.
 */
export interface PackedValues {
  readonly bytes: Uint8Array;
  /** The length of each value in bytes, in order; {@link DELETED} for a deletion. */
  readonly lengths: Int32Array;
}

/** The length that marks a deletion. */
export const DELETED = -1;

/** Returns the values one by one; `null` for a deletion. They share the memory of the buffer. */
export function unpack({ bytes, lengths }: PackedValues): (Uint8Array | null)[] {
  let end = 0;
  return Array.from(lengths, (length) => {
    if (length === DELETED) return null;
    end += length;
    return bytes.subarray(end - length, end);
  });
}

/** A receiver of encoded values. */
export interface ByteSink {
  /** Copies the first `length` bytes of `bytes` as one value. */
  append(bytes: Uint8Array, length: number): void;
}

/** Builds {@link PackedValues}. */
export class Packer implements ByteSink {
  #bytes: Uint8Array;
  #end = 0;
  #lengths: number[] = [];

  /** @param capacity the initial buffer size in bytes; the buffer grows when needed */
  constructor(capacity: number) {
    this.#bytes = new Uint8Array(capacity);
  }

  append(bytes: Uint8Array, length: number): void {
    const end = this.#end + length;
    if (end > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(end, 2 * this.#bytes.length));
      grown.set(this.#bytes.subarray(0, this.#end));
      this.#bytes = grown;
    }
    // A loop is faster than a view of the few bytes that most values have.
    if (length < 64) for (let i = 0; i < length; i += 1) this.#bytes[this.#end + i] = bytes[i] as number;
    else this.#bytes.set(length === bytes.length ? bytes : bytes.subarray(0, length), this.#end);
    this.#end = end;
    this.#lengths.push(length);
  }

  /** Appends a deletion. */
  delete(): void {
    this.#lengths.push(DELETED);
  }

  /** The length of the last value; 0 for a deletion or if there are no values. */
  get lastLength(): number {
    return Math.max(0, this.#lengths.at(-1) ?? 0);
  }

  /** Removes and returns all values except the last `keepCount`. */
  take(keepCount = 0): PackedValues {
    const lengths = Int32Array.from(this.#lengths.slice(0, this.#lengths.length - keepCount));
    this.#lengths = this.#lengths.slice(lengths.length);
    const keptBytes = this.#lengths.reduce((sum, length) => sum + Math.max(0, length), 0);
    const bytes = this.#bytes.slice(0, this.#end - keptBytes);
    this.#bytes.copyWithin(0, bytes.length, this.#end);
    this.#end = keptBytes;
    return { bytes, lengths };
  }
}
