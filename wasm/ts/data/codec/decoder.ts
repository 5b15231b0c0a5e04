/** Decodes values from untrusted bytes. `codec.ts` describes the format. */

import { classOf, isWellFormed } from '../../basics/built-in.js';
import { GossipStoreError } from '../../basics/errors.js';
import { attachedTo } from '../values/attachments.js';
import type { FileSource } from '../values/stored-file.js';
import { type FileContent, REFERENCE_BYTES, SIZE_OFFSET, StoredFile } from '../values/stored-file.js';
import { fromHalf, toHalf } from './float.js';
import {
  ARRAY,
  BIGINT_BYTES_MAX,
  BYTES,
  FALSE,
  FILE_BYTES_MAX,
  FILE_TEXT_LENGTH_MAX,
  FLOAT16,
  FLOAT32,
  FLOAT64,
  MAP,
  NEGATIVE,
  NESTING_MAX,
  NULL,
  TAG,
  TAG_BIGINT,
  TAG_DATE,
  TAG_MAP,
  TAG_NEGATIVE_BIGINT,
  TAG_OBJECT,
  TAG_SET,
  TAG_WTF8,
  TEXT,
  TRUE,
  TYPED_ARRAYS,
  UNDEFINED,
  UNSIGNED,
  VALUE_BYTES_MAX,
} from './format.js';
import { Reader } from './reader.js';
import { decodeWtf8 } from './text.js';

const KINDS_BY_TAG = new Map(TYPED_ARRAYS.map((kind) => [kind.tag, kind]));

const NO_CONTENT: FileContent = {
  offset: 0,
  readChunk: () =>
    Promise.reject(new GossipStoreError('FileUnavailable', 'the file belongs to no store; store it under a key')),
};

export class Decoder {
  readonly #reader = new Reader();
  #depth = 0;
  #source: FileSource | undefined;
  /** The files of an encoding that this page has made, and how many of them were taken. */
  #attached: readonly StoredFile[] | undefined;
  #fileCount = 0;

  decode(bytes: Uint8Array, source: FileSource | undefined): unknown {
    this.#source = source;
    this.#attached = attachedTo(bytes);
    this.#fileCount = 0;
    this.#reader.open(bytes);
    this.#depth = 0;
    try {
      if (bytes.length > VALUE_BYTES_MAX) throw this.#reader.corrupt('too long');
      if (bytes[0] === UNDEFINED) throw this.#reader.corrupt('no value');
      const value = this.#value();
      if (this.#reader.offset !== bytes.length) throw this.#reader.corrupt('trailing bytes');
      return value;
    } finally {
      this.#reader.close();
      this.#source = undefined;
      this.#attached = undefined;
    }
  }

  #value(): unknown {
    const first = this.#reader.byte();
    if (first < 24) return first;
    switch (first >> 5) {
      case UNSIGNED:
        return this.#reader.argument(first);
      case NEGATIVE: {
        const value = -1 - this.#reader.argument(first);
        if (!Number.isSafeInteger(value)) throw this.#reader.corrupt('an integer beyond 2^53');
        return value;
      }
      case BYTES:
        return this.#reader.copy(this.#reader.argument(first)).buffer;
      case TEXT:
        return this.#reader.text(this.#reader.argument(first));
      case ARRAY:
        return this.#array(this.#reader.argument(first));
      case MAP:
        return this.#object(this.#reader.argument(first));
      case TAG:
        return this.#tagged(this.#reader.argument(first));
      default:
        return this.#simple(first);
    }
  }

