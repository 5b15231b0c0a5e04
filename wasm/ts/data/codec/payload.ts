/** Converts between the application's values and the bytes that are sent to the engine. */

import { GossipStoreError } from '../../basics/errors.js';
import type { ValueBytes } from '../../gossipstore.js';
import type { FileSource } from '../values/stored-file.js';
import { decodeValue, encodeValue, encodeValueTo } from './codec.js';
import type { ByteSink } from './packed-values.js';

/**
 * A placeholder for a value that cannot be read: it was written by a newer version or a misbehaving
 * peer, or is not on this device. Reads return it in the value's place, so that one such value does
 * not make a whole list unreadable. If it is written back, it keeps its bytes.
 */
export class UnreadableValue {
  /** The encoded value; `undefined` if this device does not have it. */
  readonly bytes: Uint8Array | undefined;
  /** Why the value cannot be read. The code is `ValueCorrupt` or, without `bytes`, `ValueLost`. */
  readonly error: GossipStoreError;

  constructor(bytes: Uint8Array | undefined, error: GossipStoreError) {
    this.bytes = bytes;
    this.error = error;
  }
}

function valueLostError(): GossipStoreError {
  const remedy = 'it is fetched from the next peer that has it; or write another';
  return new GossipStoreError('ValueLost', `the value is not on this device, or damaged; ${remedy}`);
}

/** Encodes a value; see `encodeValue`. Throws `ValueNotStorable` or `TooLarge`. */
export function toBytes(value: unknown, fileDepth?: number): Uint8Array {
  if (!(value instanceof UnreadableValue)) return encodeValue(value, fileDepth);
  if (!value.bytes) throw value.error;
  return value.bytes;
}

/** As {@link toBytes}, but appends the bytes to a sink. */
export function toSink(value: unknown, sink: ByteSink): void {
  if (!(value instanceof UnreadableValue)) encodeValueTo(value, sink);
  else if (value.bytes) sink.append(value.bytes, value.bytes.length);
  else throw value.error;
}

/**
 * Decodes bytes from the engine; `undefined` stays `undefined`. Never throws: a value that cannot
 * be read is returned as an {@link UnreadableValue}.
 */
export function fromBytes<V>(bytes: ValueBytes, files?: FileSource): V;
export function fromBytes<V>(bytes: ValueBytes | undefined, files?: FileSource): V | undefined;
export function fromBytes<V>(bytes: ValueBytes | undefined, files?: FileSource): V | undefined {
  if (bytes === undefined) return undefined;
  if (bytes === null) return new UnreadableValue(undefined, valueLostError()) as V;
  try {
    return decodeValue(bytes, files) as V;
  } catch (error) {
    return new UnreadableValue(bytes, error as GossipStoreError) as V;
  }
}
