/**
 * Recognises built-in objects by their class name. `instanceof` compares with the classes of this
 * page only, so it fails for a `Date` or `File` from another frame, a popup or a test environment.
 */

const tagOf = Object.prototype.toString;

/**
 * Returns the name of an object's built-in class, such as `Date` or `Blob`. An object can fake the
 * name through `Symbol.toStringTag`, so check the members that you use, too.
 */
export function classOf(value: unknown): string {
  return tagOf.call(value).slice('[object '.length, -1);
}

/**
 * Returns the bytes of a typed array, `DataView` or `ArrayBuffer`, without copying them, or
 * `undefined` for anything else. The result belongs to this page's own `Uint8Array` class, the only
 * one that the engine accepts.
 */
export function bytesOf(value: unknown): Uint8Array | undefined {
  const isBuffer = classOf(value) === 'ArrayBuffer';
  if (!isBuffer && !ArrayBuffer.isView(value)) return undefined;
  const { byteLength, byteOffset = 0, buffer = value } = value as Partial<ArrayBufferView>;
  // A buffer that was transferred away has length 0, and creating a view on it would throw.
  return byteLength ? new Uint8Array(buffer as ArrayBuffer, byteOffset, byteLength) : new Uint8Array();
}

/**
 * `Symbol.asyncDispose` is missing in older browsers. `await using` needs a polyfill there, which
 * can define the same symbol.
 */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose');

/**
 * Returns whether a value is an object literal or equivalent, possibly from another frame or
 * context.
 */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype as object, 'isPrototypeOf');
}

const LONE_SURROGATE = /\p{Surrogate}/u;

/** Returns whether UTF-8 can represent the string. */
export function isWellFormed(text: string): boolean {
  // The native method, available since 2023, is several times faster.
  const native = (text as { isWellFormed?: () => boolean }).isWellFormed;
  return native === undefined ? !LONE_SURROGATE.test(text) : native.call(text);
}
