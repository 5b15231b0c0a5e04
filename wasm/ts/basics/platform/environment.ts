/** The time and the randomness of a store. A simulated network has its own. */

/** The digits of ids, in the order of their characters. */
const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const BASE = 32;

/** Enough for 48 bits of milliseconds, until the year 10889. */
const TIME_DIGITS = 10;

/** 59 random bits: two devices that insert rows in the same millisecond get different ids. */
const RANDOM_DIGITS = 12;

export class Environment {
  readonly now: () => number;
  /** Returns a number from 0 to below 1. */
  readonly random: () => number;
  #timeOfTurn: number | undefined;
  #timeOfLastId = -1;
  /** The digits of the last id. */
  readonly #digits = new Uint8Array(TIME_DIGITS + RANDOM_DIGITS);

  constructor(now: () => number, random: () => number) {
    this.now = now;
    this.random = random;
  }

  /**
   * Returns the time, the same for all calls of a turn. They become one transaction with this
   * timestamp, so a row that is shown at once has the `updatedAt` that it will be stored with.
   */
  turnTime(): number {
    if (this.#timeOfTurn === undefined) void Promise.resolve().then(() => (this.#timeOfTurn = undefined));
    this.#timeOfTurn ??= this.now();
    return this.#timeOfTurn;
  }

  /**
   * Returns a new id: letters and digits that sort by the clock, and within a millisecond by the
   * order of the calls. It is made like a monotonic ULID, which `crypto.randomUUID` is no
   * substitute for: that is missing in pages without TLS.
   */
  newId(): string {
    const digits = this.#digits;
    const time = Math.floor(this.now());
    if (time === this.#timeOfLastId) {
      const at = digits.findLastIndex((digit) => digit < BASE - 1);
      digits.fill((digits[at] as number) + 1, at).fill(0, at + 1);
    } else {
      for (let i = 0; i < TIME_DIGITS; i += 1) digits[i] = (time / BASE ** (TIME_DIGITS - 1 - i)) % BASE;
      // The highest random bit stays 0, so that counting up never carries into the time.
      digits[TIME_DIGITS] = (this.random() * BASE) / 2;
      for (let i = 1; i < RANDOM_DIGITS; i += 1) digits[TIME_DIGITS + i] = this.random() * BASE;
      this.#timeOfLastId = time;
    }
    let id = '';
    for (const digit of digits) id += DIGITS.charAt(digit);
    return id;
  }
}

/** Random numbers are drawn many at a time, because each call takes as long as a whole insert. */
const drawn = new Uint16Array(1024);
let drawnLeft = 0;

function systemRandom(): number {
  if (drawnLeft === 0) drawnLeft = crypto.getRandomValues(drawn).length;
  return (drawn[--drawnLeft] as number) / 2 ** 16;
}

export const SYSTEM = /* @__PURE__ */ new Environment(() => Date.now(), systemRandom);
