import { GossipStoreError } from '../../basics/errors.js';

/** Text up to this length is decoded byte by byte, which is faster than calling `TextDecoder`. */
const SHORT_TEXT_BYTES = 40;
/** Keys up to this length are cached, which avoids creating equal strings again. */
const CACHED_KEY_BYTES_MAX = 32;
/**
 * The size of the cache of keys; a power of two. Each key is at most {@link CACHED_KEY_BYTES_MAX}
 * long.
 */
const KEY_CACHE_SIZE = 512;

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const NO_BYTES = new Uint8Array(0);

/** Reads the items of a value from untrusted bytes. Throws `ValueCorrupt` if they are invalid. */
export class Reader {
  #bytes: Uint8Array = NO_BYTES;
  /** A view on the same bytes, created for the first float, because most values have none. */
  #view: DataView | undefined;
  readonly #keyCache: string[] = new Array(KEY_CACHE_SIZE).fill('');
  offset = 0;

  open(bytes: Uint8Array): void {
    this.#bytes = bytes;
    this.offset = 0;
  }

  /** Releases the bytes. */
  close(): void {
    this.#bytes = NO_BYTES;
    this.#view = undefined;
  }

  /** Reads the argument of an item: a length, a count, a tag or the integer itself. */
  argument(first: number): number {
    const info = first & 0x1f;
    if (info < 24) return info;
    let argument: number;
    let min: number;
    if (info === 24) {
      argument = this.byte();
      min = 24;
    } else if (info === 25) {
      argument = this.uint16();
      min = 0x100;
    } else if (info === 26) {
      argument = this.uint16() * 0x10000 + this.uint16();
      min = 0x10000;
    } else if (info === 27) {
      const high = this.uint16() * 0x10000 + this.uint16();
      argument = high * 0x100000000 + this.uint16() * 0x10000 + this.uint16();
      min = 0x100000000;
    } else {
      throw this.corrupt('an indefinite length');
    }
    if (argument < min) throw this.corrupt('a length or integer that is not in its shortest form');
    if (argument > Number.MAX_SAFE_INTEGER) throw this.corrupt('an integer beyond 2^53');
    return argument;
  }

  byte(): number {
    if (this.offset >= this.#bytes.length) throw this.corrupt('unexpected end of input');
    return this.#bytes[this.offset++] as number;
  }

  uint16(): number {
    const high = this.byte();
    return (high << 8) | this.byte();
  }

  float32(): number {
    return this.#floatView(4).getFloat32(this.offset - 4);
  }

  float64(): number {
    return this.#floatView(8).getFloat64(this.offset - 8);
  }

  /** Returns a copy of the next bytes. */
  copy(length: number): Uint8Array<ArrayBuffer> {
    this.ensure(length);
    const copy = new Uint8Array(length);
    copy.set(this.#bytes.subarray(this.offset, this.offset + length));
    this.offset += length;
    return copy;
  }

  /** Throws if fewer bytes are left. */
  ensure(length: number): void {
    if (length > this.#bytes.length - this.offset) throw this.corrupt('unexpected end of input');
  }

  /** Returns whether the encoded key in the first range comes before the one in the second. */
  isBefore(aStart: number, aEnd: number, bStart: number, bEnd: number): boolean {
    const bytes = this.#bytes;
    const length = Math.min(aEnd - aStart, bEnd - bStart);
    for (let i = 0; i < length; i++) {
      const difference = (bytes[aStart + i] as number) - (bytes[bStart + i] as number);
      if (difference !== 0) return difference < 0;
    }
    // Each key begins with its length, so neither can be a prefix of the other: they are equal.
    return false;
  }

  /** Reads the text of a key. Most short keys were read before and are in the cache. */
  key(length: number): string {
    if (length > CACHED_KEY_BYTES_MAX) return this.text(length);
    this.ensure(length);
    const bytes = this.#bytes;
    const start = this.offset;
    let hash = length;
    for (let i = 0; i < length; i++) hash = (Math.imul(hash, 31) + (bytes[start + i] as number)) | 0;
    const slot = (hash ^ (hash >>> 9)) & (KEY_CACHE_SIZE - 1);
    const cached = this.#keyCache[slot] as string;
    if (cached.length === length) {
      let i = 0;
      // Equal UTF-16 units mean equal bytes only for ASCII. Other keys have more bytes than units,
      // so their lengths differ already.
      while (i < length && cached.charCodeAt(i) === bytes[start + i]) i++;
      if (i === length) {
        this.offset = start + length;
        return cached;
      }
    }
    const key = this.text(length);
    if (key.length === length) this.#keyCache[slot] = key;
    return key;
  }

  text(length: number): string {
    this.ensure(length);
    const start = this.offset;
    const end = start + length;
    this.offset = end;
    if (length <= SHORT_TEXT_BYTES) {
      const text = decodeShortText(this.#bytes, start, end);
      if (text !== undefined) return text;
    }
    try {
      return utf8.decode(this.#bytes.subarray(start, end));
    } catch (cause) {
      throw this.corrupt('text that is not UTF-8', cause);
    }
  }

  /** Makes the error for invalid bytes at this offset. */
  corrupt(problem: string, cause?: unknown): GossipStoreError {
    const message =
      `these bytes are not a value: ${problem}, at byte ${this.offset} of ${this.#bytes.length}; update GossipStore, in case a newer ` +
      'version wrote them, or overwrite the key';
    return new GossipStoreError('ValueCorrupt', message, cause === undefined ? {} : { cause });
  }

  /** Skips the bytes of a float and returns a view for reading them. */
  #floatView(length: number): DataView {
    this.ensure(length);
    this.offset += length;
    this.#view ??= new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.byteLength);
    return this.#view;
  }
}

/**
 * Decodes text whose characters take one to three bytes each. Returns `undefined` for any other
 * bytes, valid or not. Calling `String.fromCharCode` is more expensive than its arguments, so ASCII
 * is read eight bytes at a time.
 */
function decodeShortText(bytes: Uint8Array, start: number, end: number): string | undefined {
  let text = '';
  let offset = start;
  for (; offset + 8 <= end; offset += 8) {
    const a = bytes[offset] as number;
    const b = bytes[offset + 1] as number;
    const c = bytes[offset + 2] as number;
    const d = bytes[offset + 3] as number;
    const e = bytes[offset + 4] as number;
    const f = bytes[offset + 5] as number;
    const g = bytes[offset + 6] as number;
    const h = bytes[offset + 7] as number;
    if ((a | b | c | d | e | f | g | h) >= 0x80) break;
    text += String.fromCharCode(a, b, c, d, e, f, g, h);
  }
  while (offset < end) {
    const first = bytes[offset++] as number;
    if (first < 0x80) {
      text += String.fromCharCode(first);
      continue;
    }
    if (offset === end) return undefined;
    const second = bytes[offset++] as number;
    if ((second & 0xc0) !== 0x80) return undefined;
    if (first >= 0xc2 && first < 0xe0) {
      text += String.fromCharCode(((first & 0x1f) << 6) | (second & 0x3f));
      continue;
    }
    if (first < 0xe0 || first > 0xef || offset === end) return undefined;
    const third = bytes[offset++] as number;
    const unit = ((first & 0x0f) << 12) | ((second & 0x3f) << 6) | (third & 0x3f);
    if ((third & 0xc0) !== 0x80 || unit < 0x800 || (unit & 0xf800) === 0xd800) return undefined;
    text += String.fromCharCode(unit);
  }
  return text;
}
