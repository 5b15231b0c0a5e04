/**
 * A form: it knows the values that its inputs have begun with, and saves only the changed ones.
 *
 * A form opens with `{ title: 'Lunch', cents: 6000 }`. Another member sets `cents` to 7500, and
 * then the person saves `{ title: 'Dinner', cents: 6000 }`. Both fields differ from the present
 * row, but the person has changed only `title`.
 */

import { isPlainObject } from '../basics/built-in.js';
import { checkObject, invalidOptions } from '../basics/check.js';
import { snapshot } from '../data/codec/snapshot.js';
import { asFile } from '../data/values/attachments.js';
import type { Written } from '../data/values/value-types.js';
import { fieldsOf } from '../definitions/row-format.js';
import { DocumentHandle } from '../documents/document-handle.js';
import { confirmed } from '../rows/operators.js';
import { type Exact, isRowCopy, RESERVED_FIELDS, type RowChanges } from '../rows/row.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';
import { type History, STEPS_MAX } from '../writes/history.js';
import { type Items, isOperator, type Origin } from './edit.js';
import { isUnchanged, type StoredBase } from './form-inputs.js';
import { itemsOf } from './item-edits.js';
import { withUntouched } from './untouched.js';

/** One call of `save`. */
interface Save extends Origin {
  /** Whether the row has its values for good. After a failure with `isVisible`, that is unknown. */
  isStored: boolean;
  readonly items: Map<string, Items>;
}

/** The value that a save has given a field. */
interface Saved extends StoredBase {
  readonly save: Save;
}

/** The writes of a form's row. */
export interface FormTarget {
  readonly history: History;
  write(changes: Fields, origin: Origin): Promise<void>;
  /** As `write`. It calls `changes` when all earlier calls are sent, and later calls wait. */
  writeInTurn(changes: () => Promise<Fields>, origin: Origin): Promise<void>;
}

/** The inputs of one row, from their opening on; see `Collection.form`. */
export class Form<New = Record<string, unknown>> {
  /**
   * A deep copy of the row's fields without its documents, for the inputs to begin with. Unlike
   * the row, it may be changed in place, and then be given to `save`.
   */
  readonly values: { [K in keyof New]: NonNullable<New[K]> extends Blob ? Written<New[K]> : New[K] };
  readonly #opened: RowCell;
  readonly #openedValues: Fields;
  readonly #openedConflicts: Fields;
  /** The arguments of `initialize`. */
  #initial: Fields = {};
  readonly #target: FormTarget;
  /** For each field, its saves in their order. */
  readonly #saves = new Map<string, Saved[]>();
  /** The saves whose outcome is not known yet, in their order. */
  readonly #pending = new Set<Save>();

  /** @internal */
  constructor(opened: RowCell, row: Fields & { readonly conflicts: Fields }, target: FormTarget) {
    const values = fieldsOf(row);
    this.#opened = opened;
    this.#openedConflicts = row.conflicts;
    // A copy, because an input may change a set or a date of the row in place.
    this.#openedValues = snapshot(values);
    this.values = snapshot(values) as never;
    this.#target = target;
  }

  /**
   * Takes the values that the inputs read before the person has touched them. `save` then compares
   * these fields with exactly those. Only the first value of each field counts, so each render may
   * call this.
   */
  initialize<Values extends RowChanges<New>>(values: Exact<Values, New>): void {
    this.#initial = { ...snapshot(changedFields('initialize', values, () => false)), ...this.#initial };
  }

