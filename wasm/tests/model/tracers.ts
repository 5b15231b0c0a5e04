/**
 * Tracers: unique values that can be found again in a row, also as a part of a sum. A text has a
 * word such as `w12w`. A number is read in base 3 with the digits -1, 0 and 1: each increment has a
 * digit of its own, and a number that was set lies above all of them. The digit -1 arises if an
 * increment is undone after a number has replaced it.
 */

/** The digits below this one are left to defaults and to numbers that are no tracers. */
const FIRST_DIGIT = 6;

/** The digits from here on count the numbers that were set. */
const SET_DIGIT = 28;

/** How many set numbers fit into the safe integers, beside all increments. */
const SETS_MAX = Math.floor(Number.MAX_SAFE_INTEGER / 3 ** SET_DIGIT) - 1;

export class Tracers {
  #words = 0;
  #sets = 0;
  #nextDigit = FIRST_DIGIT;

  word(): string {
    return `w${++this.#words}w`;
  }

  /** Returns a number to set, or 0 if all are used up. */
  number(): number {
    return this.#sets < SETS_MAX ? ++this.#sets * 3 ** SET_DIGIT : 0;
  }

  /** Returns an amount for an increment, or 1 if all are used up. */
  amount(): number {
    return this.#nextDigit < SET_DIGIT ? 3 ** this.#nextDigit++ : 1;
  }
}

/** Returns the names of the tracers anywhere in a value. */
export function tracersIn(value: unknown): string[] {
  if (typeof value === 'string') return value.match(/w\d+w/g) ?? [];
  if (Number.isSafeInteger(value)) return tracersInSum(value as number);
  if (typeof value !== 'object' || value === null) return [];
  const parts = Symbol.iterator in value ? [...(value as Iterable<unknown>)] : Object.values(value);
  return parts.flatMap(tracersIn);
}

function tracersInSum(sum: number): string[] {
  const found: string[] = [];
  let rest = sum;
  for (let position = 0; position < SET_DIGIT; position += 1) {
    const digit = (((rest % 3) + 4) % 3) - 1;
    if (digit === 1 && position >= FIRST_DIGIT) found.push(`the increment ${3 ** position}`);
    rest = (rest - digit) / 3;
  }
  return rest > 0 ? [...found, `the number ${rest * 3 ** SET_DIGIT}`] : found;
}
