/**
 * The default size of a value in a cache: its payload, by rules that are the same in every
 * JavaScript engine. In bytes:
 *
 * * `null`, `undefined`: 0
 * * boolean: 4
 * * number, `Date`: 8
 * * bigint: 8 for each 64 bits, rounded up
 * * string: 2 for each UTF-16 unit
 * * array, plain object, class instance: the UTF-8 bytes of its JSON text
 * * `Map`, `Set`: as an array of its entries or items
 * * typed array, `ArrayBuffer`, `Blob`, image, audio: its bytes; for a view, the part that it shows
 * * `Error`: as an object with its message, stack and cause
 * * function, symbol, DOM node: 100
 *
 * Within an object, values that JSON cannot represent count by the same rules: `{ photo: blob }`
 * includes the photo. A cycle counts once. An object that throws when it is read counts 1,024.
 */

import { classOf } from '../built-in.js';
import { errorContent, isNode, isPlain, nativeBytes } from './native-size.js';

const UTF16_UNIT = 2;
const NUMBER = 8;
const BOOLEAN = 4;
const BIGINT_WORD = 8;
/** The size of values that cannot be inspected. */
const OPAQUE = 100;
const UNREADABLE = 1024;
/** The length of `null` in JSON, which also replaces array elements that JSON cannot represent. */
const JSON_NULL = 4;
const BRACKETS = 2;
const QUOTES = 2;
/** `\u001f` takes five bytes more than the one unit that it stands for. */
const ESCAPED = 5;

/**
 * Longer strings are first searched for characters that take more than one byte in JSON or UTF-8.
 * Most have none, and the search is twice as fast as counting.
 */
