import { checkText, invalidOptions } from '../basics/check.js';
import { keyOf } from './condition.js';
import { compareBytes, TEXT } from './sort-key.js';

/** One item of `orderBy`. */
export interface OrderKey {
  readonly name: string;
  readonly isDescending: boolean;
}

/** A noncharacter, which no sort key contains. */
const SEPARATOR = '\uffff';

/** An order of rows that the tab computes. With a locale, texts sort by the rules of a language. */
export class Collation {
  readonly #collator: Intl.Collator | undefined;
  readonly #keys: readonly OrderKey[];

  constructor(method: string, locale: string | undefined, keys: readonly OrderKey[]) {
    this.#keys = keys;
    try {
      if (locale !== undefined) this.#collator = new Intl.Collator(checkText(method, 'locale', locale));
    } catch (cause) {
      // Some browsers on Linux report a locale of POSIX, such as `C`, and then mean their default.
      if (locale === globalThis.navigator?.language) this.#collator = new Intl.Collator();
      else throw invalidOptions(method, "`locale` must be a language tag, such as 'sv'", { cause });
    }
  }

  positionOf(row: Readonly<Record<string, unknown>>): string {
    const parts = this.#keys.map(({ name }) => {
      const value = Object.hasOwn(row, name) ? row[name] : undefined;
      return this.#collator && name !== 'id' && typeof value === 'string'
        ? TEXT + value.replaceAll(SEPARATOR, '\ufffd')
        : keyOf(name, value);
    });
    return parts.join(SEPARATOR);
  }

  readonly compare = (a: string, b: string): number => {
    const ours = a.split(SEPARATOR);
    const theirs = b.split(SEPARATOR);
    for (const [i, { name, isDescending }] of this.#keys.entries()) {
      const one = ours[i] as string;
      const other = theirs[i] as string;
      const areTexts = name !== 'id' && one[0] === TEXT && other[0] === TEXT;
      const order =
        areTexts && this.#collator ? this.#collator.compare(one.slice(1), other.slice(1)) : compareBytes(one, other);
      if (order !== 0) return isDescending ? -order : order;
    }
    return 0;
  };
}
