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

export function isSetOfElements(value: unknown): value is Set<unknown> {
  return classOf(value) === 'Set' && [...(value as Set<unknown>)].every(isElement);
}

export function changedProperties({ value, isExact }: Base, input: Fields): string[] {
  const before = (value ?? {}) as Fields;
  const names = Object.keys({ ...before, ...input });
  return names.filter((name) => !isUnchanged({ value: own(before, name), isExact }, own(input, name)));
}

/** As `areEqual`. Inputs such as checkboxes do not keep the order of a set. */
export function isSame(one: unknown, other: unknown): boolean {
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
