/** Turns the edits of a call into those to store, where the present row has a say. */
import { decodeValue } from '../data/codec/codec.js';
import { areEqual } from '../data/codec/equal.js';
import { asFile, filesIn } from '../data/values/attachments.js';
import type { RowFormat } from '../definitions/row-format.js';
import { FieldOperator } from '../rows/operators.js';
import { type Fields, NO_FIELDS, own, type RowCell } from '../rows/row-cell.js';
import { applyEdit, baseOfForm, type Edit, objectOfForm, takesItems, toEdit } from './edit.js';
import { toItemEdits } from './item-edits.js';

/** Returns the row as it is shown, and after the edits: before and after the validator. */
export function checkEdits(method: string, format: RowFormat, cell: RowCell | undefined, edits: readonly Edit[]) {
  const shown = cell ? format.unchangedFieldsOf(cell) : format.definition.withDefaults(NO_FIELDS);
  const results = new Map(edits.map(({ name }) => [name, own(shown, name)]));
  for (const edit of edits) {
    const present = results.get(edit.name);
    // A form's 0 is written below any value that has arrived, and changes none.
    if (edit.kind === 'increment' && baseOfForm(edit) && present !== undefined) continue;
    const base = takesItems(present, edit) ? undefined : baseOfForm(edit);
    results.set(edit.name, applyEdit(present === undefined ? objectOfForm(edit) : (base ?? present), edit));
  }
  const present = [...new Map([...Object.entries(shown), ...results])].filter(([, value]) => value !== undefined);
  const input = format.definition.withDefaults(Object.fromEntries(present));
  const changed = [...results.keys()].filter((name) => !cell || !areEqual(results.get(name), own(shown, name)));
  return { shown, results, changed, input, output: format.check(method, input, changed) };
}

/**
 * Returns the edits to store. Writing the present value changes nothing.
 * @param isSeen whether the caller has seen the conflicts of this state
 */
export function resolveEdits(
  method: string,
  format: RowFormat,
  cell: RowCell | undefined,
  given: readonly Edit[],
  isSeen: boolean,
): readonly Edit[] {
  // The engine cannot read the row either. It lets an update repair a damaged field.
  if (cell?.problem !== undefined) return given;
  const edits = cell ? given.flatMap((edit) => toItemEdits(format, cell, edit)) : given;
  const { shown, results, changed, output } = checkEdits(method, format, cell, edits);
  const resolve = (edit: Edit): Edit | Edit[] => {
    const { name } = edit;
    const isSet = edit.kind === 'set';
    const upgrade = format.definition.upgrades.get(name);
    const stored = cell && own(cell.values, format.definition.storedName(method, name));
    const resolvesConflict = isSet && cell && Object.hasOwn(format.looseRowOf(cell).conflicts, name);
    if (!changed.includes(name) && !resolvesConflict && !edit.isConfirmed) {
      if (upgrade && stored === undefined) return [];
      // It is still sent, to take back an earlier call that `cell` does not show yet.
      return isSet && !(stored === undefined && format.definition.defaults.has(name)) ? toEdit(name, stored) : edit;
    }
    if (upgrade && edit.kind === 'increment' && edit.origin?.items?.has(name))
      return upgrade.recordsOfFill(cell).map(([record, encodings]) => toEdit(record, encodings));
    const result = results.get(name);
    const validated = withOutput(edit, result, own(output, name));
    // The records of a form's `add` follow its `remove`.
    const hasSuccessor = edit.kind === 'add' && edit.origin?.items?.has(name);
    if (!upgrade || (!isSet && stored !== undefined) || hasSuccessor) return validated;
    // An operator stores the converted value as its start, which a concurrent `set` hides. Only
    // different records reveal that, so a `set` writes its record even if that stays the same.
    const records = upgrade
      .recordsFor(edit.origin?.opened ?? cell, isSet && (isSeen || edit.origin !== undefined))
      .map(([record, encodings]) => ({ ...toEdit(record, encodings), isConfirmed: isSet }));
    const hasFiles = edit.kind === 'assign' && filesIn(own(shown, name)).length > 0;
    return [hasFiles ? withFiles(validated, own(output, name) as Fields) : validated, ...records];
  };
  const all = edits.flatMap((edit) => [resolve(edit)].flat().map((resolved) => ({ ...resolved, origin: edit.origin })));
  // If the validator transforms a set, both its `add` and its `remove` have become its output.
  return all.filter(({ name, kind }, at) => kind !== 'set' || name !== all[at - 1]?.name);
}

/** Returns an edit that gives the validator's `output` instead of `result`. */
function withOutput(edit: Edit, result: unknown, output: unknown): Edit {
  if (result === undefined || areEqual(output, result)) return edit;
  if (edit.kind !== 'assign') return { ...toEdit(edit.name, output), isConfirmed: edit.isConfirmed };
  const assigned = Object.entries(decodeValue(edit.bytes) as Fields);
  const properties = assigned.map(([name, given]) => [name, given === undefined ? given : own(output as Fields, name)]);
  return toEdit(edit.name, new FieldOperator('assign', Object.fromEntries(properties)));
}

/** Makes an `assign` to a converted object write its files, too. A start cannot hold any. */
function withFiles(edit: Edit, output: Fields): Edit {
  const files = Object.entries(output).filter(([, property]) => asFile(property));
  if (files.length === 0) return toEdit(edit.name, output);
  const properties = { ...Object.fromEntries(files), ...(decodeValue(edit.bytes) as Fields) };
  return toEdit(edit.name, new FieldOperator('assign', properties));
}
