/**
 * Finds the fields that a person has changed in a copy of a row, such as `{ ...row, title }`.
 *
 * A form opens with `{ title: 'Lunch', cents: 6000 }`. Another member sets `cents` to 7500, and
 * then the person saves `{ title: 'Dinner', cents: 6000 }`. Compared with the present row, both
 * fields differ. Compared with the *base*, which is the row that the form has copied, only `title`
 * does.
 *
 * The form may stay open, and the person may return to 'Lunch'. That equals the base, but is a
 * change. So a field that the form has saved is compared with the saved value instead.
 */
import { isPlainObject } from '../built-in.js';
import { areEqual, areEqualBytes } from '../codec/equal.js';
import { type Fields, isMutated, own, type RowCell } from '../rows/row-cell.js';
import { attachedTo } from '../values/attachments.js';
import { applyEdit, type Edit } from './edit.js';

/** The saves of one field. */
interface Saves {
  /** How many are under way. Until they end, it is unknown which value the row has. */
  pending: number;
  /** The last one that was stored. */
  stored?: Edit;
}

/** For each base, the saves of its copies by field. */
const savesOfBases = new WeakMap<RowCell, Map<string, Saves>>();

/**
 * Returns the edits of a copy, in which those that the person has not made have `isUnchanged`.
 * @param edits one for each field of `copy`
 * @param row the application's row for `base`
 */
export function markUnchanged(edits: readonly Edit[], copy: Fields, base: RowCell, row: Fields): Edit[] {
  const isAsInBase = ({ name, kind }: Edit) =>
    kind === 'set' && areEqual(copy[name], own(row, name)) && !isMutated(own(row, name));
  const savesOf = ({ name }: Edit) => {
    const saves = savesOfBases.get(base)?.get(name);
    return saves && (saves.pending > 0 || saves.stored) ? saves : undefined;
  };
  // A checkbox beside the form may copy the same row. A save that changes a field, and repeats none
  // of the earlier changes, comes from such another place. It must not take those changes back.
  const differing = edits.filter((edit) => !isAsInBase(edit));
  if (differing.length > 0 && !differing.some(savesOf)) savesOfBases.delete(base);

  return edits.map((edit) => {
    const { pending = 0, stored } = savesOf(edit) ?? {};
    if (edit.kind !== 'set' || pending > 0) return edit;
    // The encoding of a new file does not identify its content yet.
    const isUnchanged = stored ? areEqualBytes(stored.bytes, edit.bytes) && !attachedTo(edit.bytes) : isAsInBase(edit);
    const before = stored ? applyEdit(undefined, stored) : own(row, edit.name);
    const isCount = Number.isSafeInteger(before) && Number.isSafeInteger(copy[edit.name]);
    return { ...edit, isUnchanged, from: isCount ? (before as number) : undefined };
  });
}

/** Notes that edits are being saved. Returns the function that takes the outcome. */
export function beginSave(edits: readonly Edit[]): (isStored: boolean) => void {
  const begun = edits.flatMap((edit) => {
    const { base, name, kind, isUnchanged } = edit;
    if (typeof base !== 'object' || kind !== 'set' || isUnchanged) return [];
    const fields = savesOfBases.get(base) ?? new Map<string, Saves>();
    const saves = fields.get(name) ?? { pending: 0 };
    savesOfBases.set(base, fields.set(name, saves));
    saves.pending += 1;
    return { edit, saves };
  });
  return (isStored) => {
    for (const { edit, saves } of begun) {
      saves.pending -= 1;
      if (isStored) saves.stored = edit;
    }
  };
}

/** Calls `beginSave`, with the outcome of a write. Returns that write. */
export function trackSave(edits: readonly Edit[], written: Promise<void>): Promise<void> {
  if (!edits.some(({ base }) => base)) return written;
  const end = beginSave(edits);
  written.then(
    () => end(true),
    () => end(false),
  );
  return written;
}

/**
 * Returns whether a field of a copy has the winner of one of its conflicts. Repeating that value is
 * no choice among the values.
 */
export function repeatsWinner({ conflicts }: Fields, name: string, value: unknown): boolean {
  const siblings = isPlainObject(conflicts) ? own(conflicts, name) : undefined;
  return Array.isArray(siblings) && areEqual(siblings[0]?.value, value);
}
