/** The change of one field, encoded at the call, and its effect on the value that is shown. */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { GossipStoreError } from '../basics/errors.js';
import { firstIndex } from '../basics/first-index.js';
import { decodeValue, encodeValue } from '../data/codec/codec.js';
import { FILE_DEPTH_OF_FIELD, FILE_DEPTH_OF_PROPERTY, UNDEFINED } from '../data/codec/format.js';
import { sortKeys } from '../data/codec/key-order.js';
import { attach, attachedTo } from '../data/values/attachments.js';
import { compareBytes } from '../queries/sort-key.js';
import type { FieldOperator, OperatorKind } from '../rows/operators.js';
import type { Fields, RowCell } from '../rows/row-cell.js';
import type { Receipt } from '../writes/history.js';

/** The sets that edits have made. A further edit need not sort them again. */
const SORTED = new WeakSet<object>();

export interface Edit {
  /** The name of the field in the application. */
  readonly name: string;
  readonly kind: 'set' | Exclude<OperatorKind, 'confirm'>;
  /** The encoded value or argument. */
  readonly bytes: Uint8Array;
  /** For `set`: whether it is written even if the field has this value. */
  readonly isConfirmed?: boolean | undefined;
  readonly origin?: Origin | undefined;
}

/** The form or the editor that makes an edit. */
export interface Origin {
  /** The row that it has opened with. The edit replaces only its values, and this device's own. */
  readonly opened: RowCell;
  /** The fields that are written item by item. */
  readonly items?: ReadonlyMap<string, Items>;
  /** Set when the edit is sent. */
  receipt?: Receipt | undefined;
}

/** The operators that take the place of a form's value. */
export interface Items {
  readonly operators: readonly FieldOperator[];
  /** The other properties of an object. They complete it if the field is missing. */
  readonly start?: Fields | undefined;
  /** As `base` of the engine's `FieldChange`. */
  readonly base?: Fields | Set<unknown>;
}

/** Returns the object or set whose items a form changes. The 0 of a form has an empty one. */
export function baseOfForm({ name, kind, origin }: Edit): Items['base'] {
  return kind === 'set' ? undefined : origin?.items?.get(name)?.base;
}

/** Returns whether a value is of the type that an operator on items changes. */
export function takesItems(value: unknown, { kind }: Edit): boolean {
  return kind === 'assign' ? isPlainObject(value) : classOf(value) === 'Set';
}

/** Returns the value that a form's edit applies to if its field is missing. */
export function startOfForm({ name, kind, origin }: Edit): Fields | undefined {
  return kind === 'assign' ? origin?.items?.get(name)?.start : undefined;
}

/** As `startOfForm`, also if the object was removed since the form opened: its rest returns. */
export function objectOfForm(edit: Edit): unknown {
  return edit.kind === 'assign' ? (startOfForm(edit) ?? baseOfForm(edit)) : undefined;
}

/** Encodes a value or an operator. Throws if it cannot be stored. */
export function toEdit(name: string, change: unknown): Edit {
  const { kind, argument } = isOperator(change) ? change : ({ kind: 'set', argument: change } as const);
  // Inside an object, as it is stored: so `undefined` is allowed, and errors name the field.
  const wrapped = encodeValue({ [name]: argument }, kind === 'assign' ? FILE_DEPTH_OF_PROPERTY : FILE_DEPTH_OF_FIELD);
  const bytes = attach(wrapped.subarray(1 + encodeValue(name).length), attachedTo(wrapped));
  return kind === 'confirm' ? { name, kind: 'set', bytes, isConfirmed: true } : { name, kind, bytes };
}

export function isOperator(change: unknown): change is FieldOperator {
  return classOf(change) === 'FieldOperator';
}

/** Returns the value that a field has after an edit. Throws if the edit does not suit its type. */
export function applyEdit(value: unknown, { name, kind, bytes }: Edit): unknown {
  const argument = bytes.length === 1 && bytes[0] === UNDEFINED ? undefined : decodeValue(bytes);
  if (kind === 'set') return argument;
  if (kind === 'increment') return incremented(name, value === undefined ? 0 : value, argument as number);
  if (kind === 'assign') {
    if (value !== undefined && !isPlainObject(value)) throw wrongType(name, 'a plain object');
    const changed = Object.entries(argument as object);
    if (value === undefined && changed.every(([, property]) => property === undefined)) return undefined;
    const [before, given] = [(value ?? {}) as Fields, new Map(changed)];
    const added = [...given.keys()].filter((key) => !Object.hasOwn(before, key));
    const properties: [string, unknown][] = [];
    // In the order that they will be stored in.
    for (const key of sortKeys([...Object.keys(before), ...added])) {
      if (!given.has(key)) properties.push([key, before[key]]);
      else if (given.get(key) !== undefined) properties.push([key, given.get(key)]);
    }
    return Object.fromEntries(properties);
  }
  if (value !== undefined && classOf(value) !== 'Set') throw wrongType(name, 'a Set');
  const [only, ...others] = argument as unknown[];
  if (kind === 'add' && others.length === 0 && only !== undefined && SORTED.has(value as object))
    return withElement(value as Set<unknown>, only);
  const elements = new Set(value as Set<unknown> | undefined);
  const sizeBefore = elements.size;
  for (const element of argument as unknown[]) elements[kind === 'add' ? 'add' : 'delete'](element);
  if (elements.size === sizeBefore) return value;
  return asSorted(kind === 'remove' && SORTED.has(value as object) ? elements : sorted(elements));
}

/** Adds an element at its place in a sorted set, by binary search. */
function withElement(set: Set<unknown>, element: unknown): Set<unknown> {
  if (set.has(element)) return set;
  const elements = [...set];
  const key = keyOfElement(element);
  const at = firstIndex(elements, (other) => keyOfElement(other) >= key);
  elements.splice(at, 0, element);
  return asSorted(new Set(elements));
}

function asSorted(set: Set<unknown>): Set<unknown> {
  SORTED.add(set);
  return set;
}

function keyOfElement(element: unknown): string {
  return encodeValue([element]).reduce((text, byte) => text + String.fromCharCode(byte), '');
}

function incremented(name: string, value: unknown, amount: number): number {
  if (!Number.isSafeInteger(value)) {
    throw new GossipStoreError('NotACounter', `the field "${name}" holds no integer; set it to one first`);
  }
  // The engine writes nothing for 0, so -0 stays.
  const sum = (value as number) + (amount || -0);
  if (Number.isSafeInteger(sum)) return sum;
  throw new GossipStoreError('TooLarge', `the field "${name}" would be beyond 2^53; set it to a smaller number`);
}

/** Sorts a set as the engine does when it merges one: by the encodings of the elements. */
export function sorted(elements: ReadonlySet<unknown>): Set<unknown> {
  const keyed = Array.from(elements, (element) => ({ element, key: keyOfElement(element) }));
  return new Set(keyed.sort((a, b) => compareBytes(a.key, b.key)).map(({ element }) => element));
}

function wrongType(name: string, expected: string): GossipStoreError {
  return new GossipStoreError('InvalidRow', `the field "${name}" does not hold ${expected}; set it to one first`);
}
