/** The order of keys: by their Unicode code points, as the engine sorts them. */

/** The first and the last UTF-16 code unit that is half of a surrogate pair. */
const SURROGATES = [0xd800, 0xdfff] as const;

/** Compares two keys. Returns a negative number if `a` comes first, and 0 if they are equal. */
export function compareKeys(a: string, b: string): number {
  if (a === b) return 0;
  const common = Math.min(a.length, b.length);
  for (let i = 0; i < common; i += 1) {
    const difference = rank(a.charCodeAt(i)) - rank(b.charCodeAt(i));
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/**
 * Moves surrogates behind all other code units. JavaScript's own order of strings differs from that
 * of their code points only there.
 */
function rank(unit: number): number {
  return unit >= SURROGATES[0] && unit <= SURROGATES[1] ? unit + 0x10000 : unit;
}
