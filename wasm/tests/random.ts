/** Reproducible random tests: a failed run prints its seed, and `GOSSIPSTORE_SEED` repeats it. */
import { seededRandom, seeds } from '../../scripts/random.mjs';

export { seededRandom, seeds };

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
