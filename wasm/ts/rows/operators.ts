/** Changes of a field that merge with concurrent ones. */
import { isWellFormed } from '../basics/built-in.js';
import { checkObject, invalidOptions } from '../basics/check.js';
import { snapshot } from '../data/codec/snapshot.js';
import type { StoredFile } from '../data/values/stored-file.js';
import type { Scalar, Written } from '../data/values/value-types.js';

export type OperatorKind = 'increment' | 'add' | 'remove' | 'assign' | 'confirm';

/**
 * A change of a field, for `update` and `upsert`. `increment`, `add`, `remove`, `assign` and
 * `confirmed` make one.
 */
export class FieldOperator<Kind extends OperatorKind = OperatorKind, Argument = unknown> {
  readonly kind: Kind;
  readonly argument: Argument;

  /** @internal */
  constructor(kind: Kind, argument: Argument) {
    this.kind = kind;
    this.argument = argument;
    Object.freeze(this);
  }

  get [Symbol.toStringTag](): string {
    return 'FieldOperator';
  }
}

/** The operators that suit a field of the type `V`. */
export type OperatorOf<V> = unknown extends V
  ? FieldOperator
  : V extends number
    ? FieldOperator<'increment', number>
    : V extends ReadonlySet<infer Element>
      ? FieldOperator<'add' | 'remove', readonly Element[]>
      : V extends Scalar | Blob | StoredFile | readonly unknown[] | ReadonlyMap<unknown, unknown>
        ? never
        : FieldOperator<'assign', { readonly [K in keyof V]?: Written<V[K]> | undefined }>;

/**
 * Adds to an integer field; a negative amount subtracts. Concurrent increments add up. A concurrent
 * value of another type hides them.
 */
export function increment(by = 1): FieldOperator<'increment', number> {
  if (Number.isSafeInteger(by)) return new FieldOperator('increment', by || 0);
  throw invalidOptions('increment', `the amount is ${String(by)}; pass an integer between -(2^53 - 1) and 2^53 - 1`);
}

/**
 * Adds texts and numbers to a `Set`. A new element stays if somebody removes it at the same time.
 * Adding one that the set shows already writes nothing, and so prevents no removal. An element
 * may have about 1,000 bytes, less the names of its collection, row and field.
 *
 * The cost of an operator grows with the size of its field, so pass many elements to one call.
 */
export function add<Element extends string | number>(...elements: Element[]): FieldOperator<'add', readonly Element[]> {
  return new FieldOperator('add', checkElements('add', elements));
}

/** Removes texts and numbers from a `Set`. */
export function remove<Element extends string | number>(
  ...elements: Element[]
): FieldOperator<'remove', readonly Element[]> {
  return new FieldOperator('remove', checkElements('remove', elements));
}

/**
 * Sets some properties of a plain object; `undefined` removes one. Concurrent changes of different
 * properties merge. It is the only way to put a file into an object.
 */
export function assign<Properties extends object>(properties: Properties): FieldOperator<'assign', Properties> {
  checkElements(
    'assign',
    checkObject('assign', 'properties', properties).map(([name]) => name),
  );
  return new FieldOperator('assign', snapshot(properties));
}

/**
 * Sets a field, and writes the value even if the field has it already. So if somebody changes the
 * field at the same time, both values stay as a conflict. An equal value without this is skipped,
 * and the other's change wins.
 */
export function confirmed<const Value>(value: Value): FieldOperator<'confirm', Value> {
  return new FieldOperator('confirm', snapshot(value));
}

/** Returns whether `add` and `remove` take a value. */
export function isElement(value: unknown): boolean {
  return typeof value === 'number' || (typeof value === 'string' && isWellFormed(value));
}

function checkElements<Element>(method: string, elements: Element[]): Element[] {
  return elements.map((element) => {
    // A `Set` holds -0 as 0.
    if (isElement(element)) return (element === 0 ? 0 : element) as Element;
    throw invalidOptions(
      method,
      'expected numbers, or texts of whole characters; set the whole field for other values',
    );
  });
}
