/**
 * Sort keys: texts of bytes that sort in the order of queries. They are those of the engine's
 * queries (`core/src/rows/queries/sort_key.rs`, and PROTOCOL.md), so a tab can place a changed row
 * without asking the engine.
 *
 * Each character of a key stands for one byte. The first gives the type of the value, and so orders
 * values of different types. No key is a prefix of another, so keys can be concatenated. The
 * *position* of a row is the key of each sorted column, followed by the row's id.
 */
import { classOf } from '../basics/built-in.js';
import { FILES_ANYWHERE } from '../data/codec/format.js';
import { toBytes } from '../data/codec/payload.js';
import { encodeWtf8, PRINTABLE_ASCII } from '../data/codec/text.js';

/** How many bytes of a value count for its order. */
export const SIGNIFICANT_BYTES_MAX = 1024;

const NULL = '\x01';
const FALSE = '\x02';
const TRUE = '\x03';
const NUMBER = '\x04';
const NEGATIVE_BIGINT = '\x05';
const BIGINT = '\x06';
const DATE = '\x07';
export const TEXT = '\x08';
const OTHER = '\x09';

/** Sorts after every position. */
export const END = '\xff';

/** The sort keys of each type that has an order. NaN and invalid dates are in no range. */
const TYPE_RANGES = [
  [FALSE, NUMBER],
  [NUMBER, NUMBER + END.repeat(8)],
  [NEGATIVE_BIGINT, DATE],
  [DATE, DATE + END.repeat(8)],
  [TEXT, OTHER],
] as const;

const float = new DataView(new ArrayBuffer(8));
const floatBytes = new Uint8Array(float.buffer);

/** Returns the sort key of a storable value. `undefined` is a missing one. */
export function sortKey(value: unknown): string {
  if (value === undefined || value === null) return NULL;
  switch (typeof value) {
    case 'boolean':
      return value ? TRUE : FALSE;
    case 'number':
      return NUMBER + numberKey(value);
    case 'bigint':
      // As in CBOR, a negative number n is stored as -1 - n. Its bytes are inverted, because a
      // greater magnitude must sort first.
      return value < 0n ? NEGATIVE_BIGINT + bigintKey(-1n - value, 0xff) : BIGINT + bigintKey(value, 0);
    case 'string': {
      const isPlain = value.length <= SIGNIFICANT_BYTES_MAX && PRINTABLE_ASCII.test(value);
      // Plain text needs no encoding and no escapes. Other text is shortened first, to save time.
      // Two extra code units stay: that may split a surrogate pair and so change the last bytes,
      // and `escaped` must still see that the text is too long.
      return isPlain ? `${TEXT}${value}\0` : TEXT + escaped(encodeWtf8(value.slice(0, SIGNIFICANT_BYTES_MAX + 2)));
    }
    default:
      return classOf(value) === 'Date'
        ? DATE + numberKey((value as Date).getTime() / 1000)
        : OTHER + escaped(toBytes(value, FILES_ANYWHERE));
  }
}

/** Returns the range of all values that can be compared with the value of a sort key. */
export function rangeOfType(key: string): readonly [from: string, until: string] | undefined {
  return TYPE_RANGES.find(([from, until]) => from <= key && key < until);
}

/** Returns the sort key of a descending column. */
export function inverted(key: string): string {
  return key.replace(/./gs, (byte) => String.fromCharCode(byte.charCodeAt(0) ^ 0xff));
}

/** Compares two sort keys or positions. */
export function compareBytes(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/**
 * Returns 8 bytes that sort like the number. The bytes of a big-endian float sort by magnitude. So
 * a negative number has all bits inverted, which reverses its order. Any other number has its sign
 * bit set, which puts it after the negative ones. -0 equals 0, and NaN comes last.
 */
function numberKey(number: number): string {
  float.setFloat64(0, number);
  if (Number.isNaN(number)) floatBytes.fill(0xff);
  else if (number < 0) for (const [i, byte] of floatBytes.entries()) floatBytes[i] = ~byte;
  else float.setUint8(0, float.getUint8(0) | 0x80);
  return String.fromCharCode(...floatBytes);
}

/**
 * Returns the length of the magnitude in 4 bytes, and then its big-endian bytes. The length comes
 * first, so that a longer number sorts later. `mask` inverts both for a negative number.
 */
function bigintKey(magnitude: bigint, mask: number): string {
  const hex = magnitude === 0n ? '' : magnitude.toString(16);
  const length = Math.ceil(hex.length / 2);
  const digits =
    length.toString(16).padStart(8, '0') + hex.padStart(2 * length, '0').slice(0, 2 * SIGNIFICANT_BYTES_MAX);
  return digits.replace(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16) ^ mask));
}

/**
 * Returns the bytes with a terminating 0, so that a value sorts before its extensions. No other 0
 * may occur, so the byte 0 is escaped as (1, 1), and the byte 1 as (1, 2). That keeps their order.
 */
function escaped(bytes: Uint8Array): string {
  const significant = [...bytes.subarray(0, SIGNIFICANT_BYTES_MAX)];
  // A truncated value gets one more byte. It then sorts after a value that has exactly these bytes.
  if (bytes.length > SIGNIFICANT_BYTES_MAX) significant.push(0);
  return String.fromCharCode(...significant.flatMap((byte) => (byte <= 1 ? [1, byte + 1] : byte)), 0);
}
