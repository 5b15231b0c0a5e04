/**
 * Returns a generator of numbers from 0 to below 1 that depend only on `seed` and `stream`. This is
 * SplitMix32, seeded by FNV-1a.
 */
export function seededRandom(seed: number | string, stream: string): () => number {
  let state = 0x811c9dc5;
  for (const character of `${seed}/${stream}`)
    state = Math.imul(state ^ (character.codePointAt(0) as number), 0x01000193);
  return () => {
    state = (state + 0x9e3779b9) | 0;
    let bits = Math.imul(state ^ (state >>> 16), 0x21f0aaad);
    bits = Math.imul(bits ^ (bits >>> 15), 0x735a2d97);
    return ((bits ^ (bits >>> 15)) >>> 0) / 2 ** 32;
  };
}

export function randomBytes(random: () => number): Uint8Array {
  return Uint8Array.from({ length: 32 }, () => random() * 256);
}
