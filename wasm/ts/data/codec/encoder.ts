/** Encodes values. `codec.ts` describes the format. */

import { classOf, isPlainObject } from '../../basics/built-in.js';
import { GossipStoreError } from '../../basics/errors.js';
import { asFile, attach } from '../values/attachments.js';
import type { StoredFile } from '../values/stored-file.js';
import {
  ARRAY,
  BIGINT_BYTES_MAX,
  FALSE,
  FILE_BYTES_MAX,
  FILE_TEXT_LENGTH_MAX,
  FILES_ANYWHERE,
  MAP,
  NEGATIVE,
  NESTING_MAX,
  NO_FILES,
  NULL,
  TAG,
  TAG_BIGINT,
  TAG_DATE,
  TAG_MAP,
  TAG_NEGATIVE_BIGINT,
  TAG_OBJECT,
  TAG_SET,
  TRUE,
  TYPED_ARRAYS,
  UNDEFINED,
  UNSIGNED,
} from './format.js';
import { KeyOrder } from './key-order.js';
import type { ByteSink } from './packed-values.js';
import { describe, pathOf } from './path.js';
import { Writer } from './writer.js';

/**
 * A bigint with more bits is too long for {@link BIGINT_BYTES_MAX}. A shift by this number detects
 * that without converting the bigint.
 */
const BIGINT_BITS_MAX = BigInt(BIGINT_BYTES_MAX * 8);

const KINDS_BY_NAME = new Map(TYPED_ARRAYS.map((kind) => [kind.name, kind]));

// An object can fake its class name. These methods throw unless the object really is of the class,
// even if it is from another frame.
const timeOf = Date.prototype.getTime;
const byteLengthOf = getterOf(ArrayBuffer.prototype, 'byteLength') as (this: unknown) => number;
const typedArrayName = getterOf(Object.getPrototypeOf(Uint8Array.prototype), Symbol.toStringTag);

export class Encoder {
  readonly #writer = new Writer();
  readonly #keyOrder = new KeyOrder();
  /** The containers that are being encoded, from the outermost. */
  readonly #containers: object[] = [];
  /** For each container, the key or index that is being encoded; see {@link pathOf}. */
  readonly #steps: (string | number)[] = [];
  #fileDepth = NO_FILES;
  /** The files of the value, in the order of their references. */
  #files: StoredFile[] | undefined;

  /** Returns the encoding of a value, in a new array. */
  encode(value: unknown, fileDepth: number): Uint8Array {
    this.#fileDepth = fileDepth;
    return this.#encode(value, () => attach(this.#writer.copy(), this.#files));
  }

  /** Appends the encoding of a value to a sink. */
  encodeTo(value: unknown, sink: ByteSink): void {
    this.#encode(value, () => this.#writer.copyTo(sink));
  }

