/**
 * Compares several implementations in one process, in Node or a page.
 *
 * Samples of the contenders alternate, and so does the order, so that a slow second of the machine
 * or a warm cache affects all of them. Results are medians and not means, so that one long pause
 * does not matter.
 */

/**
 * Measures several contenders. `contenders` maps a name to a function that runs one sample and
 * returns the number of operations. Its property `prepare`, if any, is called before each sample
 * and not measured. `clock` returns the time in nanoseconds. Returns by name the nanoseconds per
 * operation in each round.
 */
export function measureWith(clock, collectGarbage, contenders, { rounds = 21, warmups = 3 } = {}) {
  const names = Object.keys(contenders);
  const samples = Object.fromEntries(names.map((name) => [name, []]));
  for (let round = 0; round < warmups + rounds; round++) {
    for (let turn = 0; turn < names.length; turn++) {
      const name = names[(turn + round) % names.length];
      const sample = contenders[name];
      sample.prepare?.();
      collectGarbage();
      const start = clock();
      const operations = sample();
      const nanoseconds = clock() - start;
      if (round >= warmups) samples[name].push(nanoseconds / operations);
    }
  }
  return samples;
}

/**
 * Returns how many times longer `slow` took than `fast`. It is the median of the ratios in each
 * round, because the samples of one round are disturbed alike.
 */
export function ratio(slow, fast) {
  return median(slow.map((nanoseconds, round) => nanoseconds / fast[round]));
}

export function median(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/**
 * Returns a generator of floats from 0 up to 1 (mulberry32). The same seed gives the same sequence.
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
