// The test data. Each byte depends on its position, so that the tests detect lost, duplicated and
// swapped bytes. `src/pattern.rs` generates the same data.

/** Returns `length` bytes of the pattern, from position `start` on. */
export function pattern(start: number, length: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(length);
  for (let offset = 0; offset < length; offset += 1) bytes[offset] = byteAt(start + offset);
  return bytes;
}

/**
 * Compares bytes with the pattern from position `start` on. Returns the position of the first
 * difference.
 */
export function findMismatch(start: number, bytes: Uint8Array): number | undefined {
  for (let offset = 0; offset < bytes.length; offset += 1) {
    if (bytes[offset] !== byteAt(start + offset)) return start + offset;
  }
  return undefined;
}

function byteAt(position: number): number {
  // Fibonacci hashing: 2³² divided by the golden ratio. The upper bits of its multiples differ as
  // much as possible.
  return Math.imul(position, 0x9e3779b1) >>> 24;
}
