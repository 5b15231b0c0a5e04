import { checkText, invalidOptions } from '../basics/check.js';
import { idKey } from '../hosts/requests/row-request.js';
import { compareBytes, sortKey, TEXT } from './sort-key.js';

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

  /** @param values the values of the keys before the id */
  positionOf(values: readonly unknown[], id: string): string {
    let position = '';
    for (const value of values) {
      const isCollated = this.#collator && typeof value === 'string';
      position += (isCollated ? TEXT + value.replaceAll(SEPARATOR, '\ufffd') : sortKey(value)) + SEPARATOR;
    }
    return position + idKey(id);
  }

  /** Returns whether two values of the first key are texts, and the first one is shown later. */
  isTextAfter(one: unknown, other: unknown): boolean {
    if (!this.#collator || typeof one !== 'string' || typeof other !== 'string') return false;
    if (one.includes(SEPARATOR) || other.includes(SEPARATOR)) return false;
    return this.#collator.compare(one, other) * (this.#keys[0]?.isDescending ? -1 : 1) > 0;
  }

  readonly compare = (a: string, b: string): number => {
    let [ours, theirs] = [0, 0];
    for (const { name, isDescending } of this.#keys) {
      const one = a.slice(ours, name === 'id' ? undefined : a.indexOf(SEPARATOR, ours));
      const other = b.slice(theirs, name === 'id' ? undefined : b.indexOf(SEPARATOR, theirs));
      const areTexts = name !== 'id' && one[0] === TEXT && other[0] === TEXT;
      const order =
        areTexts && this.#collator ? this.#collator.compare(one.slice(1), other.slice(1)) : compareBytes(one, other);
      if (order !== 0) return isDescending ? -order : order;
      ours += one.length + 1;
      theirs += other.length + 1;
    }
    return 0;
  };
}
