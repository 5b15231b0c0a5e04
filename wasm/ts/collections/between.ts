/** Order keys, for lists that people sort by hand. */
import { generateKeyBetween } from 'fractional-indexing';
import { invalidOptions } from '../check.js';

/**
 * How often the space between two keys is halved at random. Two people who insert at the same place
 * at the same time get the same key once in a million times.
 */
const JITTER_BITS = 20;

/**
 * Returns a text that sorts between two others, for a field by which rows are ordered:
 * `between(previous?.order, next?.order)`. `undefined` stands for the beginning or the end of the
 * list. There is always room for another key.
 */
export function between(before?: string, after?: string): string {
  // Rows without a place of their own sort first.
  let low = before || null;
  // Two rows may have the same key. Then the new one is inserted behind both.
  let high = after && (!low || after > low) ? after : null;
  try {
    let key = generateKeyBetween(low, high);
    for (let bit = 0; bit < JITTER_BITS; bit += 1) {
      if (Math.random() < 0.5) low = key;
      else high = key;
      key = generateKeyBetween(low, high);
    }
    return key;
  } catch (cause) {
    throw invalidOptions('between', 'expected two keys that `between` has returned, or `undefined`', { cause });
  }
}
