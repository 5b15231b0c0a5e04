/** Keeps the stored values of the inputs that a person has not changed. */
import { isPlainObject } from '../basics/built-in.js';
import { type Fields, own } from '../rows/row-cell.js';
import { matchItems } from './array-items.js';
import { isSetOfElements, isUnchanged, type StoredBase } from './form-inputs.js';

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
    return matchItems(items, input).map((item, at) =>
      item === undefined ? input[at] : withUntouched([items[item] as StoredBase], input[at]),
    );
  }
  if (!all.every(isSetOfElements)) return input;
  const withoutInput = [...(stored as Set<unknown>)].filter((element) => !(value as Set<unknown>).has(element));
  return new Set([...(input as Set<unknown>), ...withoutInput]);
}

function partOf({ value, stored, isExact }: StoredBase, key: string): StoredBase {
  return { value: own(value as Fields, key), stored: own(stored as Fields, key), isExact };
}
