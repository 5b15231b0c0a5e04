/**
 * Estimates the memory that a value takes.
 *
 * JavaScript engines do not report this, so it is computed by fixed rules that are the same
 * everywhere, without Node's `process` or `Buffer` and without heap statistics. The rules
 * overestimate: a cache that holds somewhat less than it could is better than a tab that the
 * browser kills. In bytes:
 *
 * * number, boolean, `null`, `undefined`, symbol: 8
 * * string: 16, and 2 for each UTF-16 unit (engines use 1 for Latin text)
 * * bigint: 16, and 1 for each 8 bits
 * * array: 16, and 8 for each element, and the referenced values
 * * `Map`, `Set`: 32, and 32 or 24 for each entry, and the referenced keys and values
 * * `ArrayBuffer`: 64, and its bytes
 * * typed array, `DataView`: 64, and its whole buffer, because even a small view keeps that in
 *   memory
 * * `Blob`, `File`, image, canvas, audio: 64, and its bytes: 4 for each pixel, or 4 for each sample
 *   and channel
 * * `Date`: 32
 * * function, DOM node: 64
 * * any other object: 16, and for each own enumerable property 8, 2 for each unit of its name, and
 *   the referenced value
 * * `Error`: the same, including its message, stack and cause
 *
 * An object that is referenced several times within one value counts once, so cycles end. Getters
 * are called, as `JSON.stringify` does. If one throws, the rest of its object is left out.
 */

import { classOf } from '../built-in.js';
import { errorContent, isNode, isPlain, nativeBytes } from './native-size.js';

const WORD = 8;
const STRING_HEADER = 16;
const UTF16_UNIT = 2;
const BIGINT_HEADER = 16;
const OBJECT_HEADER = 16;
const COLLECTION_HEADER = 32;
const MAP_ENTRY = 32;
const SET_ENTRY = 24;
const BUFFER_HEADER = 64;
const DATE = 32;
const FUNCTION = 64;

/**
 * Estimates the memory that a value takes, in bytes, for use as `sizeCalculator`. Private data of
 * objects is not accessible: closures, `#fields`, bodies of responses, streams, promises and weak
 * collections count as empty. Keys do not count, and neither do the roughly 64 bytes that the cache
 * needs for each entry.
 */
export function heapSize(value: unknown): number {
  if (typeof value !== 'object' || value === null) return primitiveSize(value);
  const walker = new HeapWalker();
  walker.visit(value);
  return walker.measure();
}

/** Returns the size of a primitive in addition to the 8 bytes of the reference to it. */
function referencedSize(value: unknown): number {
  return typeof value === 'string' || typeof value === 'bigint' || typeof value === 'function'
    ? primitiveSize(value)
    : 0;
}

function primitiveSize(value: unknown): number {
  switch (typeof value) {
    case 'string':
      return STRING_HEADER + UTF16_UNIT * value.length;
    case 'bigint':
      return BIGINT_HEADER + bigintSize(value);
    case 'function':
      return FUNCTION;
    default:
      return WORD;
  }
}

function bigintSize(value: bigint): number {
  // Hexadecimal, because engines convert to it in linear time.
  const digits = (value < 0n ? -value : value).toString(16).length;
  return (digits + 1) >> 1;
}

/**
 * Traverses a value with its own stack instead of recursion, because values may be nested deeper
 * than the call stack allows.
 */
class HeapWalker {
  #bytes = 0;
  readonly #pending: object[] = [];
  readonly #seen = new Set<object>();

  /**
   * Returns the size of everything that was passed to `visit`, and everything that it references.
   */
  measure(): number {
    for (let next = this.#pending.pop(); next !== undefined; next = this.#pending.pop()) {
      try {
        this.#count(next);
      } catch {
        // A getter that throws, or a proxy. The part that was counted before stays counted.
      }
    }
    return this.#bytes;
  }

  /** Counts a referenced value. The reference itself was counted with the object that holds it. */
  visit(value: unknown): void {
    if (typeof value !== 'object' || value === null) this.#bytes += referencedSize(value);
    else if (this.#markSeen(value)) this.#pending.push(value);
  }

  #markSeen(value: object): boolean {
    if (this.#seen.has(value)) return false;
    this.#seen.add(value);
    return true;
  }

  #count(value: object): void {
    if (isPlain(value)) this.#countProperties(value);
    else if (Array.isArray(value)) this.#countItems(value);
    else if (ArrayBuffer.isView(value)) this.#countView(value);
    else this.#countInstance(value);
  }

  #countItems(items: readonly unknown[]): void {
    this.#bytes += OBJECT_HEADER + WORD * items.length;
    for (let i = 0; i < items.length; i++) this.visit(items[i]);
  }

  #countProperties(value: object): void {
    this.#bytes += OBJECT_HEADER;
    for (const name of Object.keys(value)) {
      this.#bytes += WORD + UTF16_UNIT * name.length;
      this.visit((value as Record<string, unknown>)[name]);
    }
  }

  #countView({ buffer }: ArrayBufferView): void {
    this.#bytes += BUFFER_HEADER;
    if (this.#markSeen(buffer)) this.#bytes += buffer.byteLength;
  }

  #countInstance(value: object): void {
    const native = nativeBytes(value);
    if (native !== undefined) {
      this.#bytes += BUFFER_HEADER + native;
      return;
    }
    switch (classOf(value)) {
      case 'Map':
        this.#bytes += COLLECTION_HEADER;
        for (const [key, item] of value as Map<unknown, unknown>) {
          this.#bytes += MAP_ENTRY;
          this.visit(key);
          this.visit(item);
        }
        break;
      case 'Set':
        this.#bytes += COLLECTION_HEADER;
        for (const item of value as Set<unknown>) {
          this.#bytes += SET_ENTRY;
          this.visit(item);
        }
        break;
      case 'Date':
        this.#bytes += DATE;
        break;
      case 'Error':
        for (const part of Object.values(errorContent(value as Error))) this.visit(part);
        this.#countProperties(value);
        break;
      default:
        if (isNode(value)) this.#bytes += BUFFER_HEADER;
        else this.#countProperties(value);
    }
  }
}
