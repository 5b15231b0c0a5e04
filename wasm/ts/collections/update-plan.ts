/**
 * Pure functions that plan an update from the tab's knowledge of its row: the need to read first,
 * the versions to replace, and the optimistic results for views.
 */
import { encodeValue } from '../data/codec/codec.js';
import { areEqual } from '../data/codec/equal.js';
import { asFile, filesIn } from '../data/values/attachments.js';
import type { CollectionDefinition } from '../definitions/collection-definition.js';
import type { RowFormat } from '../definitions/row-format.js';
import { isRecord } from '../definitions/upgrade.js';
import type { EncodedChange } from '../gossipstore.js';
import { type Fields, own, type Result, type RowCell, versionOf } from '../rows/row-cell.js';
import { applyEdit, baseOfForm, type Edit, objectOfForm, startOfForm } from './edit.js';
import { resolveEdits } from './resolve-edits.js';

export type UpdateMethod = 'update' | 'upsert';

export interface Knowledge {
  /** The row that the results start from. Without one, there are none. */
  readonly shown?: RowCell | undefined;
  /** The row as the caller has seen it. The update replaces these values. */
  readonly seen?: RowCell | undefined;
  /** The version at which a read has returned the row's conflicts. */
  readonly readVersion?: string | undefined;
}

export interface Planned {
  readonly edits: readonly Edit[];
  /** The edits for the engine, each with the version to replace. */
  readonly changes: EncodedChange[];
  /** The resulting values of the fields that differ from `shown`. */
  readonly results: readonly Result[];
}

/** With `guessThenRead`, the results are optimistic, and the stored row decides the write. */
export type UpdatePlan = { readonly route: 'readFirst' } | (Planned & { readonly route: 'send' | 'guessThenRead' });

/**
 * Plans an update outside a transaction. Throws if the seen row is known to refuse it.
 * @param isBusy whether an earlier call waits, so that views do not show it yet
 */
export function planUpdate(
  format: RowFormat,
  method: UpdateMethod,
  edits: readonly Edit[],
  known: Knowledge,
  isBusy: boolean,
): UpdatePlan {
  const { definition } = format;
  if (!needsRow(definition, method, edits)) return { route: 'send', ...planChanges(format, edits, known) };
  if (!known.seen) return { route: 'readFirst' };
  // An insert that the engine has not confirmed may find its id taken.
  const mayLag = isBusy || known.seen.version === undefined;
  let resolved: readonly Edit[];
  try {
    resolved = resolveEdits(method, format, known.seen, edits, true);
  } catch (error) {
    // An earlier call that views do not show yet may make the change valid.
    if (mayLag) return { route: 'readFirst' };
    throw error;
  }
  // Such a call may also have written a field that seems converted.
  const isDropped = ({ name, kind }: Edit) => !resolved.some((edit) => edit.name === name && edit.kind === kind);
  if (edits.some((edit) => definition.upgrades.has(edit.name) && isDropped(edit))) return { route: 'readFirst' };
  const route = mayLag && dependsOnValues(definition, edits) ? 'guessThenRead' : 'send';
  return { route, ...planChanges(format, resolved, known) };
}

/** Returns whether edits can be made only with the row at hand. */
export function needsRow(definition: CollectionDefinition, method: UpdateMethod, edits: readonly Edit[]): boolean {
  const { upgrades } = definition;
  if (dependsOnValues(definition, edits) || (method === 'upsert' && upgrades.size > 0)) return true;
  return edits.some(({ name }) => upgrades.has(name));
}

/** Plans edits that need no row, or that are resolved. */
export function planChanges(format: RowFormat, edits: readonly Edit[], known: Knowledge): Planned {
  const { shown, seen, readVersion = '' } = known;
  const results: Result[] = [];
  const changes = edits.map((edit): EncodedChange => {
    const { name, kind, bytes, isConfirmed, origin } = edit;
    const field = isRecord(name) ? name : format.definition.storedName('update', name);
    const seenVersion = origin ? (versionOf(origin.opened, field) ?? '') : seen && versionOf(seen, field);
    const isBlind = seenVersion === undefined;
    const version = seenVersion ?? readVersion;
    const start = startOf(format, edit, field, seen ?? shown);
    // A form's `add` and `remove` of one set follow each other.
    const earlier = results.at(-1);
    const stored = earlier?.field === field ? earlier.value : shown && own(shown.values, field);
    const result = shown && resultOf(edit, stored, start ? start.value : objectOfForm(edit));
    const resolvesConflict = kind === 'set' && shown !== undefined && Object.hasOwn(shown.conflicts, field);
    const isSame = result?.isSame && !resolvesConflict;
    if (result && !isSame) {
      // Operators and blind writes go on from the shown value. Of a conflict, only the values
      // that were read are replaced.
      const isFromShown = kind !== 'set' || (isBlind && !resolvesConflict);
      const replaced = isFromShown ? versionOf(shown, field) : version;
      results.push({ field, value: result.value, version: replaced, resolvesConflict });
    }
    const sent = isConfirmed ? 'confirm' : kind === 'set' && isSame && seen === shown ? 'keep' : kind;
    const base = baseOfForm(edit);
    return {
      field,
      kind: sent,
      value: bytes,
      fallback: start?.bytes,
      base: base && encodeValue(base),
      version,
      isBlind,
    };
  });
  return { edits, changes, results };
}

/** Returns whether a validator checks the result, or a form writes items if the row takes them. */
function dependsOnValues(definition: CollectionDefinition, edits: readonly Edit[]): boolean {
  return Boolean(definition.validator || edits[0]?.origin?.items?.size);
}

/**
 * Returns the value that an edit applies to if its field is missing: that of a form, one that
 * `upgrade` or the schema adds, or the default.
 */
function startOf(format: RowFormat, edit: Edit, field: string, cell: RowCell | undefined) {
  const { name, kind } = edit;
  const { validator, upgrades, defaults } = format.definition;
  const isMissing = cell && cell.problem === undefined && !Object.hasOwn(cell.values, field);
  const isComputed = kind !== 'set' && isMissing && (validator || upgrades.has(name));
  const value = startOfForm(edit) ?? (isComputed ? own(format.looseRowOf(cell), name) : undefined);
  if (value === undefined) return defaults.get(name);
  // The files of a converted object are written as properties; see `resolveEdits`.
  const hasFiles = kind === 'assign' && filesIn(value).length > 0;
  const start = hasFiles
    ? Object.fromEntries(Object.entries(value as Fields).filter(([, one]) => !asFile(one)))
    : value;
  return { value, bytes: encodeValue(start) };
}

/** Returns `undefined` if the edit does not suit the field. The engine refuses it then. */
function resultOf(edit: Edit, stored: unknown, start: unknown): { value: unknown; isSame: boolean } | undefined {
  const before = stored === undefined ? start : stored;
  try {
    const value = applyEdit(before, edit);
    return { value, isSame: areEqual(value, value === undefined ? stored : before) };
  } catch {
    return undefined;
  }
}
