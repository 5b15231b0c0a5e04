/** Rounds, medians and random numbers. Runs in Node and in pages. */

/**
 * Calls `measure(contender, round)` for each contender in each round. It returns a number for each
 * of its metrics, or nothing to skip the round. Returns the samples by metric and contender.
 *
 * Another contender begins each round, so that a slow second of the machine affects all alike.
 */
export async function runRounds(count, contenders, measure) {
  const samples = {};
  for (let round = 0; round < count; round++) {
    for (let turn = 0; turn < contenders.length; turn++) {
      const contender = contenders[(turn + round) % contenders.length];
      for (const [metric, value] of Object.entries((await measure(contender, round)) ?? {})) {
        samples[metric] ??= {};
        samples[metric][contender] ??= [];
        samples[metric][contender].push(value);
      }
    }
  }
  return samples;
}

export function median(numbers) {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

export function percentile(numbers, percent) {
  return numbers.toSorted((a, b) => a - b)[Math.floor((numbers.length * percent) / 100)];
}
