/** The time and the randomness of a store. A simulated network has its own. */

/** The digits of ids, in the order of their characters. */
const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const DIGIT_BITS = 5;

/** Enough for 48 bits of milliseconds, until the year 10889. */
const TIME_DIGITS = 10;

/** 60 random bits: two devices that insert a row in the same millisecond get different ids. */
const RANDOM_DIGITS = 12;

export class Environment {
  readonly now: () => number;
  /** Returns a number from 0 to below 1. */
  readonly random: () => number;
  #timeOfTurn: number | undefined;
  #timeOfLastId = 0;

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
   * Returns a new id: letters and digits that sort after those of earlier ids, by this tab and, as
   * far as the clocks agree, by others. It is made like a ULID, which `crypto.randomUUID` is no
   * substitute for: that is missing in pages without TLS.
   */
  newId(): string {
    this.#timeOfLastId = Math.max(this.now(), this.#timeOfLastId + 1);
    let time = this.#timeOfLastId;
    let id = '';
    for (let i = 0; i < TIME_DIGITS; i += 1) {
      id = DIGITS.charAt(time % 2 ** DIGIT_BITS) + id;
      time = Math.floor(time / 2 ** DIGIT_BITS);
    }
    for (let i = 0; i < RANDOM_DIGITS; i += 1) id += DIGITS.charAt(this.random() * 2 ** DIGIT_BITS);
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
