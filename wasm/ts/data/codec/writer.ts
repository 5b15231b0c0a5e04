import { isWellFormed } from '../../basics/built-in.js';
import { GossipStoreError } from '../../basics/errors.js';
import { toHalf } from './float.js';
import { BYTES, FLOAT16, FLOAT32, FLOAT64, TAG, TAG_WTF8, TEXT, VALUE_BYTES_MAX } from './format.js';
import type { ByteSink } from './packed-values.js';
import { encodeWtf8 } from './text.js';

/**
 * The initial size of the output buffer, which is reused for all values. Most values are far
 * smaller.
 */
const INITIAL_BUFFER_BYTES = 4 * 1024;
/** A buffer that has grown beyond this size for one value is not kept for the next. */
const RETAINED_BUFFER_BYTES_MAX = 256 * 1024;
/** The highest size of an item's head: one byte and a length of eight bytes. */
const HEAD_BYTES_MAX = 9;
/**
 * Strings up to this length are encoded unit by unit, which is faster than calling `TextEncoder`.
 */
const SHORT_TEXT_UNITS = 32;

const utf8 = new TextEncoder();

/** Writes the items of a value to a buffer. Throws `TooLarge` if they take too many bytes. */
export class Writer {
  #bytes = new Uint8Array(INITIAL_BUFFER_BYTES);
  #view = new DataView(this.#bytes.buffer);
  #offset = 0;

  /** Removes everything that was written. */
  clear(): void {
    this.#offset = 0;
    if (this.#bytes.length > RETAINED_BUFFER_BYTES_MAX) this.#resize(INITIAL_BUFFER_BYTES);
  }

  /** Returns a copy of everything that was written. */
  copy(): Uint8Array {
    return new Uint8Array(this.#bytes.subarray(0, this.#offset));
  }

  /** Appends everything that was written to a sink. */
  copyTo(sink: ByteSink): void {
    sink.append(this.#bytes, this.#offset);
  }

  /** Throws `TooLarge` if the value is too long with this number of further bytes. */
  checkSize(length: number): void {
    if (this.#offset + length <= VALUE_BYTES_MAX) return;
    const mebibytes = VALUE_BYTES_MAX / 1024 / 1024;
    const message = `the value takes more than ${mebibytes} MiB when encoded, the most that one key can hold; split it over several keys`;
    throw new GossipStoreError('TooLarge', message);
  }

  byte(byte: number): void {
    this.#reserve(1);
    this.#bytes[this.#offset++] = byte;
  }

  /** Writes the head of an item: its major type and its argument, in the shortest form. */
  head(major: number, argument: number): void {
    this.#reserve(HEAD_BYTES_MAX);
    const bytes = this.#bytes;
    const offset = this.#offset;
    const type = major << 5;
    if (argument < 24) {
      bytes[offset] = type | argument;
      this.#offset = offset + 1;
    } else if (argument < 0x100) {
      bytes[offset] = type | 24;
      bytes[offset + 1] = argument;
      this.#offset = offset + 2;
    } else if (argument < 0x10000) {
      bytes[offset] = type | 25;
      bytes[offset + 1] = argument >> 8;
      bytes[offset + 2] = argument;
      this.#offset = offset + 3;
    } else if (argument < 0x100000000) {
      bytes[offset] = type | 26;
      this.#view.setUint32(offset + 1, argument);
      this.#offset = offset + 5;
    } else {
      bytes[offset] = type | 27;
      this.#view.setUint32(offset + 1, Math.floor(argument / 0x100000000));
      this.#view.setUint32(offset + 5, argument >>> 0);
      this.#offset = offset + 9;
    }
  }

  /** Writes a float of 16, 32 or 64 bits: the shortest that holds the value exactly. */
  float(value: number): void {
    this.#reserve(HEAD_BYTES_MAX);
    const offset = this.#offset;
    if (Number.isNaN(value) || Math.fround(value) === value) {
      const half = toHalf(value);
      if (half !== undefined) {
        this.#bytes[offset] = FLOAT16;
        this.#view.setUint16(offset + 1, half);
        this.#offset = offset + 3;
      } else {
        this.#bytes[offset] = FLOAT32;
        this.#view.setFloat32(offset + 1, value);
        this.#offset = offset + 5;
      }
    } else {
      this.#bytes[offset] = FLOAT64;
      this.#view.setFloat64(offset + 1, value);
      this.#offset = offset + 9;
    }
  }

  /** Writes an item of bytes. */
  bytes(source: Uint8Array): void {
    const { length } = source;
    this.checkSize(length);
    this.head(BYTES, length);
    this.#reserve(length);
    this.#bytes.set(source, this.#offset);
    this.#offset += length;
  }

  /** Writes an item of text. */
  text(text: string): void {
    const units = text.length;
    if (units > SHORT_TEXT_UNITS) {
      this.#longText(text);
      return;
    }
    this.#reserve(SHORT_TEXT_UNITS * 3 + HEAD_BYTES_MAX);
    const bytes = this.#bytes;
    const start = this.#offset;
    let offset = start + headBytes(units);
    for (let i = 0; i < units; i++) {
      const unit = text.charCodeAt(i);
      if (unit < 0x80) {
        bytes[offset++] = unit;
      } else if (unit < 0x800) {
        bytes[offset++] = 0xc0 | (unit >> 6);
        bytes[offset++] = 0x80 | (unit & 0x3f);
      } else if ((unit & 0xf800) !== 0xd800) {
        bytes[offset++] = 0xe0 | (unit >> 12);
        bytes[offset++] = 0x80 | ((unit >> 6) & 0x3f);
        bytes[offset++] = 0x80 | (unit & 0x3f);
      } else {
        // Part of a surrogate pair. These are rare, and their rules are longer.
        this.#longText(text);
        return;
      }
    }
    this.#finishText(units, offset - start - headBytes(units));
  }

  /** Encodes text of any length and any characters. */
  #longText(text: string): void {
    const units = text.length;
    this.checkSize(units);
    this.#reserve(units * 3 + HEAD_BYTES_MAX);
    const { written } = utf8.encodeInto(text, this.#bytes.subarray(this.#offset + headBytes(units)));
    // The string contains half a surrogate pair, which `encodeInto` has replaced. Encode it as
    // WTF-8.
    if (written !== units && !isWellFormed(text)) {
      this.head(TAG, TAG_WTF8);
      this.bytes(encodeWtf8(text));
      return;
    }
    this.#finishText(units, written);
  }

  /**
   * Writes the head before text that is already written. The length of the head depends on the
   * number of bytes, which is known only afterwards. Space was reserved for the shortest possible
   * head; if a longer one is needed, the text is moved.
   */
  #finishText(units: number, written: number): void {
    const reserved = headBytes(units);
    const head = headBytes(written);
    if (head !== reserved)
      this.#bytes.copyWithin(this.#offset + head, this.#offset + reserved, this.#offset + reserved + written);
    this.head(TEXT, written);
    this.#offset += written;
  }

  #reserve(length: number): void {
    if (this.#offset + length <= this.#bytes.length) return;
    this.checkSize(0);
    const written = this.#bytes;
    this.#resize(Math.max(this.#bytes.length * 2, this.#offset + length));
    this.#bytes.set(written.subarray(0, this.#offset));
  }

  #resize(length: number): void {
    this.#bytes = new Uint8Array(length);
    this.#view = new DataView(this.#bytes.buffer);
  }
}

/** Returns the size of an item's head with this argument, in bytes. */
function headBytes(argument: number): number {
  return argument < 24 ? 1 : argument < 0x100 ? 2 : argument < 0x10000 ? 3 : 5;
}
