/** Finds the items of an array from which a form's inputs were filled. */
import { isPlainObject } from '../basics/built-in.js';
import type { Fields } from '../rows/row-cell.js';
import { type Base, changedProperties, isSame, isUnchanged } from './form-inputs.js';

type Test = (item: Base, input: unknown) => boolean;

/** An equal item is preferred to one that an input may have read so. */
const UNTOUCHED: readonly Test[] = [(item, input) => isSame(item.value, input), isUnchanged];

/**
 * Returns for each input the index of its item, unless it is new or that is in doubt. The person
 * may have added, removed, moved and edited items.
 */
export function matchItems(items: readonly Base[], inputs: readonly unknown[]): (number | undefined)[] {
  const found: (number | undefined)[] = inputs.map(() => undefined);
  const free = new Set(items.keys());
  const passes = (test: Test, item: number, at: number) => free.has(item) && test(items[item] as Base, inputs[at]);
  const take = (item: number, at: number) => {
    found[at] = item;
    free.delete(item);
  };
  const unmatched = () => [...inputs.keys()].filter((at) => found[at] === undefined);

  for (const test of UNTOUCHED) {
    const takeRun = (places: number[], shift: number) => {
      for (const at of places) {
        if (!passes(test, at + shift, at)) return;
        take(at + shift, at);
      }
    };
    takeRun(unmatched(), 0);
    takeRun(unmatched().reverse(), items.length - inputs.length);
  }
  const alike = groupBy(free, (item) => outline(items[item]?.value));
  const isEquallyLong = items.length === inputs.length;
  for (const at of isEquallyLong ? unmatched() : []) if (passes(isUnchanged, at, at)) take(at, at);
  for (const test of UNTOUCHED) {
    for (const at of unmatched()) {
      const item = alike.get(outline(inputs[at]))?.find((item) => passes(test, item, at));
      if (item !== undefined) take(item, at);
    }
  }
  if (isEquallyLong && found.every((item, at) => (item ?? at) === at)) return [...inputs.keys()];

  // An edited item is known by a property that no other has.
  const owners = groupBy(
    [...free].flatMap((item) => outlinesOfProperties(items[item]?.value).map((property) => ({ property, item }))),
    ({ property }) => property,
  );
  const claims = unmatched().flatMap((at) => {
    const known = outlinesOfProperties(inputs[at]).map((property) => owners.get(property) ?? []);
    const candidates = new Set(known.flatMap((all) => (all.length === 1 ? all.map(({ item }) => item) : [])));
    const likely = [...candidates].filter((item) => passes(keepsMost, item, at));
    return likely.length === 1 ? likely.map((item) => ({ item, at })) : [];
  });
  for (const [item, [claim, rival]] of groupBy(claims, ({ item }) => item)) if (claim && !rival) take(item, claim.at);
  return found;
}

function keepsMost(item: Base, input: unknown): boolean {
  const names = Object.keys({ ...(item.value as Fields), ...(input as Fields) });
  return 2 * changedProperties(item, input as Fields).length < names.length;
}

/** Returns a text that a value shares with everything that an untouched input may read for it. */
function outline(value: unknown): string {
  if (typeof value === 'string') return value.replace(/[\r\n]/g, '');
  if (value === true || Number.isFinite(value)) return String(value);
  return Array.isArray(value) ? value.map(outline).join('') : outlinesOfProperties(value).sort().join('');
}

function outlinesOfProperties(value: unknown): string[] {
  return Object.entries(isPlainObject(value) ? value : {}).flatMap(([name, property]) => {
    const text = outline(property);
    return text ? [`${name}:${text}`] : [];
  });
}

/** As `Map.groupBy`, which the oldest supported browsers lack. */
function groupBy<T, K>(values: Iterable<T>, keyOf: (value: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const value of values) {
    const key = keyOf(value);
    if (!groups.get(key)?.push(value)) groups.set(key, [value]);
  }
  return groups;
}
