/**
 * Sort keys: texts of bytes that sort in the order of queries. They are those of the engine's
 * indexes (`core/src/rows/sort_key.rs`, and "Queries" in PROTOCOL.md), so a tab can place a changed
 * row without asking the engine.
 */
import { classOf } from '../built-in.js';
import { FILES_ANYWHERE } from '../codec/format.js';
import { toBytes } from '../codec/payload.js';
import { encodeWtf8, PRINTABLE_ASCII } from '../codec/text.js';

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
      return value < 0n ? NEGATIVE_BIGINT + bigintKey(-1n - value, 0xff) : BIGINT + bigintKey(value, 0);
    case 'string': {
      const isPlain = value.length <= SIGNIFICANT_BYTES_MAX && PRINTABLE_ASCII.test(value);
      // One more, in case the cut splits a surrogate pair, and to tell that there is more.
      return isPlain ? `${TEXT}${value}\0` : TEXT + escaped(encodeWtf8(value.slice(0, SIGNIFICANT_BYTES_MAX + 2)));
    }
    default:
      return classOf(value) === 'Date'
        ? DATE + numberKey((value as Date).getTime() / 1000)
        : OTHER + escaped(toBytes(value, FILES_ANYWHERE));
  }
}

/** Returns the sort key of a descending column. */
export function inverted(key: string): string {
  return key.replace(/./gs, (byte) => String.fromCharCode(byte.charCodeAt(0) ^ 0xff));
}

/** Compares two sort keys or positions. */
export function compareBytes(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** -0 equals 0, and NaN comes last. */
function numberKey(number: number): string {
  float.setFloat64(0, number);
  if (Number.isNaN(number)) floatBytes.fill(0xff);
  else if (number < 0) for (const [i, byte] of floatBytes.entries()) floatBytes[i] = ~byte;
  else float.setUint8(0, float.getUint8(0) | 0x80);
  return String.fromCharCode(...floatBytes);
}

/** Returns length and digits. `mask` inverts both for a negative number. */
function bigintKey(magnitude: bigint, mask: number): string {
  const hex = magnitude === 0n ? '' : magnitude.toString(16);
  const length = Math.ceil(hex.length / 2);
  const digits =
    length.toString(16).padStart(8, '0') + hex.padStart(2 * length, '0').slice(0, 2 * SIGNIFICANT_BYTES_MAX);
  return digits.replace(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16) ^ mask));
}

/** Returns bytes that end with 0. The bytes 0 and 1 become 1, 1 and 1, 2. */
function escaped(bytes: Uint8Array): string {
  const significant = [...bytes.subarray(0, SIGNIFICANT_BYTES_MAX)];
  // A value that is truncated gets another byte, so that it does not equal its beginning.
  if (bytes.length > SIGNIFICANT_BYTES_MAX) significant.push(0);
  return String.fromCharCode(...significant.flatMap((byte) => (byte <= 1 ? [1, byte + 1] : byte)), 0);
}
