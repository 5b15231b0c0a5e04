/** Reproducible random tests: a failed run prints its seed, and `GOSSIPSTORE_SEED` repeats it. */
import { seededRandom } from '../../scripts/random.mjs';

export { seededRandom };

/**
 * Returns the seeds of a run: only the one in `GOSSIPSTORE_SEED` if it is set, otherwise the
 * `rare` ones and `count` new ones.
 */
export function seeds(count: number, rare: readonly number[] = []): number[] {
  const seed = process.env.GOSSIPSTORE_SEED;
  if (seed !== undefined) return [Number(seed)];
  return [...rare, ...Array.from({ length: count }, () => Math.floor(Math.random() * 2 ** 32))];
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