const SHORT_TEXT_UNITS = 16;
const ESCAPED_OR_NON_ASCII = /[^ !#-[\]-~]/;

const hasOwn = Object.prototype.hasOwnProperty;

/**
 * Returns the payload size of `value` in bytes. Stops counting beyond `limit`: the result is then
 * higher than `limit`, but lower than the real size. Never throws.
 */
export function payloadSize(value: unknown, limit = Number.MAX_SAFE_INTEGER): number {
  switch (typeof value) {
    case 'string':
      return UTF16_UNIT * value.length;
    case 'number':
      return NUMBER;
    case 'boolean':
      return BOOLEAN;
    case 'bigint':
      return bigintSize(value);
    case 'undefined':
      return 0;
    case 'object':
      return value === null ? 0 : objectSize(value, Math.min(limit, Number.MAX_SAFE_INTEGER));
    default:
      return OPAQUE;
  }
}

function bigintSize(value: bigint): number {
  // Hexadecimal, because engines convert to it in linear time.
  const digits = (value < 0n ? -value : value).toString(16).length;
  return BIGINT_WORD * Math.ceil(digits / 16);
}

function objectSize(value: object, limit: number): number {
  try {
    const nested: object[] = [];
    if (isPlain(value) && typeof value.toJSON !== 'function') {
      const bytes = propertiesSize(value, nested);
      return nested.length === 0 ? bytes : new PayloadWalker(limit).measure(value, bytes, nested);
    }
    if (classOf(value) === 'Date') return NUMBER;
    const bytes = instanceSize(value, nested) ?? 0;
    return nested.length === 0 ? bytes : new PayloadWalker(limit).measure(nested, bytes, nested);
  } catch {
    return UNREADABLE;
  }
}

/**
 * Adds up nested objects with its own stack instead of recursion, because values may be nested
 * deeper than the call stack allows.
 */
class PayloadWalker {
  #bytes = 0;
  readonly #limit: number;
  /**
   * The size of each object, because JSON repeats an object wherever it is referenced. 0 until it
   * is measured, so that cycles end.
   */
  readonly #sizes = new Map<object, number>();
  /** The objects that are being measured, from the outermost. */
  readonly #stack: { value: object; before: number; nested: object[] }[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * Returns the size of `value`: its own `bytes`, which are already counted, and the sizes of the
   * `nested` objects.
   */
  measure(value: object, bytes: number, nested: object[]): number {
    this.#enter(value, bytes, nested);
    for (let top = this.#stack.at(-1); top !== undefined && this.#bytes <= this.#limit; top = this.#stack.at(-1)) {
      const next = top.nested.pop();
      if (next === undefined) {
        this.#sizes.set(top.value, this.#bytes - top.before);
        this.#stack.pop();
      } else {
        const cached = this.#sizes.get(next);
        if (cached === undefined) this.#count(next);
        else this.#bytes += cached;
      }
    }
    return Math.min(this.#bytes, Number.MAX_SAFE_INTEGER);
  }

  #count(value: object): void {
    const nested: object[] = [];
    const content = contentOf(value);
    if (!Array.isArray(content)) this.#enter(value, propertiesSize(content, nested), nested);
    // An array may consist of a billion holes. If its length alone exceeds the limit, the items are
    // not visited.
    else if (content.length > this.#limit) this.#bytes += content.length;
    else this.#enter(value, itemsSize(content, nested), nested);
  }

  #enter(value: object, bytes: number, nested: object[]): void {
    this.#sizes.set(value, 0);
    this.#stack.push({ value, before: this.#bytes, nested });
    this.#bytes += bytes;
  }
}

/** Returns an array or object with the content of a value that JSON would write as `{}`. */
function contentOf(value: object): object {
  if (isPlain(value) || Array.isArray(value)) return value;
  const kind = classOf(value);
  if (kind === 'Map' || kind === 'Set') return [...(value as Iterable<unknown>)];
  return kind === 'Error' ? { ...value, ...errorContent(value as Error) } : value;
}

/**
 * Returns the size of an array's JSON text without the objects in it, which are added to `nested`.
 */
function itemsSize(items: readonly unknown[], nested: object[]): number {
  let bytes = BRACKETS + Math.max(0, items.length - 1);
  for (let i = 0; i < items.length; i++) bytes += partSize(items[i], nested) ?? JSON_NULL;
  return bytes;
}

/**
 * Returns the size of an object's JSON text without the objects in it, which are added to `nested`.
 */
function propertiesSize(value: object, nested: object[]): number {
  let bytes = BRACKETS;
  // Twice as fast as `Object.keys` or `Object.hasOwn`: engines optimise this form for objects of a
  // known shape.
  for (const name in value) {
    if (!hasOwn.call(value, name)) continue;
    const size = partSize((value as Record<string, unknown>)[name], nested);
    // A colon and a comma. The last property has no comma.
    if (size !== undefined) bytes += textSize(name) + 2 + size;
  }
  return bytes === BRACKETS ? bytes : bytes - 1;
}

/**
 * Returns the size that a part adds to its object or array: 0 if it was added to `nested`, and
 * `undefined` if JSON leaves it out.
 */
function partSize(value: unknown, nested: object[]): number | undefined {
  switch (typeof value) {
    case 'string':
      return textSize(value);
    case 'number':
      return numberSize(value);
    case 'boolean':
      return value ? 4 : 5;
    case 'bigint':
      return bigintSize(value);
    case 'object':
      if (value === null) return JSON_NULL;
      if (!Array.isArray(value) && (!isPlain(value) || typeof value.toJSON === 'function')) {
        return instanceSize(value, nested);
      }
      nested.push(value);
      return 0;
    default:
      return undefined;
  }
}

/** As `partSize`, for an object that may have its own JSON form. */
function instanceSize(value: object, nested: object[]): number | undefined {
  const native = nativeBytes(value);
  if (native !== undefined) return native;
  if (isNode(value)) return OPAQUE;
  const { toJSON } = value as { toJSON?: unknown };
  const json: unknown = typeof toJSON === 'function' ? toJSON.call(value, '') : unboxed(value);
  if (typeof json !== 'object' || json === null) return partSize(json, nested);
  nested.push(json);
  return 0;
}

/**
 * Returns the primitive in a `new String('…')` or similar object, which JSON writes in its place.
 */
function unboxed(value: object): unknown {
  return /^(String|Number|Boolean|BigInt)$/.test(classOf(value)) ? value.valueOf() : value;
}

/** Returns the size of a string in JSON: UTF-8 in quotes, with escapes. */
function textSize(text: string): number {
  const units = text.length;
  let bytes = units + QUOTES;
  if (units > SHORT_TEXT_UNITS && !ESCAPED_OR_NON_ASCII.test(text)) return bytes;
  for (let i = 0; i < units; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) {
      if (unit < 0x20) bytes += isShortEscape(unit) ? 1 : ESCAPED;
      else if (unit === 0x22 || unit === 0x5c) bytes += 1;
    } else if (unit < 0x800) {
      bytes += 1;
    } else if ((unit & 0xf800) !== 0xd800) {
      bytes += 2;
    } else if (unit < 0xdc00 && (text.charCodeAt(i + 1) & 0xfc00) === 0xdc00) {
      // A surrogate pair: two units, four bytes.
      bytes += 2;
      i++;
    } else {
      bytes += ESCAPED;
    }
  }
  return bytes;
}

/**
 * Returns whether JSON escapes a control character as a backslash and a letter: backspace, tab,
 * line feed, form feed and carriage return.
 */
function isShortEscape(unit: number): boolean {
  return unit >= 8 && unit <= 13 && unit !== 11;
}

function numberSize(value: number): number {
  if (!Number.isFinite(value)) return JSON_NULL;
  if ((value | 0) !== value || value < 0) return String(value).length;
  let digits = 1;
  for (let next = 10; next <= value; next *= 10) digits++;
  return digits;
}
