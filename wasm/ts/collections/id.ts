/** The ids of rows. */
import { checkOptions } from '../check.js';

export interface InsertOptions {
  /** The id of the row: any text without U+0000. Default: a new one. */
  id?: string | undefined;
}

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
  for (let i = 0; i < RANDOM_DIGITS; i += 1) id += DIGITS.charAt(randomByte() % 2 ** DIGIT_BITS);
  return id;
}

/** Returns the id that the second argument of `insert` asks for, or a new one. */
export function idOf(options: string | InsertOptions | undefined): unknown {
  const id = typeof options === 'string' ? options : checkOptions('insert', options, ['id']).id;
  return id === undefined ? newId() : id;
}

/** Random bytes are drawn many at a time, because each call takes as long as a whole insert. */
const random = new Uint8Array(1024);
let randomLeft = 0;

function randomByte(): number {
  if (randomLeft === 0) randomLeft = crypto.getRandomValues(random).length;
  return random[--randomLeft] as number;
}
