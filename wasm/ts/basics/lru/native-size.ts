/**
 * Sizes of platform objects, whose data is not in enumerable properties, so that neither JSON nor a
 * traversal of the properties finds it.
 */

import { classOf } from '../built-in.js';

const RGBA_BYTES = 4;
const SAMPLE_BYTES = 4;

/** The properties from which the sizes of these objects follow. */
interface NativeObject {
  byteLength: number;
  size: number;
  width: number;
  height: number;
  naturalWidth: number;
  naturalHeight: number;
  codedWidth: number;
  codedHeight: number;
  length: number;
  numberOfFrames: number;
  numberOfChannels: number;
  buffer: ArrayBufferLike;
}

const byteLength = (value: NativeObject) => value.byteLength;
const size = (value: NativeObject) => value.size;
const pixels = (value: NativeObject) => value.width * value.height * RGBA_BYTES;

const SIZE_BY_CLASS: ReadonlyMap<string, (value: NativeObject) => number> = new Map([
  ['ArrayBuffer', byteLength],
  ['SharedArrayBuffer', byteLength],
  ['WebAssembly.Memory', (value) => value.buffer.byteLength],
  ['Blob', size],
  ['File', size],
  ['ImageBitmap', pixels],
  ['ImageData', pixels],
  ['OffscreenCanvas', pixels],
  ['HTMLCanvasElement', pixels],
  ['HTMLImageElement', (value) => value.naturalWidth * value.naturalHeight * RGBA_BYTES],
  ['VideoFrame', (value) => value.codedWidth * value.codedHeight * RGBA_BYTES],
  ['AudioBuffer', (value) => value.length * value.numberOfChannels * SAMPLE_BYTES],
  ['AudioData', (value) => value.numberOfFrames * value.numberOfChannels * SAMPLE_BYTES],
  ['EncodedVideoChunk', byteLength],
  ['EncodedAudioChunk', byteLength],
]);

/**
 * Returns the bytes of a buffer, file, image or audio object; `undefined` for any other object. For
 * a view, only the part that it shows counts.
 */
export function nativeBytes(value: object): number | undefined {
  if (ArrayBuffer.isView(value)) return value.byteLength;
  const bytes = SIZE_BY_CLASS.get(classOf(value))?.(value as NativeObject);
  // An object can fake its class name. Then the size is usually not an integer.
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** Returns the properties of an error that are not enumerable. */
export function errorContent(error: Error): Record<string, unknown> {
  const { message, stack, cause, errors } = error as Partial<AggregateError>;
  return { message, stack, cause, errors };
}

/**
 * Returns whether a value is a DOM node. Its properties are not traversed, because those that
 * frameworks attach to nodes may lead through the whole page.
 */
export function isNode(value: object): boolean {
  return typeof (value as Partial<Node>).nodeType === 'number' && classOf(value) !== 'Object';
}

/**
 * Returns whether a value is an object literal of this page or equivalent. This is the most common
 * case, and the check is faster than reading the class name.
 */
export function isPlain(value: object): value is Record<string, unknown> {
  // biome-ignore lint/suspicious/noProto: twice as fast as getPrototypeOf
  return (value as { __proto__?: unknown }).__proto__ === Object.prototype;
}