  #encode<T>(value: unknown, take: () => T): T {
    try {
      if (value === undefined) {
        throw this.#error('is undefined, which stands for a missing key', 'store null, or delete the key');
      }
      this.#value(value);
      this.#writer.checkSize(0);
      return take();
    } catch (error) {
      const thrown =
        error instanceof GossipStoreError
          ? error
          : this.#error('threw an error when it was read', 'see the cause, and store a plain copy', error);
      this.#containers.length = 0;
      throw thrown;
    } finally {
      this.#writer.clear();
      this.#fileDepth = NO_FILES;
      this.#files = undefined;
    }
  }

  #value(value: unknown): void {
    switch (typeof value) {
      case 'string':
        this.#writer.text(value);
        break;
      case 'number':
        this.#number(value);
        break;
      case 'boolean':
        this.#writer.byte(value ? TRUE : FALSE);
        break;
      case 'undefined':
        this.#writer.byte(UNDEFINED);
        break;
      case 'bigint':
        this.#bigint(value);
        break;
      case 'object':
        if (value === null) this.#writer.byte(NULL);
        else this.#object(value);
        break;
      default:
        throw this.#unsupportedTypeError(value);
    }
  }

  #object(value: object): void {
    if (Array.isArray(value)) this.#array(value);
    else if (isPlainObject(value)) this.#plainObject(value);
    else if (ArrayBuffer.isView(value)) this.#typedArray(value);
    else if (!this.#builtIn(value)) this.#file(value);
  }

  #file(value: object): void {
    const file = asFile(value);
    if (!file) throw this.#unsupportedTypeError(value);
    const isEntry = this.#containers.length <= this.#fileDepth && this.#containers.every(isPlainObject);
    if (!isEntry && this.#fileDepth !== FILES_ANYWHERE) {
      const remedy = 'give it a key or a field of its own, or pass `assign({ … })` to `update` or `upsert`';
      throw this.#error('is a file, which cannot be stored here', remedy);
    }
    if (file.size > FILE_BYTES_MAX) throw new GossipStoreError('TooLarge', 'a file may have up to 8 GiB; split it');
    if (Math.max(file.name.length, file.type.length) > FILE_TEXT_LENGTH_MAX) {
      throw this.#error(`is a file whose name or type has more than ${FILE_TEXT_LENGTH_MAX} characters`, 'shorten it');
    }
    this.#writer.head(TAG, TAG_OBJECT);
    this.#writer.head(ARRAY, 5);
    this.#writer.text('File');
    this.#writer.bytes(file.reference);
    this.#writer.text(file.name);
    this.#writer.text(file.type);
    this.#number(file.lastModified);
    this.#files ??= [];
    this.#files.push(file);
  }

  /** Encodes a Date, Map, Set or ArrayBuffer. Returns whether the value was one. */
  #builtIn(value: object): boolean {
    switch (classOf(value)) {
      case 'Date': {
        const milliseconds = tryCall(timeOf, value);
        if (milliseconds === undefined) return false;
        this.#date(value as Date, milliseconds);
        return true;
      }
      case 'Map':
        if (!isCollection(value)) return false;
        this.#map(value as Map<unknown, unknown>);
        return true;
      case 'Set':
        if (!isCollection(value)) return false;
        this.#set(value as Set<unknown>);
        return true;
      case 'ArrayBuffer': {
        const length = tryCall(byteLengthOf, value);
        if (length === undefined) return false;
        this.#rawBytes(value as ArrayBuffer, 0, length);
        return true;
      }
      default:
        return false;
    }
  }

  #array(items: readonly unknown[]): void {
    const depth = this.#enter(items);
    const count = items.length;
    // Checked first: an array may consist of a billion holes, and each item takes at least one
    // byte.
    this.#writer.checkSize(count);
    this.#writer.head(ARRAY, count);
    for (let i = 0; i < count; i++) {
      this.#steps[depth] = i;
      this.#value(items[i]);
    }
    this.#leave();
  }

  #plainObject(object: Record<string, unknown>): void {
    if (object['~file'] === true)
      throw this.#error('is a copy of a stored file, without its content', 'pass the file itself, or leave it out');
    const depth = this.#enter(object);
    const keys = this.#keyOrder.sortedKeys(object);
    this.#writer.head(MAP, keys.length);
    for (const key of keys) {
      this.#steps[depth] = key;
      this.#writer.text(key);
      this.#value(object[key]);
    }
    this.#leave();
  }

  #map(map: Map<unknown, unknown>): void {
    const depth = this.#enter(map);
    const { size } = map;
    this.#writer.head(TAG, TAG_MAP);
    this.#writer.head(MAP, size);
    let step = 0;
    for (const [key, value] of map) {
      if (step === size * 2) throw this.#modifiedError();
      this.#steps[depth] = step++;
      this.#value(key);
      this.#steps[depth] = step++;
      this.#value(value);
    }
    if (step !== size * 2) throw this.#modifiedError();
    this.#leave();
  }

  #set(set: Set<unknown>): void {
    const depth = this.#enter(set);
    const { size } = set;
    this.#writer.head(TAG, TAG_SET);
    this.#writer.head(ARRAY, size);
    let step = 0;
    for (const item of set) {
      if (step === size) throw this.#modifiedError();
      this.#steps[depth] = step++;
      this.#value(item);
    }
    if (step !== size) throw this.#modifiedError();
    this.#leave();
  }

  #typedArray(array: ArrayBufferView): void {
    const kind = KINDS_BY_NAME.get(String(typedArrayName.call(array)));
    if (kind === undefined) throw this.#unsupportedTypeError(array);
    this.#writer.head(TAG, kind.tag);
    this.#rawBytes(array.buffer as ArrayBuffer, array.byteOffset, array.byteLength);
  }

  #rawBytes(buffer: ArrayBuffer, offset: number, length: number): void {
    let source: Uint8Array;
    try {
      source = new Uint8Array(buffer, offset, length);
    } catch (error) {
      // A buffer that was transferred to a worker has length 0. It must not be stored as if it were
      // empty.
      throw this.#error('was transferred away and is empty', 'store it before the transfer, or store a copy', error);
    }
    this.#writer.bytes(source);
  }

  #date(date: Date, milliseconds: number): void {
    const seconds = milliseconds / 1000;
    if (Math.round(seconds * 1000) !== milliseconds && !Number.isNaN(milliseconds)) {
      const problem = `is a date in the year ${date.getUTCFullYear()}, whose milliseconds a float of seconds cannot hold`;
      throw this.#error(problem, 'store its getTime()');
    }
    this.#writer.head(TAG, TAG_DATE);
    this.#number(seconds);
  }

  #number(value: number): void {
    if ((value | 0) === value && (value !== 0 || Object.is(value, 0))) {
      if (value >= 0) this.#writer.head(UNSIGNED, value);
      else this.#writer.head(NEGATIVE, -1 - value);
    } else if (Number.isSafeInteger(value) && value !== 0) {
      if (value >= 0) this.#writer.head(UNSIGNED, value);
      else this.#writer.head(NEGATIVE, -1 - value);
    } else {
      this.#writer.float(value);
    }
  }

  #bigint(value: bigint): void {
    const isNegative = value < 0n;
    const magnitude = isNegative ? -1n - value : value;
    if (magnitude >> BIGINT_BITS_MAX !== 0n) {
      const problem = `is a bigint of more than ${BIGINT_BYTES_MAX} bytes, which some browsers cannot hold`;
      throw this.#error(problem, 'store a Uint8Array');
    }
    this.#writer.head(TAG, isNegative ? TAG_NEGATIVE_BIGINT : TAG_BIGINT);
    let digits = magnitude === 0n ? '' : magnitude.toString(16);
    if (digits.length % 2 === 1) digits = `0${digits}`;
    const bytes = new Uint8Array(digits.length / 2);
    for (let i = 0; i < bytes.length; i++) bytes[i] = Number.parseInt(digits.slice(i * 2, i * 2 + 2), 16);
    this.#writer.bytes(bytes);
  }

  /**
   * Begins a container and returns its depth. Throws if it contains itself or is nested too deep.
   */
  #enter(container: object): number {
    const depth = this.#containers.length;
    for (let i = 0; i < depth; i++) {
      if (this.#containers[i] === container) {
        const target = pathOf(this.#containers.slice(0, i), this.#steps);
        throw this.#error(`refers back to ${target}, a cycle`, 'store the key or id of the target');
      }
    }
    if (depth === NESTING_MAX) {
      const problem = `is nested deeper than ${NESTING_MAX} levels, the most that can be stored`;
      throw this.#error(problem, 'spread it over several keys');
    }
    this.#containers.push(container);
    return depth;
  }

  #leave(): void {
    this.#containers.pop();
  }

  #unsupportedTypeError(value: unknown): GossipStoreError {
    const { kind, remedy } = describe(value);
    return this.#error(`is ${kind}, which cannot be stored`, remedy);
  }

  #modifiedError(): GossipStoreError {
    return this.#error('has a wrong size, or was changed while it was being read', 'store a copy');
  }

  #error(problem: string, remedy: string, cause?: unknown): GossipStoreError {
    const path = pathOf(this.#containers, this.#steps);
    return new GossipStoreError(
      'ValueNotStorable',
      `${path} ${problem}; ${remedy}`,
      cause === undefined ? {} : { cause },
    );
  }
}

function getterOf(prototype: object, name: PropertyKey): (this: unknown) => unknown {
  return Object.getOwnPropertyDescriptor(prototype, name)?.get as (this: unknown) => unknown;
}

function tryCall<T>(method: (this: never) => T, value: unknown): T | undefined {
  try {
    return method.call(value as never);
  } catch {
    return undefined;
  }
}

/**
 * Returns whether a Map or Set can be read through its `size` and its iterator. Its built-in slots
 * are not used, because drafts of Immer and the observable collections of Vue and MobX keep their
 * content elsewhere.
 */
function isCollection(value: object): boolean {
  const { size, [Symbol.iterator]: iterator } = value as Partial<Set<unknown>>;
  return Number.isSafeInteger(size) && (size as number) >= 0 && typeof iterator === 'function';
}
