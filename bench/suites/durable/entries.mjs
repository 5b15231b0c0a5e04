/** The stored entries. They are the same in every page and every run. */

/** The number of bytes of a key, and of a value as JSON. */
export const KEY_BYTES = 12;
export const VALUE_BYTES = 50;

const TEXT_LENGTH = VALUE_BYTES - JSON.stringify({ done: false, text: '' }).length;

export const keyFor = (n) => `key/${String(n).padStart(KEY_BYTES - 4, '0')}`;

/**
 * Returns the value of a key after a number of overwrites. No two texts are alike, so that they
 * cannot be compressed well.
 */
export function valueFor(n, overwritten = 0) {
  // Marsaglia's xorshift, which works for every state except zero.
  let state = Math.imul(n + 1, 0x9e3779b1) ^ Math.imul(overwritten + 1, 0x85ebca6b) || 1;
  let text = '';
  for (let at = -4; at < TEXT_LENGTH; at += 1) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    // Skip the first few characters, which are similar for neighbouring seeds.
    if (at >= 0) text += String.fromCharCode(97 + ((state >>> 8) % 26));
  }
  return { done: false, text };
}

/** Returns whether a value that was read equals the value that was written. */
export const isValueFor = (value, n, overwritten) => JSON.stringify(value) === JSON.stringify(valueFor(n, overwritten));

/** Returns a few of `count` entries. Reading all would take longer than the measurement. */
export const someOf = (count) => [0, 1, count >> 1, count - 1];
