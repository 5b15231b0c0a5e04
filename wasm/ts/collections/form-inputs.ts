/** Tells whether a person has changed an input, although it may not hold its field's value. */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { areEqual } from '../data/codec/equal.js';
import { asFile } from '../data/values/attachments.js';
import { isElement } from '../rows/operators.js';
import { type Fields, own } from '../rows/row-cell.js';
import { sorted } from './edit.js';

/** A value that an input has had. */
export interface Base {
  readonly value: unknown;
  /** Whether it was read from the input. Otherwise it is the row's, and was only put into it. */
  readonly isExact: boolean;
}

/** A base, with the value that the row had for it. */
export interface StoredBase extends Base {
  readonly stored: unknown;
}

const SECOND_MS = 1_000;
const MINUTE_MS = 60_000;

export function isUnchanged(base: Base, input: unknown): boolean {
  const { value, isExact } = base;
  if (isSame(value, input) || isEmptyFileInput(input)) return true;
  if (isPlainObject(input) && (isPlainObject(value) || (!isExact && (value ?? null) === null)))
    return changedProperties(base, input).length === 0;
  if (isExact) return false;
  if (Array.isArray(value) && Array.isArray(input))
    return value.length === input.length && value.every((item, i) => isUnchanged({ value: item, isExact }, input[i]));
  return isReadAs(value, input);
}

/** Returns a value to write: the input, with the stored value of each untouched part. */
export function withUntouched(bases: readonly StoredBase[], input: unknown): unknown {
  const { value, stored } = bases.at(-1) as StoredBase;
  if (bases.every((base) => isUnchanged(base, input))) return stored;
  const partAt = (key: string) =>
    withUntouched(
      bases.map((base) => partOf(base, key)),
      own(input as Fields, key),
    );
  const all = [input, ...bases.flatMap((base) => [base.value, base.stored])];
  if (all.every(isPlainObject)) {
    const properties = Object.keys({ ...(input as Fields), ...(stored as Fields) }).map((name) => [name, partAt(name)]);
    return Object.fromEntries(properties.filter(([, property]) => property !== undefined));
  }
  if (Array.isArray(input) && Array.isArray(value) && Array.isArray(stored) && value.length === stored.length) {
    const items = value.map((_, at) => partOf(bases.at(-1) as StoredBase, String(at)));
    return basesOfItems(items, input).map((base, at) => (base ? withUntouched([base], input[at]) : input[at]));
  }
  if (!all.every(isSetOfElements)) return input;
  const withoutInput = [...(stored as Set<unknown>)].filter((element) => !(value as Set<unknown>).has(element));
  return new Set([...(input as Set<unknown>), ...withoutInput]);
}

export function isSetOfElements(value: unknown): value is Set<unknown> {
  return classOf(value) === 'Set' && [...(value as Set<unknown>)].every(isElement);
}

export function changedProperties({ value, isExact }: Base, input: Fields): string[] {
  const before = (value ?? {}) as Fields;
  const names = Object.keys({ ...before, ...input });
  return names.filter((name) => !isUnchanged({ value: own(before, name), isExact }, own(input, name)));
}

function partOf({ value, stored, isExact }: StoredBase, key: string): StoredBase {
  return { value: own(value as Fields, key), stored: own(stored as Fields, key), isExact };
}

/**
 * Returns for each input of an array the item that it was filled from, if any. The person may have
 * added, removed, moved and edited items.
 */
function basesOfItems(items: readonly StoredBase[], inputs: readonly unknown[]): (StoredBase | undefined)[] {
  const free = new Set(items);
  const take = (item: StoredBase | undefined) => (item && free.delete(item) ? item : undefined);
  const [first, last] = [0, items.length - inputs.length].map((shift) => (input: unknown, at: number) => {
    const item = items[at + shift];
    return item && isUnchanged(item, input) ? item : undefined;
  });
  const anywhere = (input: unknown) => items.find((item) => free.has(item) && isUnchanged(item, input));
  const mostAlike = (input: unknown, at: number) => {
    let best = { item: items.length === inputs.length ? items[at] : undefined, count: 0 };
    for (const item of isPlainObject(input) ? free : []) {
      const count = isPlainObject(item.value) ? keptProperties(item, input as Fields) : 0;
      if (count > best.count || (count === best.count && count > 0 && item === items[at])) best = { item, count };
    }
    return best.item;
  };
  const found: (StoredBase | undefined)[] = inputs.map(() => undefined);
  // Most items keep their distance from one end, so few are searched for.
  for (const find of [first, last, anywhere, mostAlike])
    for (const [at, input] of inputs.entries()) found[at] ??= take(find?.(input, at));
  return found;
}

function keptProperties(base: Base, input: Fields): number {
  return Object.keys({ ...(base.value as Fields), ...input }).length - changedProperties(base, input).length;
}

/** As `areEqual`. Inputs such as checkboxes do not keep the order of a set. */
function isSame(one: unknown, other: unknown): boolean {
  const areSets = classOf(one) === 'Set' && classOf(other) === 'Set';
  return areSets ? areEqual(sorted(one as Set<unknown>), sorted(other as Set<unknown>)) : areEqual(one, other);
}

/** `FormData` has this file for an input without a choice. */
function isEmptyFileInput(input: unknown): boolean {
  const file = asFile(input);
  return file?.name === '' && file.size === 0 && file.type === 'application/octet-stream';
}

/** Returns whether an untouched input reads `input` after `stored` was put into it. */
function isReadAs(stored: unknown, input: unknown): boolean {
  if (stored === undefined || stored === null) {
    // Beside `null`, `false` is one of three answers.
    if (input === false) return stored === undefined;
    return [undefined, null, '', Number.NaN, new Date(Number.NaN), [], new Set()].some((one) => areEqual(one, input));
  }
  // A textarea normalises line breaks, and a text input strips them (HTML, "value sanitization").
  if (typeof stored === 'string')
    return ['\n', '\r\n', ''].some((lineBreak) => stored.replace(/\r\n?|\n/g, lineBreak) === input);
  if (classOf(stored) !== 'Date' || classOf(input) !== 'Date') return false;
  const time = Number(stored);
  const days = [new Date(time).setUTCHours(0, 0, 0, 0), new Date(time).setHours(0, 0, 0, 0)];
  return [...days, ...[MINUTE_MS, SECOND_MS].map((unit) => Math.floor(time / unit) * unit)].includes(Number(input));
}