  /**
   * Writes the values that differ from this form's last save, or from its row before the first one.
   * A save that has failed does not count. After the undo of a save, the fields that it has changed
   * are written again. Operators are always written, and only `confirmed` counts as a save of its
   * field.
   *
   * Without `initialize`, a value is no change if an untouched input reads it: an empty one or
   * `false` for a missing field, a text with other or no line breaks, or a date that is truncated
   * to its day, minute or second. 0 fills a missing field unless somebody else sets it.
   *
   * The values replace those of the form's row and this device's own. If another member has changed
   * the same field since, both values stay as a conflict. Of a set or a plain object, only the
   * changed elements and properties are written, unless it is `confirmed`. It resolves and rejects
   * like `update`.
   *
   * @param values some or all fields. They may be a copy of the row, also behind a proxy
   */
  async save<Values extends RowChanges<New>>(values: Exact<Values, New>): Promise<void> {
    const { id = this.#opened.id } = isRowCopy(values) ? values : {};
    if (id !== this.#opened.id) throw invalidOptions('save', `this is not the form of the row ${id}; open a new one`);
    const earlier = [...this.#pending];
    const save: Save = { opened: this.#opened, isStored: false, items: new Map() };
    this.#pending.add(save);
    try {
      // The outcome of an earlier save or undo decides which values are changes.
      if (earlier.length > 0 || this.#target.history.isReversing) {
        const given = snapshot(changedFields('save', values, () => false));
        await this.#target.writeInTurn(() => this.#awaitOutcomes(earlier).then(() => this.#begin(save, given)), save);
      } else await this.#target.write(this.#begin(save, values), save);
      this.#conclude(save);
    } catch (error) {
      this.#conclude(save, Object(error));
      throw error;
    }
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Form';
  }

  /** Returns the changes among the values of a save, and notes them. */
  #begin(save: Save, values: unknown): Fields {
    const changes = changedFields('save', values, (name, value) =>
      this.#basesOf(name).every((base) => isUnchanged(base, value)),
    );
    const noted = Object.entries(changes).map(([name, given]) => {
      if (given instanceof DocumentHandle) return [name, given];
      const value = isOperator(given) ? given.argument : snapshot(given);
      const stored = isOperator(given) ? value : withUntouched(this.#basesOf(name), value);
      const change = isOperator(given) ? given : this.#changeOf(save, name, value, stored);
      if (!isOperator(given) || given.kind === 'confirm') this.#add(name, { value, stored, isExact: true, save });
      return [name, change];
    });
    return Object.fromEntries(noted);
  }

  /** Returns the change that writes a value. Its items, if it has any, are noted in the save. */
  #changeOf(save: Save, name: string, value: unknown, whole: unknown): unknown {
    const bases = this.#basesOf(name);
    const isFirst = bases.some((base) => !('save' in base));
    const stored = own(this.#openedValues, name);
    // Only `assign` can write an object with files. Only a whole value ends `null` or a conflict.
    const hasFile = isPlainObject(whole) && Object.values(whole).some(asFile);
    const isWhole = isFirst && !hasFile && (stored === null || Object.hasOwn(this.#openedConflicts, name));
    const items = isWhole ? undefined : itemsOf(value, whole, bases, isFirst && stored === undefined);
    if (items) save.items.set(name, items);
    if (hasFile && items) return items.operators[0];
    // Were it skipped because an equal value has arrived, that one's successor would replace it.
    return isPlainObject(whole) ? whole : confirmed(whole);
  }

  /**
   * Concludes saves that have had their turn, by the engine's replies. Their promises are no help:
   * those wait for views, and views for the present call.
   */
  async #awaitOutcomes(saves: readonly Save[]): Promise<void> {
    for (const save of saves) {
      // A save that was not sent has changed nothing.
      const failure = await (save.receipt?.reply?.then(({ failures }) => failures[0]?.[1], Object) ?? {});
      this.#conclude(save, failure);
    }
  }

  #conclude(save: Save, failure?: { readonly isVisible?: boolean | undefined }): void {
    if (!this.#pending.delete(save)) return;
    save.isStored = !failure;
    if (!failure || failure.isVisible) return;
    for (const [name, saves] of this.#saves) {
      this.#saves.set(
        name,
        saves.filter((saved) => saved.save !== save),
      );
    }
  }

  /**
   * Returns the values that a field may have by this form's saves: that of the last one that holds,
   * and those of all later ones. An undo does not take back a value that the field had already.
   */
  #basesOf(name: string): StoredBase[] {
    const isExact = Object.hasOwn(this.#initial, name);
    const stored = own(this.#openedValues, name);
    let bases = [{ value: isExact ? own(this.#initial, name) : stored, stored, isExact }];
    for (const saved of this.#saves.get(name) ?? [])
      bases = saved.save.isStored && !saved.save.receipt?.step?.isUndone ? [saved] : [...bases, saved];
    return bases;
  }

  #add(name: string, saved: Saved): void {
    const earlier = this.#saves.get(name) ?? [];
    // An undo takes back a whole step, so only the last stored save of each can count again.
    const isCovered = ({ save }: Saved, at: number) => {
      const next = earlier[at + 1]?.save;
      return next?.isStored && next.receipt?.step === save.receipt?.step;
    };
    this.#saves.set(name, [...earlier.filter((one, at) => !isCovered(one, at)).slice(-STEPS_MAX), saved]);
  }
}

/** Returns the operators and changed values among some fields, which may be a copy of a row. */
export function changedFields(
  method: string,
  fields: unknown,
  isSame: (name: string, value: unknown) => boolean,
): Fields {
  const isCopy = isRowCopy(fields);
  const changed = checkObject(method, 'fields', fields).filter(([name, value]) => {
    if (isCopy && RESERVED_FIELDS.includes(name)) return false;
    return isOperator(value) || value instanceof DocumentHandle || !isSame(name, value);
  });
  return Object.fromEntries(changed);
}
