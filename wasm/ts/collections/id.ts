/** The ids of rows. */

/** The digits of ids, in the order of their characters. */
const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const DIGIT_BITS = 5;

/** Enough for 48 bits of milliseconds, until the year 10889. */
const TIME_DIGITS = 10;

/** 60 random bits: two devices that insert a row in the same millisecond get different ids. */
const RANDOM_DIGITS = 12;

let lastTime = 0;

/**
 * Returns a new id: letters and digits that sort after those of earlier ids, by this tab and, as
 * far as the clocks agree, by others. It is made like a ULID, which `crypto.randomUUID` is no
 * substitute for: that is missing in pages without TLS.
 */
export function newId(now = Date.now()): string {
  lastTime = Math.max(now, lastTime + 1);
  let time = lastTime;
  let id = '';
  for (let i = 0; i < TIME_DIGITS; i += 1) {
    id = DIGITS.charAt(time % 2 ** DIGIT_BITS) + id;
    time = Math.floor(time / 2 ** DIGIT_BITS);
  }
  for (const byte of crypto.getRandomValues(new Uint8Array(RANDOM_DIGITS))) id += DIGITS.charAt(byte % 2 ** DIGIT_BITS);
  return id;
}
