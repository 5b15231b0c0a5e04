/**
 * Turns a form's value into operators, so that it keeps the changes of others. They follow from the
 * form alone, so they are the same whether those changes arrive before the save or after it.
 */
import { isPlainObject } from '../basics/built-in.js';
import { areEqual } from '../data/codec/equal.js';
import { asFile } from '../data/values/attachments.js';
import type { RowFormat } from '../definitions/row-format.js';
import { FieldOperator, increment } from '../rows/operators.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';
import { type Edit, type Items, takesItems, toEdit } from './edit.js';
import { changedProperties, isSetOfElements, type StoredBase } from './form-inputs.js';

/**
 * Returns the operators for the items in which a value differs from any of its bases, or
 * `undefined` if it has to be written whole.
 * @param whole the value with its untouched parts as they are stored
 * @param isMissing whether the first base is that of a missing field
 */
export function itemsOf(
  value: unknown,
  whole: unknown,
  bases: readonly StoredBase[],
  isMissing: boolean,
): Items | undefined {
  const isGuessed = !bases.some(({ isExact }) => isExact);
  // It was typed, or is `Number('')`. As an increment, it gives way to the values of others.
  if (value === 0) return isMissing && isGuessed ? { operators: [increment(0)], base: {} } : undefined;
  const values = bases.map((base, at) => (at === 0 && isMissing ? (base.value ?? emptyLike(value)) : base.value));
  if (isPlainObject(value) && values.every(isPlainObject)) {
    const changed = new Set(bases.flatMap((base) => changedProperties(base, value)));
    const properties = Object.fromEntries(Array.from(changed, (name) => [name, own(whole as Fields, name)]));
    const rest = Object.entries(value).filter(([name, property]) => !changed.has(name) && isItem(property));
    const start = isMissing ? Object.fromEntries(rest) : undefined;
    const stored = (bases.at(-1)?.stored ?? start ?? {}) as Fields;
    // As above: it is written as a fill.
    const isFill = (name: string) => isGuessed && own(value, name) === 0 && own(stored, name) === undefined;
    const base = Object.fromEntries([
      ...Object.entries(stored).filter(([, property]) => isItem(property)),
      ...[...changed].filter(isFill).map((name) => [name, undefined]),
    ]);
    return { operators: [new FieldOperator('assign', properties)], start, base };
  }
  if (!isSetOfElements(value) || !values.every(isSetOfElements)) return undefined;
  const added = [...value].filter((element) => values.some((base) => !base.has(element)));
  const removed = values.flatMap((base) => [...base]).filter((element) => !value.has(element));
  return {
    operators: [new FieldOperator('add', added), new FieldOperator('remove', removed)],
    base: whole as Set<unknown>,
  };
}

/** Returns the edits that write the items of a form's value, if the row takes them. */
export function toItemEdits(format: RowFormat, cell: RowCell, edit: Edit): Edit[] {
  const { name, origin } = edit;
  const items = origin?.items?.get(name);
  if (!origin || !items) return [edit];
  const edits = items.operators.map((operator) => ({ ...toEdit(name, operator), origin }));
  const kind = edits[0]?.kind;
  const { definition } = format;
  if (kind === 'increment')
    return definition.upgrades.has(name) && own(format.looseRowOf(cell), name) !== undefined ? [] : edits;
  const fields: Fields = definition.renamed(cell.values);
  const start = kind === 'assign' ? items.start : new Set();
  let present = own({ [name]: start, ...definition.withDefaults(fields) }, name);
  if (definition.upgrades.has(name) && own(fields, name) === undefined) {
    const [converted, opened] = [cell, origin.opened].map((one) => own(format.unchangedFieldsOf(one), name));
    // The operators would start from an old value that the form has not seen.
    if (!areEqual(converted, opened)) return [edit];
    if (converted !== undefined) present = converted;
  }
  // After a removal, and beside a stored value of another type, the engine goes by the form's base.
  const isByBase = present === undefined || own(fields, name) !== undefined;
  return isByBase || takesItems(present, edits[0] as Edit) ? edits : [edit];
}

function isItem(property: unknown): boolean {
  return property !== undefined && !asFile(property);
}

function emptyLike(value: unknown): unknown {
  return isPlainObject(value) ? {} : new Set();
}
