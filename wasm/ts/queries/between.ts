/** Order keys, for lists that people sort by hand. */
import { generateKeyBetween } from 'fractional-indexing';
import { invalidOptions } from '../basics/check.js';

/**
 * How often the space between two keys is halved at random. Two people who insert at the same place
 * at the same time get the same key once in a million times.
 */
const JITTER_BITS = 20;

/** Appended to a key, this gives one so close behind it that no other key lies between. */
const RIGHT_BEHIND = '00000001';

let random = () => Math.random();

/** @internal Lets a simulated network provide the random part of keys, until it is closed. */
export function seedOrderKeys(source: () => number): () => void {
  random = source;
  return () => {
    if (random === source) random = () => Math.random();
  };
}

/**
 * Returns a text that sorts between two of its earlier results, for a field by which rows are
 * ordered: `between(previous?.order, next?.order)`. `undefined` stands for the beginning or the end
 * of the list. If both are equal, as for a row and its copy, the result is right behind them.
 *
 * Throws `InvalidOptions` if `after` sorts before `before`, or is the empty text, before which
 * nothing sorts. So give each row its place when it is inserted.
 */
export function between(before?: string, after?: string): string {
  if (after === '') {
    throw invalidOptions('between', 'nothing sorts before the empty text; give that row a key of `between` first');
  }
  try {
    // Rows without a place of their own sort first.
    let low = before || null;
    let high = after !== undefined && after === before ? after + RIGHT_BEHIND : (after ?? null);
    if (low !== null && high !== null && high < low) throw new RangeError(`${high} sorts before ${low}`);
    let key = generateKeyBetween(low, high);
    for (let bit = 0; bit < JITTER_BITS; bit += 1) {
      if (random() < 0.5) low = key;
      else high = key;
      key = generateKeyBetween(low, high);
    }
    return key;
  } catch (cause) {
    const expected = 'expected two keys that `between` has returned, in ascending order, or `undefined`';
    throw invalidOptions('between', expected, { cause });
  }
}