  #simple(first: number): unknown {
    switch (first) {
      case FALSE:
        return false;
      case TRUE:
        return true;
      case NULL:
        return null;
      case UNDEFINED:
        return undefined;
      case FLOAT16:
        return this.#float16();
      case FLOAT32:
        return this.#float32();
      case FLOAT64:
        return this.#float64();
      default:
        throw this.#reader.corrupt('an unknown kind of value');
    }
  }

  // A float is rejected if an integer or a shorter float has the same value, because each value has
  // exactly one encoding.

  #float16(): number {
    const bits = this.#reader.uint16();
    const value = fromHalf(bits);
    const isCanonical = Number.isNaN(value) ? bits === 0x7e00 : !Number.isInteger(value) || Object.is(value, -0);
    if (!isCanonical) throw this.#reader.corrupt('a number that is not in its shortest form');
    return value;
  }

  #float32(): number {
    const value = this.#reader.float32();
    if (!Number.isFinite(value) || Number.isSafeInteger(value) || toHalf(value) !== undefined) {
      throw this.#reader.corrupt('a number that is not in its shortest form');
    }
    return value;
  }

  #float64(): number {
    const value = this.#reader.float64();
    if (Number.isNaN(value) || Number.isSafeInteger(value) || Math.fround(value) === value) {
      throw this.#reader.corrupt('a number that is not in its shortest form');
    }
    return value;
  }

  #array(count: number): unknown[] {
    this.#enter(count);
    // Filled one by one. Allocating the claimed length would let a few bytes reserve gigabytes.
    const items: unknown[] = [];
    for (let i = 0; i < count; i++) items.push(this.#value());
    this.#depth--;
    return items;
  }

  #object(count: number): Record<string, unknown> {
    this.#enter(count * 2);
    const object: Record<string, unknown> = {};
    let previousStart = 0;
    let previousEnd = 0;
    for (let i = 0; i < count; i++) {
      const start = this.#reader.offset;
      const key = this.#key();
      const end = this.#reader.offset;
      if (i > 0 && !this.#reader.isBefore(previousStart, previousEnd, start, end)) {
        throw this.#reader.corrupt('keys that are repeated or out of order');
      }
      previousStart = start;
      previousEnd = end;
      const value = this.#value();
      if (key === '__proto__') {
        // An assignment would set the object's prototype.
        Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
      } else {
        object[key] = value;
      }
    }
    // The encoder refuses it, and comparisons need to encode all that was decoded.
    if (object['~file'] === true) throw this.#reader.corrupt('a copy of a file');
    this.#depth--;
    return object;
  }

  #key(): string {
    const first = this.#reader.byte();
    if (first >> 5 === TEXT) return this.#reader.key(this.#reader.argument(first));
    if (first >> 5 === TAG && this.#reader.argument(first) === TAG_WTF8) return this.#wtf8();
    throw this.#reader.corrupt('a key that is not text');
  }

  #wtf8(): string {
    const bytes = this.#tagBytes();
    const text = decodeWtf8(bytes);
    if (text === undefined || isWellFormed(text)) throw this.#reader.corrupt('text that is not WTF-8');
    return text;
  }

  #tagged(tag: number): unknown {
    switch (tag) {
      case TAG_DATE:
        return this.#date();
      case TAG_BIGINT:
        return this.#magnitude();
      case TAG_NEGATIVE_BIGINT:
        return -1n - this.#magnitude();
      case TAG_OBJECT:
        return this.#file();
      case TAG_SET:
        return this.#set();
      case TAG_MAP:
        return this.#map();
      case TAG_WTF8:
        return this.#wtf8();
    }
    const kind = KINDS_BY_TAG.get(tag);
    if (kind === undefined) throw this.#reader.corrupt(`an unknown tag, ${tag}`);
    const bytes = this.#tagBytes();
    if (bytes.length % kind.elementBytes !== 0) throw this.#reader.corrupt(`a ${kind.name} of ${bytes.length} bytes`);
    return kind.create(bytes.buffer);
  }

  #file(): StoredFile {
    const [className, fields, name, type, lastModified, ...rest] = this.#array(this.#headOf(ARRAY));
    const isText = (text: unknown): text is string => typeof text === 'string' && text.length <= FILE_TEXT_LENGTH_MAX;
    const isFile = className === 'File' && classOf(fields) === 'ArrayBuffer' && rest.length === 0;
    const reference = new Uint8Array(isFile ? (fields as ArrayBuffer) : new ArrayBuffer(0));
    if (reference.length !== REFERENCE_BYTES || !isText(name) || !isText(type) || typeof lastModified !== 'number') {
      throw this.#reader.corrupt('an object that is no file');
    }
    const size = Number(new DataView(reference.buffer).getBigUint64(SIZE_OFFSET, true));
    if (size > FILE_BYTES_MAX) throw this.#reader.corrupt('a file that is too large');
    return (
      this.#attached?.[this.#fileCount++] ??
      new StoredFile({ name, type, size, lastModified }, this.#source?.contentOf(reference) ?? NO_CONTENT, reference)
    );
  }

  #date(): Date {
    const first = this.#reader.byte();
    // Checked before the value is read. Otherwise a chain of tags would recurse once for each byte.
    const isNumber = first >> 5 === UNSIGNED || first >> 5 === NEGATIVE || (first >= FLOAT16 && first <= FLOAT64);
    if (!isNumber) throw this.#reader.corrupt('a date that is not a number');
    this.#reader.offset--;
    const seconds = this.#value() as number;
    const date = new Date(Math.round(seconds * 1000));
    if (!Object.is(date.getTime() / 1000, seconds)) {
      throw this.#reader.corrupt('a date between two milliseconds or beyond all dates');
    }
    return date;
  }

  #magnitude(): bigint {
    const bytes = this.#tagBytes();
    if (bytes.length > BIGINT_BYTES_MAX) throw this.#reader.corrupt('a bigint that is too long');
    if (bytes.length === 0) return 0n;
    if (bytes[0] === 0) throw this.#reader.corrupt('a bigint that is not in its shortest form');
    const digits: string[] = [];
    for (const byte of bytes) digits.push(byte < 16 ? `0${byte.toString(16)}` : byte.toString(16));
    return BigInt(`0x${digits.join('')}`);
  }

  #set(): Set<unknown> {
    const count = this.#headOf(ARRAY);
    this.#enter(count);
    const set = new Set();
    for (let i = 0; i < count; i++) set.add(this.#collectionKey());
    if (set.size !== count) throw this.#reader.corrupt('a duplicate item in a Set');
    this.#depth--;
    return set;
  }

  #map(): Map<unknown, unknown> {
    const count = this.#headOf(MAP);
    this.#enter(count * 2);
    const map = new Map();
    for (let i = 0; i < count; i++) {
      const key = this.#collectionKey();
      map.set(key, this.#value());
    }
    if (map.size !== count) throw this.#reader.corrupt('a duplicate key in a Map');
    this.#depth--;
    return map;
  }

  /** Reads an item of a Set or a key of a Map. */
  #collectionKey(): unknown {
    const value = this.#value();
    if (Object.is(value, -0)) throw this.#reader.corrupt('-0 where a Set or Map holds 0');
    return value;
  }

  #tagBytes(): Uint8Array<ArrayBuffer> {
    return this.#reader.copy(this.#headOf(BYTES));
  }

  #headOf(major: number): number {
    const first = this.#reader.byte();
    if (first >> 5 !== major) throw this.#reader.corrupt('a tag on the wrong kind of value');
    return this.#reader.argument(first);
  }

  /**
   * Begins a container. Each of its items takes at least one byte, so a claimed count that is too
   * high fails here.
   */
  #enter(items: number): void {
    this.#reader.ensure(items);
    if (++this.#depth > NESTING_MAX) throw this.#reader.corrupt(`more than ${NESTING_MAX} levels`);
  }
}
