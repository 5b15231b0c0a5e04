/** Constants that the encoder and the decoder share. `codec.ts` describes the format. */

/**
 * The highest size of an encoded value. Larger data belongs in files, or in several keys that sync
 * one by one.
 */
export const VALUE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * How deep arrays, objects, Maps and Sets may be nested. Documents and syntax trees stay far below
 * this. Linked lists may not, and would overflow the call stack of some readers.
 */
export const NESTING_MAX = 128;

/** The highest size of a bigint's magnitude: 2^20 bits, the most that every browser supports. */
export const BIGINT_BYTES_MAX = 128 * 1024;

/** The highest size of a file (`FILE_BYTES_MAX` in core). */
export const FILE_BYTES_MAX = 8 * 1024 ** 3;

/**
 * The most characters of a file's name and of its type. A reference then stays below core's 2 KiB.
 */
export const FILE_TEXT_LENGTH_MAX = 300;

/**
 * Inside how many containers a file may lie. The engine finds a file only as the value of an entry,
 * so this is the depth at which it will split the encoding into entries.
 */
export const NO_FILES = -1;
export const FILE_DEPTH_OF_FIELD = 1;
export const FILE_DEPTH_OF_PROPERTY = 2;
export const FILES_ANYWHERE = Number.POSITIVE_INFINITY;

/** The major types of CBOR. */
export const UNSIGNED = 0;
export const NEGATIVE = 1;
export const BYTES = 2;
export const TEXT = 3;
export const ARRAY = 4;
export const MAP = 5;
export const TAG = 6;

/** The first bytes of items of major type 7. */
export const FALSE = 0xf4;
export const TRUE = 0xf5;
export const NULL = 0xf6;
export const UNDEFINED = 0xf7;
export const FLOAT16 = 0xf9;
export const FLOAT32 = 0xfa;
export const FLOAT64 = 0xfb;

export const TAG_DATE = 1;
export const TAG_BIGINT = 2;
export const TAG_NEGATIVE_BIGINT = 3;
/** An object of a class: an array of the name of the class and its arguments. */
export const TAG_OBJECT = 27;
export const TAG_SET = 258;
export const TAG_MAP = 259;
export const TAG_WTF8 = 273;

/** A type of typed array and its CBOR tag. `elementBytes` is the size of an element in bytes. */
export interface TypedArrayKind {
  readonly tag: number;
  readonly name: string;
  readonly elementBytes: number;
  create(buffer: ArrayBuffer): ArrayBufferView;
}

/**
 * The typed arrays, with the tags of RFC 8746. The tags stand for little-endian elements, which is
 * the byte order of every JavaScript engine that supports wasm.
 */
export const TYPED_ARRAYS: readonly TypedArrayKind[] = [
  { tag: 64, name: 'Uint8Array', elementBytes: 1, create: (buffer) => new Uint8Array(buffer) },
  { tag: 68, name: 'Uint8ClampedArray', elementBytes: 1, create: (buffer) => new Uint8ClampedArray(buffer) },
  { tag: 69, name: 'Uint16Array', elementBytes: 2, create: (buffer) => new Uint16Array(buffer) },
  { tag: 70, name: 'Uint32Array', elementBytes: 4, create: (buffer) => new Uint32Array(buffer) },
  { tag: 71, name: 'BigUint64Array', elementBytes: 8, create: (buffer) => new BigUint64Array(buffer) },
  { tag: 72, name: 'Int8Array', elementBytes: 1, create: (buffer) => new Int8Array(buffer) },
  { tag: 77, name: 'Int16Array', elementBytes: 2, create: (buffer) => new Int16Array(buffer) },
  { tag: 78, name: 'Int32Array', elementBytes: 4, create: (buffer) => new Int32Array(buffer) },
  { tag: 79, name: 'BigInt64Array', elementBytes: 8, create: (buffer) => new BigInt64Array(buffer) },
  { tag: 85, name: 'Float32Array', elementBytes: 4, create: (buffer) => new Float32Array(buffer) },
  { tag: 86, name: 'Float64Array', elementBytes: 8, create: (buffer) => new Float64Array(buffer) },
];
