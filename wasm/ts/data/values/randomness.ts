/** A plausibility check for bytes that have to be random. */

/** Of 32 random bytes, one value occurs this often, or so few occur, less than once in 10^18. */
const REPEATS_MAX = 12;
const VALUES_MIN = 8;

/**
 * Returns whether 32 bytes are plainly not random: mostly equal, a short pattern, or a count. All
 * people with such bytes would be one member, or share one account. No check can prove the
 * opposite.
 */
export function isPlainlyNotRandom(bytes: Uint8Array): boolean {
  const steps = bytes.subarray(1).map((byte, at) => byte - (bytes[at] as number));
  return [bytes, steps].some((values) => {
    const counts = Array.from(new Set(values), (value) => values.filter((other) => other === value).length);
    return counts.length < VALUES_MIN || Math.max(...counts) >= REPEATS_MAX;
  });
}
