/** Turns a form's new set or object into operators, so that it keeps the items of others. */
import { classOf, isPlainObject } from '../basics/built-in.js';
import { decodeValue } from '../data/codec/codec.js';
import { areEqual } from '../data/codec/equal.js';
import type { RowFormat } from '../definitions/row-format.js';
import { FieldOperator, isElement } from '../rows/operators.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';
import { applyEdit, type Edit, sorted, toEdit } from './edit.js';

/** Returns the edits that write the changed items of a value, or else the edit itself. */
export function toItemEdits(format: RowFormat, cell: RowCell, edit: Edit): Edit[] {
  const { name, origin } = edit;
  const bases = origin?.bases?.get(name);
  if (!origin || !bases) return [edit];
  const { definition } = format;
  const fields = definition.renamed(cell.values);
  const present = own(definition.upgrades.has(name) ? fields : definition.withDefaults(fields), name);
  const value = decodeValue(edit.bytes);
  // Somebody has removed the field or changed its type, or it is only converted from an old one.
  if (classOf(present) !== classOf(value)) return [edit];
  const edits = operatorsOf(value, bases).map((operator) => ({ ...toEdit(name, operator), origin }));
  // Only a whole value resolves a conflict.
  const resolvesConflict = [origin.opened, cell].every((one) => own(format.looseRowOf(one).conflicts, name));
  return resolvesConflict ? [{ ...toEdit(name, edits.reduce(applyEdit, present)), origin }] : edits;
}

/** Returns whether operators can turn each of these values into the others. */
export function haveItems(values: readonly unknown[]): boolean {
  const isSetOfElements = (value: unknown) => classOf(value) === 'Set' && [...(value as Set<unknown>)].every(isElement);
  return values.every(isPlainObject) || values.every(isSetOfElements);
}

/** As `areEqual`. Inputs such as checkboxes do not keep the order of a set. */
export function isSame(one: unknown, other: unknown): boolean {
  const areSets = classOf(one) === 'Set' && classOf(other) === 'Set';
  return areSets ? areEqual(sorted(one as Set<unknown>), sorted(other as Set<unknown>)) : areEqual(one, other);
}

/** Returns the operators for the items in which a value differs from any of its bases. */
export function operatorsOf(value: unknown, bases: readonly unknown[]): FieldOperator[] {
  if (isPlainObject(value)) {
    const objects = bases as Fields[];
    const names = [value, ...objects].flatMap(Object.keys);
    const changed = names.filter((name) => objects.some((base) => !isSame(own(base, name), own(value, name))));
    return [new FieldOperator('assign', Object.fromEntries(changed.map((name) => [name, own(value, name)])))];
  }
  const elements = value as Set<unknown>;
  const sets = bases as Set<unknown>[];
  const added = [...elements].filter((element) => sets.some((base) => !base.has(element)));
  const removed = sets.flatMap((base) => [...base]).filter((element) => !elements.has(element));
  return [new FieldOperator('add', added), new FieldOperator('remove', removed)];
}
