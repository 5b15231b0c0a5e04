/** Reproducible random tests: a failed run prints its seed, and `GOSSIPSTORE_SEED` repeats it. */

/**
 * Returns a generator of floats from 0 up to 1 (mulberry32). The same seed gives the same sequence.
 */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/**
 * Returns the seeds of a run: only the one in `GOSSIPSTORE_SEED` if it is set, otherwise `count`
 * new ones.
 */
export function seeds(count: number): number[] {
  const seed = process.env.GOSSIPSTORE_SEED;
  if (seed !== undefined) return [Number(seed)];
  return Array.from({ length: count }, () => Math.floor(Math.random() * 2 ** 32));
}

/**
 * Runs `body` with a generator for the seed. If it fails, the error names the seed and how to
 * repeat the run.
 */
export function withSeed(seed: number, body: (random: () => number) => void): void {
  try {
    body(seededRandom(seed));
  } catch (error) {
    throw new Error(`failed with seed ${seed}; run again with GOSSIPSTORE_SEED=${seed}`, { cause: error });
  }
}
