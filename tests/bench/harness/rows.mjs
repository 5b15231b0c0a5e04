/** The one shape of all results, and the guards against regression. */

import { median } from './statistics.mjs';

export const OURS = 'GossipStore';

/** The factor by which the ratio to a rival may be worse than the recorded one, for noise. */
export const NOISE_MARGIN = 1.5;

/**
 * @typedef {object} Row
 * @property {string} what Unique in its suite: guards find the recorded row by it.
 * @property {string} unit
 * @property {'lower' | 'higher'} better
 * @property {Record<string, number | null>} values By contender. `null` means a timeout.
 * @property {Guard} [guard]
 *
 * @typedef {object} Guard One of:
 * @property {true} [exact] A count that is the same in every run. It is no worse than recorded.
 * @property {string} [rival] A timing. Its ratio to this rival is no worse than recorded.
 * @property {number} [limit] A figure without a rival. It is no worse than this number.
 */

/**
 * Returns a row in which lower values are better. `samples` has a number or a list of numbers for
 * each contender, or is one of these for GossipStore alone. A list counts with its median.
 */
export const lower = (what, unit, samples, guard) => ({
  what,
  unit,
  better: 'lower',
  values: toValues(samples),
  guard,
});

/** Returns a row in which higher values are better; see `lower`. */
export const higher = (...args) => ({ ...lower(...args), better: 'higher' });

/** Returns a message for each row that breaks its guard, or whose guard cannot be checked. */
export function findRegressions(rows, recordedRows = []) {
  return rows.flatMap(({ what, unit, better, values, guard }) => {
    if (!guard) return [];
    const value = values[OURS];
    if (value === null) return [`${what}: timed out`];
    if (!Number.isFinite(value)) return [`${what}: was not measured`];
    const recorded = recordedRows.find((row) => row.what === what)?.values;
    const limit = guard.limit ?? (recorded && recordedLimit(guard, better, values, recorded));
    if (!Number.isFinite(limit)) {
      const isRivalMissing = guard.rival && !values[guard.rival];
      const reason = isRivalMissing ? `${guard.rival} has no result` : 'no result was recorded with --write';
      return [`${what}: the guard cannot be checked, because ${reason}`];
    }
    const isWorse = better === 'lower' ? value > limit : value < limit;
    return isWorse ? [`${what}: ${value} ${unit}, but the guard's limit is ${round(limit)}`] : [];
  });
}

/** Returns the limit that follows from the recorded values, or `undefined` if one is missing. */
function recordedLimit({ exact, rival }, better, values, recorded) {
  if (exact) return recorded[OURS];
  if (!values[rival] || !recorded[rival] || !recorded[OURS]) return undefined;
  const expected = values[rival] * (recorded[OURS] / recorded[rival]);
  return better === 'lower' ? expected * NOISE_MARGIN : expected / NOISE_MARGIN;
}

function toValues(samples) {
  const byContender = typeof samples === 'number' || Array.isArray(samples) ? { [OURS]: samples } : samples;
  const entries = Object.entries(byContender).map(([name, numbers]) => [name, round(median([numbers].flat()))]);
  return Object.fromEntries(entries);
}

function round(value) {
  if (value === Number.POSITIVE_INFINITY) return null;
  return value >= 100 ? Math.round(value) : Number(value.toFixed(2));
}
