/** Sorts an object's keys in canonical order, that of their encodings (RFC 8949, 4.2.1). */

import { isWellFormed } from '../../basics/built-in.js';
import { encodeWtf8 } from './text.js';

/**
 * Up to this number of keys, insertion sort is faster than calling `sort`. Larger objects are not
 * cached either, because few of them have the same keys.
 */
const SMALL_OBJECT_KEYS = 12;
/** The size of the cache of object shapes; a power of two. */
const SHAPE_CACHE_SIZE = 64;
/** Shapes with a longer key are not cached. That limits the cache's memory to about 50 KiB. */
const CACHED_KEY_UNITS_MAX = 32;

/**
 * Sorts keys and caches the result. The objects of a program have few shapes, each with its keys in
 * one order. So the sorted keys of recent shapes are cached, which saves a third of the time for
 * encoding a small object.
 */
export class KeyOrder {
  readonly #shapes: ({ keys: string[]; sorted: string[] } | undefined)[] = new Array(SHAPE_CACHE_SIZE).fill(undefined);

  /** Returns the object's own enumerable string keys in canonical order. */
  sortedKeys(object: object): readonly string[] {
    const keys = Object.keys(object);
    const count = keys.length;
    if (count < 2 || count > SMALL_OBJECT_KEYS) return sortKeys(keys);
    const slot = slotOf(keys);
    const shape = this.#shapes[slot];
    if (shape !== undefined && areEqual(shape.keys, keys)) return shape.sorted;
    const sorted = sortKeys(keys.slice());
    if (keys.every((key) => key.length <= CACHED_KEY_UNITS_MAX)) this.#shapes[slot] = { keys, sorted };
    return sorted;
  }
}

/** Returns the cache slot of a shape. Shapes with the same slot replace each other. */
function slotOf(keys: readonly string[]): number {
  const first = keys[0] as string;
  const last = keys[keys.length - 1] as string;
  return (keys.length * 31 + first.length * 7 + last.length * 3 + last.charCodeAt(0)) & (SHAPE_CACHE_SIZE - 1);
}

function areEqual(a: readonly string[], b: readonly string[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Sorts keys in place by their encodings. */
export function sortKeys(keys: string[]): string[] {
  for (const key of keys) if (!isAscii(key)) return sortByBytes(keys);
  if (keys.length > SMALL_OBJECT_KEYS) return keys.sort((a, b) => (isBefore(a, b) ? -1 : 1));
  for (let i = 1; i < keys.length; i++) {
    const key = keys[i] as string;
    let j = i;
    for (; j > 0 && isBefore(key, keys[j - 1] as string); j--) keys[j] = keys[j - 1] as string;
    keys[j] = key;
  }
  return keys;
}

/**
 * Compares the encodings of two ASCII keys. Their heads contain the length, so shorter keys come
 * first.
 */
function isBefore(a: string, b: string): boolean {
  return a.length !== b.length ? a.length < b.length : a < b;
}

function isAscii(key: string): boolean {
  for (let i = 0; i < key.length; i++) if (key.charCodeAt(i) >= 0x80) return false;
  return true;
}

/**
 * Sorts any keys by their encodings: text by its length in UTF-8, then by bytes. Keys that need
 * WTF-8 come last, because their tag is higher than the head of a text.
 */
function sortByBytes(keys: string[]): string[] {
  const encoded = keys.map((key) => ({ key, bytes: encodeWtf8(key), wellFormed: isWellFormed(key) }));
  encoded.sort((a, b) => {
    if (a.wellFormed !== b.wellFormed) return a.wellFormed ? -1 : 1;
    if (a.bytes.length !== b.bytes.length) return a.bytes.length - b.bytes.length;
    const mismatch = a.bytes.findIndex((byte, i) => byte !== b.bytes[i]);
    return mismatch === -1 ? 0 : (a.bytes[mismatch] as number) - (b.bytes[mismatch] as number);
  });
  return encoded.map(({ key }) => key);
}
