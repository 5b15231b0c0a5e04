/**
 * The encoding of values as bytes, in which the store saves, hashes and sends them.
 *
 * The format is CBOR (RFC 8949) with registered tags only, so any CBOR reader understands it. It is
 * canonical: a value has exactly one encoding, and the decoder rejects any other. Replicas compare
 * values by hash, so tabs that store equal values must produce equal bytes.
 *
 * * `null`, `undefined`, booleans: simple values. `undefined` is allowed only inside other values,
 *   because `get` returns it for a key without a value.
 * * Integers within ±(2^53 - 1): an integer in the shortest form.
 * * Other numbers, `-0`, `NaN` and infinities: the shortest float (16, 32 or 64 bits) that holds
 *   them exactly.
 * * bigint: tag 2 or 3 and the magnitude, even if it would fit an integer, because `5n` is not `5`.
 * * string: UTF-8 text. A string with half a surrogate pair: tag 273 and WTF-8, so that no string
 *   is altered or rejected.
 * * `Date`: tag 1 and seconds, as an integer or a float; `NaN` for an invalid date.
 * * `ArrayBuffer`: bytes.
 * * Typed arrays: the tag of RFC 8746 and the bytes, little-endian: 64 (`Uint8Array`), 68 to 71,
 *   72, 77 to 79, 85, 86.
 * * Arrays: an array; a hole becomes `undefined`.
 * * Plain objects: a map with text keys in the order of RFC 8949, 4.2.1 (shorter first, then by
 *   bytes).
 * * `Map`: tag 259 and a map in insertion order, which is part of the value.
 * * `Set`: tag 258 and an array in insertion order.
 * * `Blob`, `File`, `StoredFile`: a reference, tag 27 and
 *   `["File", bytes, name, type, lastModified]` (`core/src/files/reference.rs`).
 *
 * As with `structuredClone`, an object's content is its own enumerable string keys. Getters are
 * called, and symbols are left out. An object without a prototype is returned with one, and a
 * subclass of a built-in class as that class (Node's `Buffer` as `Uint8Array`).
 *
 * Unlike with `structuredClone`, an object that is referenced twice is written twice, cycles are
 * rejected, and keys of objects are returned in canonical order. Other types that it copies
 * (`RegExp`, `Error` …) are rejected, because they could be stored only in part.
 *
 * A `Map` or `Set` is read through its `size` and its iterator, as programs do. Drafts and
 * observable collections of state libraries keep their content outside the built-in slots.
 *
 * There is no version byte: a new type of value gets a new tag, and a reader reports a tag that it
 * does not know.
 */

import type { FileSource } from '../values/stored-file.js';
import { Decoder } from './decoder.js';
import { Encoder } from './encoder.js';
import { NO_FILES } from './format.js';
import type { ByteSink } from './packed-values.js';

/**
 * `undefined` while it is in use. A getter may store another value while its own object is being
 * encoded; that needs a second encoder.
 */
let idleEncoder: Encoder | undefined;
const decoder = new Decoder();

/**
 * Returns the encoding of a value, in a new array. A file is encoded as a reference only;
 * `data/values/attachments.ts` remembers the files that belong to the array.
 *
 * @param fileDepth the maximum number of plain objects around a file. With 0, only the value itself
 * may be a file. The default refuses files, and `FILES_ANYWHERE` allows them in any container.
 * @throws GossipStoreError `ValueNotStorable`, with the path to the part that cannot be stored, or
 * `TooLarge`.
 */
export function encodeValue(value: unknown, fileDepth = NO_FILES): Uint8Array {
  return withEncoder((encoder) => encoder.encode(value, fileDepth));
}

/** As {@link encodeValue}, but appends the bytes to a sink. It refuses files. */
export function encodeValueTo(value: unknown, sink: ByteSink): void {
  withEncoder((encoder) => encoder.encodeTo(value, sink));
}

function withEncoder<T>(use: (encoder: Encoder) => T): T {
  const encoder = idleEncoder ?? new Encoder();
  idleEncoder = undefined;
  try {
    return use(encoder);
  } finally {
    idleEncoder = encoder;
  }
}

/**
 * Decodes bytes that {@link encodeValue} made. Time and memory are proportional to
 * their length, except for a Set or Map whose keys were chosen to collide. The result shares no
 * memory with the input.
 *
 * @param files the store that the bytes come from
 * @throws GossipStoreError `ValueCorrupt` for any other bytes.
 */
export function decodeValue(bytes: Uint8Array, files?: FileSource): unknown {
  return decoder.decode(bytes, files);
}
