// Reproducible random numbers for tests and benches, in Node and in pages.

/**
 * Returns a generator of floats from 0 up to 1 (mulberry32). One seed gives one sequence.
 * @param {number} seed
 * @returns {() => number}
 */
export function seededRandom(seed) {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/**
 * Returns the seeds of a run in Node: only the one in `GOSSIPSTORE_SEED` if it is set, or `count`
 * from `GOSSIPSTORE_FIRST_SEED` on. A run from 0, the default, also has the `rare` ones.
 * @param {number} count
 * @param {readonly number[]} [rare] seeds that once failed
 * @returns {number[]}
 */
export function seeds(count, rare = []) {
  const { GOSSIPSTORE_SEED, GOSSIPSTORE_FIRST_SEED = 0 } = process.env;
  if (GOSSIPSTORE_SEED !== undefined) return [Number(GOSSIPSTORE_SEED)];
  const first = Number(GOSSIPSTORE_FIRST_SEED);
  return [...(first === 0 ? rare : []), ...Array.from({ length: count }, (_, n) => first + n)];
}

/** Random choices from one seed. */
export class Dice {
  /** @param {number} seed */
  constructor(seed) {
    this.fraction = seededRandom(seed);
  }

  /** Returns a whole number from 0 up to `end`. @param {number} end */
  below(end) {
    return Math.floor(this.fraction() * end);
  }

  /** Returns `true` with this probability. @param {number} probability */
  chance(probability) {
    return this.fraction() < probability;
  }

  /**
   * @template T
   * @param {readonly T[]} items
   * @returns {T}
   */
  pick(items) {
    return items[this.below(items.length)];
  }
}
