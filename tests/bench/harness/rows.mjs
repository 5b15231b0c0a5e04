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
 * @property {number} [baseline] The best recorded ratio to the guard's rival, if this one is worse.
 * @property {number} [slowdown] That of the run, if the guard's limit follows the processor.
 *
 * @typedef {object} Guard One of:
 * @property {true} [exact] A count that is the same in every run. It is no worse than recorded.
 * @property {string} [rival] A timing. Its ratio to this rival is no worse than recorded.
 * @property {number} [limit] A figure without a rival. It is no worse than this number.
 * @property {true} [followsProcessor] With `limit`: it is scaled as `yardstick.mjs` describes.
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

/** Returns the guard of a time or a rate that depends on the processor, and has no rival. */
export const processorLimit = (limit) => ({ limit, followsProcessor: true });

/** Returns a message for each row that breaks its guard, or whose guard cannot be checked. */
export function findRegressions(rows, recordedRows = []) {
  return rows.flatMap((row) => findRegression(row, find(recordedRows, row)) ?? []);
}

/**
 * Returns the rows to record, and a message for each row that forbids that.
 *
 * A guard only gets stricter. So a row needs `isForced` if it breaks its guard or the recorded one,
 * or if its guard has been loosened or removed. A row that is within the margin for noise keeps the
 * recorded ratio as its baseline, or else the margins of several runs would add up.
 */
export function toRecord(rows, recordedRows = [], isForced = false) {
  const removed = recordedRows.filter((row) => row.guard && !find(rows, row));
  const refusals = isForced ? [] : removed.map(({ what }) => `${what}: the guarded row is gone`);
  const toRow = (row) => {
    const recorded = find(recordedRows, row);
    const problem = findLoosening(row, recorded) ?? findRegression(row, recorded?.guard ? recorded : row);
    if (problem && !isForced) refusals.push(problem);
    if (problem) return row;
    const baseline = row.guard?.rival && recorded?.guard && ratioOf(recorded, row.guard.rival);
    const isWorseThanBaseline = baseline && isWorse(row.better, ratioOf(row, row.guard.rival), baseline);
    return isWorseThanBaseline ? { ...row, baseline } : row;
  };
  return { rows: rows.map(toRow), refusals };
}

function findRegression({ what, unit, better, values, guard, slowdown = 1 }, recorded) {
  if (!guard) return undefined;
  const value = values[OURS];
  if (value === null) return `${what}: timed out`;
  if (!Number.isFinite(value)) return `${what}: was not measured`;
  const limit =
    guard.limit === undefined
      ? recorded && recordedLimit(guard, better, values, recorded)
      : guard.limit * (better === 'lower' ? slowdown : 1 / slowdown);
  if (!Number.isFinite(limit)) {
    const isRivalMissing = guard.rival && !values[guard.rival];
    const reason = isRivalMissing ? `${guard.rival} has no result` : 'no result was recorded with --write';
    return `${what}: the guard cannot be checked, because ${reason}`;
  }
  return isWorse(better, value, limit)
    ? `${what}: ${value} ${unit}, but the guard's limit is ${round(limit)}`
    : undefined;
}

function findLoosening({ what, better, guard = {} }, recorded) {
  const { limit, exact, rival } = recorded?.guard ?? guard;
  const isSameKind = exact === guard.exact && rival === guard.rival;
  const isKept =
    isSameKind && (limit === undefined || (guard.limit !== undefined && !isWorse(better, guard.limit, limit)));
  return isKept ? undefined : `${what}: the guard was ${JSON.stringify(recorded.guard)}, and is not as strict`;
}

const find = (rows, { what }) => rows.find((row) => row.what === what);
const isWorse = (better, value, limit) => (better === 'lower' ? value > limit : value < limit);
const ratioOf = ({ values, baseline }, rival) => baseline ?? values[OURS] / values[rival];

/** Returns the limit that follows from the recorded values, or `undefined` if one is missing. */
function recordedLimit({ exact, rival }, better, values, recorded) {
  if (exact) return recorded.values[OURS];
  if (!values[rival] || !recorded.values[rival] || !recorded.values[OURS]) return undefined;
  const expected = values[rival] * ratioOf(recorded, rival);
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
