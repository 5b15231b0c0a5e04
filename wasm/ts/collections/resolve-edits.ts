/** Turns the edits of a call into those to store, where a validator or an upgrade has a say. */
import { decodeValue } from '../codec/codec.js';
import { areEqual } from '../codec/equal.js';
import { type Fields, NO_FIELDS, own, type RowCell } from '../rows/row-cell.js';
import { filesIn } from '../values/attachments.js';
import { applyEdit, type Edit, toEdit } from './edit.js';
import { fieldsOf, type RowFormat } from './row-format.js';
import type { Upgrade } from './upgrade.js';

/** Returns the row as it is shown, and after the edits: before and after the validator. */
export function checkEdits(method: string, format: RowFormat, cell: RowCell | undefined, edits: readonly Edit[]) {
  const shown = cell ? fieldsOf(format.looseRowOf(cell)) : format.definition.withDefaults(NO_FIELDS);
  const results = new Map(edits.map((edit) => [edit.name, applyEdit(own(shown, edit.name), edit)]));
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
  edits: readonly Edit[],
  isSeen: boolean,
): Edit[] {
  const { shown, results, changed, output } = checkEdits(method, format, cell, edits);
  const resolve = (edit: Edit): Edit | Edit[] => {
    const { name } = edit;
    const isSet = edit.kind === 'set';
    const upgrade = format.definition.upgrades.get(name);
    const stored = cell && own(cell.values, format.definition.storedName(method, name));
    const resolvesConflict = isSet && cell && Object.hasOwn(format.looseRowOf(cell).conflicts, name);
    if (!changed.includes(name) && !resolvesConflict) {
      if (upgrade && stored === undefined) return [];
      // It is still sent, to take back an earlier call that `cell` does not show yet.
      return isSet && !(stored === undefined && format.definition.defaults.has(name)) ? toEdit(name, stored) : edit;
    }
    const result = results.get(name);
    const validated = withOutput(edit, result, own(output, name));
    if (!upgrade || (!isSet && stored !== undefined)) return validated;
    // An operator stores the converted value as its start. That holds no files, and a concurrent
    // `set` hides it, which only different records reveal.
    const isConverted = cell && upgrade.valuesIn(cell).length > 0;
    const needsWhole = !isSet && isConverted && (upgrade.hasRecord(cell) || filesIn(own(shown, name)).length > 0);
    const records = recordEdits(upgrade, seenState(edit, cell), isSet && (isSeen || edit.base !== undefined));
    return [needsWhole ? toEdit(name, own(output, name)) : validated, ...records];
  };
  return edits.flatMap((edit) => [resolve(edit)].flat().map((resolved) => ({ ...resolved, base: edit.base })));
}

/** Returns the state whose old values an edit replaces. A deep copy may predate the present one. */
function seenState({ base }: Edit, present: RowCell | undefined): RowCell | undefined {
  if (typeof base !== 'number') return base ?? present;
  return present && present.at <= base ? present : undefined;
}

export function recordEdits(upgrade: Upgrade | undefined, cell: RowCell | undefined, replacesAll: boolean): Edit[] {
  return upgrade?.recordsFor(cell, replacesAll).map(([record, encodings]) => toEdit(record, encodings)) ?? [];
}

/** Returns an edit that gives the validator's `output` instead of `result`. */
export function withOutput(edit: Edit, result: unknown, output: unknown): Edit {
  if (result === undefined || areEqual(output, result)) return edit;
  if (edit.kind !== 'assign') return toEdit(edit.name, output);
  const assigned = Object.entries(decodeValue(edit.bytes) as Fields);
  const properties = assigned.map(([name, given]) => [name, given === undefined ? given : own(output as Fields, name)]);
  return { ...toEdit(edit.name, Object.fromEntries(properties)), kind: edit.kind };
}
