/**
 * Turns a form's value into operators, so that it keeps the changes of others. They follow from the
 * form alone, so they are the same whether those changes arrive before the save or after it.
 */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { areEqual } from '../data/codec/equal.js';
import { asFile } from '../data/values/attachments.js';
import type { RowFormat } from '../definitions/row-format.js';
import { FieldOperator, increment } from '../rows/operators.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';
import { type Edit, type Items, toEdit } from './edit.js';
import { type Base, changedProperties, isSetOfElements } from './form-inputs.js';

/**
 * Returns the operators for the items in which a value differs from any of its bases, or
 * `undefined` if it has to be written whole.
 * @param whole the value with its untouched parts as they are stored
 * @param isMissing whether the first base is that of a missing field
 */
export function itemsOf(value: unknown, whole: unknown, bases: readonly Base[], isMissing: boolean): Items | undefined {
  const isGuessed = !bases.some(({ isExact }) => isExact);
  // It was typed, or is `Number('')`. As an increment, it gives way to the values of others.
  if (value === 0) return isMissing && isGuessed ? { operators: [increment(0)] } : undefined;
  const values = bases.map((base, at) => (at === 0 && isMissing ? (base.value ?? emptyLike(value)) : base.value));
  if (isPlainObject(value) && values.every(isPlainObject)) {
    const changed = new Set(bases.flatMap((base) => changedProperties(base, value)));
    // As above. Of a missing object, the start gives way to the values of others.
    const zeros = isMissing && isGuessed ? [...changed].filter((name) => own(value, name) === 0) : [];
    if (zeros.length < changed.size) for (const name of zeros) changed.delete(name);
    const properties = Object.fromEntries(Array.from(changed, (name) => [name, own(whole as Fields, name)]));
    const rest = Object.entries(value).filter(([name, property]) => !changed.has(name) && !asFile(property));
    return {
      operators: [new FieldOperator('assign', properties)],
      start: isMissing ? Object.fromEntries(rest) : undefined,
    };
  }
  if (!isSetOfElements(value) || !values.every(isSetOfElements)) return undefined;
  const added = [...value].filter((element) => values.some((base) => !base.has(element)));
  const removed = values.flatMap((base) => [...base]).filter((element) => !value.has(element));
  return { operators: [new FieldOperator('add', added), new FieldOperator('remove', removed)] };
}

/** Returns the edits that write the items of a form's value, if the row takes them. */
export function toItemEdits(format: RowFormat, cell: RowCell, edit: Edit): Edit[] {
  const { name, origin } = edit;
  const items = origin?.items?.get(name);
  if (!origin || !items) return [edit];
  const edits = items.operators.map((operator) => ({ ...toEdit(name, operator), origin }));
  const kind = edits[0]?.kind;
  if (kind === 'increment') return own(format.looseRowOf(cell), name) === undefined ? edits : [];
  const { definition } = format;
  const fields: Fields = definition.renamed(cell.values);
  const start = kind === 'assign' ? items.start : new Set();
  let present = own({ [name]: start, ...definition.withDefaults(fields) }, name);
  if (definition.upgrades.has(name) && own(fields, name) === undefined) {
    const [converted, opened] = [cell, origin.opened].map((one) => own(format.unchangedFieldsOf(one), name));
    // The operators would start from an old value that the form has not seen.
    if (!areEqual(converted, opened)) return [edit];
    if (converted !== undefined) present = converted;
  }
  // Otherwise somebody has changed the field's type.
  return (kind === 'assign' ? isPlainObject(present) : classOf(present) === 'Set') ? edits : [edit];
}

function emptyLike(value: unknown): unknown {
  return isPlainObject(value) ? {} : new Set();
}
