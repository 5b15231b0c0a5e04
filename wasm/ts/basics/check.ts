/**
 * Checks the arguments of public calls: their types, the names of options, and strings that cannot
 * be stored.
 */

import type { Limits } from '../gossipstore.js';
import { bytesOf, classOf, isPlainObject, isWellFormed } from './built-in.js';
import { GossipStoreError } from './errors.js';

const encoder = new TextEncoder();

/** Returns the key if it can be stored; otherwise throws the matching error. */
export function checkKey(key: unknown, limits: Limits): string {
  if (typeof key !== 'string') {
    throw new GossipStoreError('InvalidKey', `the key is of type ${typeof key}; keys are strings`);
  }
  if (key === '') throw new GossipStoreError('InvalidKey', 'the key is empty; use a non-empty string');
  if (key.charCodeAt(0) === 0) {
    throw new GossipStoreError('InvalidKey', 'keys that begin with U+0000 hold rows; use another first character');
  }
  if (!isWellFormed(key)) {
    const remedy = 'use whole characters, or encode binary keys as hexadecimal';
    throw new GossipStoreError('InvalidKey', `the key holds half of a surrogate pair; ${remedy}`);
  }
  // One UTF-16 code unit is at most three bytes of UTF-8, so a short key need not be encoded.
  if (key.length * 3 > limits.keyBytes) {
    const bytes = encoder.encode(key).length;
    if (bytes > limits.keyBytes) {
      const message = `the key has ${bytes} bytes of UTF-8; at most ${limits.keyBytes} are allowed`;
      throw new GossipStoreError('InvalidKey', message);
    }
  }
  return key;
}

/**
 * Returns the options of `method`. Throws if they are not an object or have an unknown
 * property.
 */
export function checkOptions<T extends object>(
  method: string,
  options: T | undefined,
  allowed: readonly (keyof T & string)[],
): T {
  if (options === undefined) return {} as T;
  if (typeof options !== 'object' || options === null) {
    throw invalidOptions(
      method,
      `the options are of type ${options === null ? 'null' : typeof options}; pass an object`,
    );
  }
  for (const name of Object.keys(options)) {
    if (!(allowed as readonly string[]).includes(name)) {
      throw invalidOptions(method, `there is no option \`${name}\`; the options are ${allowed.join(', ')}`);
    }
  }
  return options;
}

/** Returns an optional string. */
export function checkText(method: string, name: string, value: unknown): string | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== 'string') throw invalidOptions(method, `\`${name}\` is of type ${typeof value}; pass a string`);
  if (!isWellFormed(value))
    throw invalidOptions(method, `\`${name}\` holds half of a surrogate pair; pass whole characters`);
  return value;
}

/** Returns an optional boolean, `false` by default. */
export function checkFlag(method: string, name: string, value: unknown): boolean {
  if (value === undefined || typeof value === 'boolean') return value ?? false;
  throw invalidOptions(method, `\`${name}\` is ${typeName(value)}; pass true or false`);
}

/** Returns an optional limit, infinite by default. */
export function checkLimit(method: string, limit: number = Number.POSITIVE_INFINITY): number {
  if (limit === Number.POSITIVE_INFINITY || (Number.isInteger(limit) && limit >= 0)) return limit;
  throw invalidOptions(method, '`limit` must be a whole number, 0 or more');
}

/** Returns the own properties of an object literal or its equivalent. */
export function checkObject(method: string, name: string, value: unknown): [name: string, value: unknown][] {
  if (isPlainObject(value)) return Object.entries(value);
  throw invalidOptions(method, `\`${name}\` is ${typeName(value)}; pass a plain object`);
}

/** Returns an optional abort signal. */
export function checkSignal(method: string, signal: unknown): AbortSignal | undefined {
  if (signal === undefined) return undefined;
  if (classOf(signal) !== 'AbortSignal') throw invalidOptions(method, '`signal` is not an AbortSignal');
  return signal as AbortSignal;
}

/** Checks a required function. */
export function checkFunction(method: string, name: string, value: unknown): void {
  if (typeof value === 'function') return;
  throw invalidOptions(method, `\`${name}\` is ${typeName(value)}; pass a function`);
}

/**
 * Returns an iterable of `items`. Rejects strings, although they are iterable: each character would
 * become a key.
 */
export function checkIterable<T>(method: string, items: string, value: Iterable<T>): Iterable<T> {
  const iterator = typeof value === 'object' && value !== null && value[Symbol.iterator];
  if (typeof iterator === 'function') return value;
  throw invalidOptions(method, `expected ${items}, in an array or another iterable, not ${typeName(value)}`);
}

/** Checks one entry of a list of entries. */
export function checkEntry<V>(
  method: string,
  entry: readonly [key: string, value: V],
  index: number,
): readonly [string, V] {
  if (Array.isArray(entry) && entry.length === 2) return entry;
  throw invalidOptions(method, `entry ${index} is ${typeName(entry)}; each must be an array of a key and a value`);
}

/** Returns an optional time to live, in whole milliseconds. */
export function checkTtl(method: string, ttl: unknown): number | undefined {
  if (ttl === undefined || ttl === Number.POSITIVE_INFINITY) return undefined;
  if (typeof ttl === 'number' && ttl > 0) return Math.min(Math.ceil(ttl), Number.MAX_SAFE_INTEGER);
  throw invalidOptions(method, '`ttl` must be a number of milliseconds above 0, or `Infinity`');
}

/** Returns a backup as a `Blob`. */
export function checkFile(method: string, file: Blob | ArrayBuffer | Uint8Array): Blob {
  if (['Blob', 'File'].includes(classOf(file))) return file as Blob;
  const bytes = bytesOf(file);
  if (bytes) return new Blob([bytes as Uint8Array<ArrayBuffer>]);
  throw invalidOptions(method, `the file is ${typeName(file)}; pass a Blob, as from an input element, or its bytes`);
}

function typeName(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (Array.isArray(value)) return `an array of ${value.length}`;
  return typeof value === 'object' ? `an object of the class ${value.constructor?.name}` : `of type ${typeof value}`;
}

/** Makes the `InvalidOptions` error of `method`. */
export function invalidOptions(method: string, problem: string, options?: ErrorOptions): GossipStoreError {
  return new GossipStoreError('InvalidOptions', `${method}: ${problem}`, options);
}
