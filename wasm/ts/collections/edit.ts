/** The change of one field, encoded at the call, and its effect on the value that is shown. */
import { classOf, isPlainObject } from '../built-in.js';
import { decodeValue, encodeValue } from '../codec/codec.js';
import { FILE_DEPTH_IN_ROW, FILES_ANYWHERE, UNDEFINED } from '../codec/format.js';
import { GossipStoreError } from '../errors.js';
import type { FieldOperator, OperatorKind } from '../rows/operators.js';
import type { RowCell } from '../rows/row-cell.js';
import { attach, attachedTo } from '../values/attachments.js';
import { compareBytes } from './sort-key.js';

export interface Edit {
  /** The name of the field in the application. */
  readonly name: string;
  readonly kind: 'set' | OperatorKind;
  /** The encoded value or argument. */
  readonly bytes: Uint8Array;
  /**
   * For a field of a copied row: the state that the copy shows. The edit replaces only its values.
   * Of a deep copy, only the `updatedAt` is known.
   */
  readonly base?: RowCell | number | undefined;
  /** Whether the field is as in `base`. Only an upsert that creates the row writes it then. */
  readonly isUnchanged?: boolean;
  /** For an integer: the one that the form has shown. Increments since then are kept. */
  readonly from?: number | undefined;
}

/** Encodes a value or an operator. Throws if it cannot be stored. */
export function toEdit(name: string, change: unknown): Edit {
  const operator = classOf(change) === 'FieldOperator' ? (change as FieldOperator) : undefined;
  // Inside an object, as it is stored: so `undefined` is allowed, and errors name the field.
  const wrapped = encodeValue({ [name]: operator ? operator.argument : change }, FILE_DEPTH_IN_ROW);
  const bytes = attach(wrapped.subarray(1 + encodeValue(name).length), attachedTo(wrapped));
  return { name, kind: operator?.kind ?? 'set', bytes };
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
    const properties = new Map([...Object.entries(value ?? {}), ...changed]);
    for (const [key, property] of changed) if (property === undefined) properties.delete(key);
    // Encoded and decoded, for the order of the properties that they will be stored in.
    return decodeValue(encodeValue(Object.fromEntries(properties), FILES_ANYWHERE));
  }
  if (value !== undefined && classOf(value) !== 'Set') throw wrongType(name, 'a Set');
  const elements = new Set(value as Set<unknown> | undefined);
  const sizeBefore = elements.size;
  for (const element of argument as unknown[]) elements[kind === 'add' ? 'add' : 'delete'](element);
  return elements.size === sizeBefore ? value : sorted(elements);
}

function incremented(name: string, value: unknown, amount: number): number {
  if (!Number.isSafeInteger(value) || Object.is(value, -0)) {
    throw new GossipStoreError('NotACounter', `the field "${name}" holds no integer; set it to one first`);
  }
  const sum = (value as number) + amount;
  if (Number.isSafeInteger(sum)) return sum;
  throw new GossipStoreError('TooLarge', `the field "${name}" would be beyond 2^53; set it to a smaller number`);
}

/** Sorts a set as the engine does when it merges one: by the encodings of the elements. */
function sorted(elements: ReadonlySet<unknown>): Set<unknown> {
  const keyed = Array.from(elements, (element) => {
    const key = encodeValue([element]).reduce((text, byte) => text + String.fromCharCode(byte), '');
    return { element, key };
  });
  return new Set(keyed.sort((a, b) => compareBytes(a.key, b.key)).map(({ element }) => element));
}

function wrongType(name: string, expected: string): GossipStoreError {
  return new GossipStoreError('InvalidRow', `the field "${name}" does not hold ${expected}; set it to one first`);
}
