/** The types of a value as it is read, and as it may be written. */
import type { StoredDoc } from './stored-doc.js';
import type { StoredFile } from './stored-file.js';

/** A value as it is read: read-only, and with a `StoredFile` for each file. */
export type Read<V> = Deep<V, false>;

/** A value as it may be written: a file may be a `Blob`, and a document its content. */
export type Written<V> = Deep<V, true>;

/** The values without parts. */
export type Scalar = string | number | boolean | bigint | null | undefined | Date | ArrayBuffer | ArrayBufferView;

// biome-ignore format: one case on each line
type Deep<V, IsWritten> =
  unknown extends V ? V
  : V extends Scalar ? V
  : V extends Blob | StoredFile ? StoredFile | (IsWritten extends true ? Blob : never)
  : V extends StoredDoc<infer Kind> ? V | (IsWritten extends true ? Kind['~types']['content'] : never)
  : V extends ReadonlyMap<infer K, infer E> ? ReadonlyMap<K, Deep<E, IsWritten>>
  : V extends ReadonlySet<infer E> ? ReadonlySet<E>
  // A mapped array is evaluated at once, which would never end for a recursive type.
  : V extends readonly (infer E)[] ? (E[] extends V ? readonly Deep<E, IsWritten>[] : Readonly<V>)
  : { readonly [K in keyof V]: Deep<V[K], IsWritten> };
