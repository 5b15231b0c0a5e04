/** The stored entries: keys of 12 bytes, and values of 50 bytes as JSON. The same in every run. */

const TEXT_LENGTH = 50 - JSON.stringify({ done: false, text: '' }).length;

export const keyFor = (n) => `key/${String(n).padStart(8, '0')}`;

/** Returns a version of a key's value. The texts are random, so that they do not compress well. */
export function valueFor(n, version = 0) {
  // Marsaglia's xorshift, which works for every state except zero.
  let state = Math.imul(n + 1, 0x9e3779b1) ^ Math.imul(version + 1, 0x85ebca6b) || 1;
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
