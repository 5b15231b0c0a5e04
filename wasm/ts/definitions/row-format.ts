/** Converts stored fields to the application's rows, by the definition of a collection. */

import { GossipStoreError } from '../basics/errors.js';
import { printable } from '../basics/printable.js';
import { areEqual } from '../data/codec/equal.js';
import { filesIn } from '../data/values/attachments.js';
import { DocumentHandle } from '../documents/document-handle.js';
import type { Documents } from '../documents/documents.js';
import type { Sibling } from '../keys/siblings.js';
import { sourceCells } from '../rows/copies.js';
import type { RowInfo } from '../rows/row.js';
import { type Fields, freeze, NO_FIELDS, own, type RowCell } from '../rows/row-cell.js';
import { validate, withMissing, withTypes } from '../rows/validation.js';
import type { CollectionDefinition } from './collection-definition.js';
import { fieldsOfRecord, isRecord } from './upgrade.js';
import type { UsedUpgrades } from './used-upgrades.js';

/**
 * Each value of a conflict is checked with the whole row. Beyond so many fields in all, values
 * count as unverified.
 */
const CHECKED_FIELDS_MAX = 200_000;

/** How many invalid rows are remembered, so that each is reported once. */
const REPORTED_IDS_MAX = 10_000;

type Conflicts = Fields<readonly Sibling[]>;

/** The concurrent values that have the types of their fields, and all others if there are any. */
interface CheckedConflicts {
  readonly fields: Conflicts;
  readonly unverified?: Conflicts;
}

/** The parts of a store that rows need. */
export interface FormatStore {
  readonly documents: Documents;
  reportError(error: unknown): void;
  /** Absent for stored rows as they are. */
  readonly usedUpgrades?: UsedUpgrades | undefined;
}

export class RowFormat {
  readonly definition: CollectionDefinition;
  readonly #owner: NonNullable<RowCell['owner']>;
  readonly #store: FormatStore;
  readonly #reportedIds = new Set<string>();
  /** The fields of which the console has said that the validator fills them. */
  readonly #filledFields = new Set<string>();

  constructor(collection: string, definition: CollectionDefinition, store: FormatStore) {
    this.definition = definition;
    this.#owner = { replica: store.documents.replica, collection, hiddenFields: (cell) => this.#hiddenFields(cell) };
    this.#store = store;
  }

  /** Whether rows are shown as they are stored, as for an inspector. */
  get isRaw(): boolean {
    return this.#store.usedUpgrades === undefined;
  }

  /** Whether rows may be left out, so that the engine cannot count them. See `#tryRow`. */
  get mayLeaveOut(): boolean {
    return this.definition.upgrades.size > 0 || this.mayRefuse;
  }

  /** As `mayLeaveOut`, for the rows that no upgrade converts. */
  get mayRefuse(): boolean {
    const isOutdated = this.#store.usedUpgrades?.isOutdated(this.#owner.collection);
    return Boolean(this.definition.validator || isOutdated || this.hasLeftOut);
  }

  /** Whether a row has been left out. One that a view lacks may then exist. */
  get hasLeftOut(): boolean {
    return this.#reportedIds.size > 0;
  }

  /** Brings `mayLeaveOut` up to date with the engine. */
  async refresh(): Promise<void> {
    await this.#store.usedUpgrades?.refresh();
  }

  /** Lists the upgrades of the stored fields that are about to be written. */
  beforeWrite(fields: readonly string[]): void {
    for (const field of fields) if (isRecord(field)) this.#store.usedUpgrades?.add(this.#owner.collection, field);
  }

  /** Returns the application's row, or `undefined` if it is left out. That is reported. */
  rowOf(cell: RowCell): object | undefined {
    const row = this.quietRowOf(cell);
    cell.owner = this.#owner;
    if (row) sourceCells.set((row as RowInfo<unknown>).conflicts, cell);
    else this.#reportOnce(cell.id, () => this.#invalid(cell.id, String(cell.row)));
    return row;
  }

  /** As `rowOf`, without a report. */
  quietRowOf(cell: RowCell): object | undefined {
    cell.row ??= this.#tryRow(cell);
    return typeof cell.row === 'string' ? undefined : cell.row;
  }

  /** Returns why a row is left out, if it is. */
  problemOf(cell: RowCell): string | undefined {
    return this.quietRowOf(cell) ? undefined : String(cell.row);
  }

  /** Returns the state that a row of `rowOf` shows. */
  cellOf(row: object): RowCell | undefined {
    const cell = sourceCells.get((row as RowInfo<unknown>).conflicts);
    return cell?.row === row && this.owns(cell) ? cell : undefined;
  }

  /** Returns whether this collection has made the row of a cell. */
  owns(cell: RowCell): boolean {
    return cell.owner === this.#owner;
  }

  /** Returns the row as it is shown, or would be if it fitted the schema. */
  looseRowOf(cell: RowCell): Fields & { readonly conflicts: Conflicts } {
    if (cell.problem !== undefined) throw this.#invalid(cell.id, cell.problem);
    const row = (this.quietRowOf(cell) ?? freeze(this.#unchecked(cell))) as Fields & { conflicts: Conflicts };
    sourceCells.set(row.conflicts, cell);
    return row;
  }

  /** Returns the fields of `looseRowOf` without the changes that the application made in place. */
  unchangedFieldsOf(cell: RowCell): Fields {
    const shown = fieldsOf(this.looseRowOf(cell));
    const isComputedObject = (name: string) =>
      typeof shown[name] === 'object' && shown[name] !== own(cell.values, name);
    return Object.keys(shown).some(isComputedObject) ? fieldsOf(this.looseRowOf({ ...cell, row: undefined })) : shown;
  }

  /** Returns the fields of a row that is left out, with the old ones that cannot be converted. */
  valuesOf(cell: RowCell): Fields {
    const unconverted = Object.entries(this.#hiddenFields(cell)).filter(([field]) => !isRecord(field));
    return { ...Object.fromEntries(unconverted), ...fieldsOf(this.looseRowOf(cell)) };
  }

  /** Returns the fields in conflict. Those of a deleted row are all that it has. */
  conflictsOf(cell: RowCell, isDeleted: boolean): CheckedConflicts {
    const valuesMin = isDeleted ? 1 : 2;
    const upgraded = this.#upgraded(cell, valuesMin);
    // The row that is left out shows none of its values, so the only valid one is listed, too.
    const checked = this.#validated(upgraded.conflicts, upgraded.values, isDeleted || !this.quietRowOf(cell) ? 1 : 2);
    if (!isDeleted) return checked;
    const edited = this.#documentsOf(cell, true).filter(([, { version }]) => version !== '');
    const documents = Object.fromEntries(edited.map(([name, value]) => [name, [{ value, by: cell.by, at: cell.at }]]));
    return { ...checked, fields: { ...checked.fields, ...documents } };
  }

  /**
   * Checks the fields that a row will have. Returns the schema's output, with all that it has
   * stripped. Throws `InvalidRow` if they do not fit, or if the schema changes its own output of
   * one of the `written` fields.
   */
  check(method: string, fields: Fields, written: readonly string[]): Fields {
    const schema = this.definition.validator;
    if (!schema) return fields;
    const outputOf = (input: Fields, problem: string): Fields => {
      const result = validate(schema, input);
      if ('value' in result) return withMissing(result.value, input) as Fields;
      throw new GossipStoreError('InvalidRow', `${method}: ${problem}: ${result.problem}`);
    };
    const output = outputOf(fields, 'the row does not fit the schema');
    const remedy = 'a stored row is checked again, so transform the value before the call';
    const again = outputOf(output, `the schema refuses its own output; ${remedy}`);
    const unstable = written.find((name) => !areEqual(own(output, name), own(again, name)));
    if (unstable === undefined) return output;
    throw new GossipStoreError(
      'InvalidRow',
      `${method}: the schema changes its own output of \`${unstable}\`; ${remedy}`,
    );
  }

  #unchecked(cell: RowCell): Fields {
    const { definition } = this;
    const { values, conflicts } = this.#upgraded(cell, 2);
    const hasDocuments = definition.docs.size > 0 || cell.documents !== NO_FIELDS;
    const fields = hasDocuments ? { ...values, ...Object.fromEntries(this.#documentsOf(cell, false)) } : values;
    cell.owner = this.#owner;
    for (const name in fields) {
      const value = fields[name];
      if (typeof value !== 'object') continue;
      // Until it is stored, a copy has the very files of its source.
      for (const part of value instanceof DocumentHandle ? [value] : filesIn(value))
        if (!sourceCells.has(part)) sourceCells.set(part, cell);
    }
    return {
      ...definition.withDefaults(fields),
      id: cell.id,
      updatedAt: cell.at,
      updatedBy: cell.by,
      conflicts: { ...this.#validated(conflicts, values, 2).fields },
    };
  }

  /**
   * Sorts concurrent values by whether the validator is known to accept them for their field,
   * because the application relies on their types. A field needs `valuesMin` accepted ones.
   */
  #validated(conflicts: Conflicts, values: Fields, valuesMin: number): CheckedConflicts {
    const { definition } = this;
    const { validator } = definition;
    if (!validator || conflicts === NO_FIELDS) return { fields: conflicts };
    let checks = CHECKED_FIELDS_MAX / Object.keys({ ...values, ...conflicts }).length;
    const verify = (name: string, sibling: Sibling, others: Fields): Sibling | undefined => {
      if (--checks < 0) return undefined;
      try {
        const input = { ...others, [name]: sibling.value };
        const result = validate(validator, input);
        if ('value' in result) return { ...sibling, value: completed(input, result.value)[name] };
        if (result.fields.includes(name)) return undefined;
        // That proves nothing, unless the validator would have blamed a value of a wrong type.
        const control = validate(validator, { ...others, [name]: Symbol() });
        return 'problem' in control && control.fields.includes(name) ? sibling : undefined;
      } catch {
        return undefined;
      }
    };
    const whole = definition.withDefaults(values);
    const fields: [string, Sibling[]][] = [];
    const unverified: typeof fields = [];
    for (const [name, siblings] of Object.entries(conflicts)) {
      // A rule such as `start <= end` may blame a valid value. It does not run on a single field.
      const verified = siblings.map((sibling) => verify(name, sibling, whole) ?? verify(name, sibling, NO_FIELDS));
      const accepted = verified.filter((sibling) => sibling !== undefined);
      if (accepted.length >= valuesMin) fields.push([name, accepted]);
      if (accepted.length < siblings.length) unverified.push([name, siblings.filter((_, at) => !verified[at])]);
    }
    return {
      fields: Object.fromEntries(fields),
      ...(unverified.length > 0 && { unverified: Object.fromEntries(unverified) }),
    };
  }

  /** Returns values and conflicts by the names of the application, with old fields converted. */
  #upgraded(cell: RowCell, conflictValuesMin: number): { values: Fields; conflicts: Conflicts } {
    const { upgrades } = this.definition;
    let values = this.definition.renamed(cell.values);
    let conflicts = this.definition.renamed(cell.conflicts);
    if (values === cell.values) return { values, conflicts };
    for (const field in cell.values)
      if (isRecord(field)) this.#store.usedUpgrades?.onFound(this.#owner.collection, field);
    for (const [name, upgrade] of upgrades) {
      const siblings = upgrade.valuesIn(cell, (cause) => {
        const message = `an old value of the row ${cell.id} of ${this.#owner.collection} is not shown, because \`upgrade.${name}\` has thrown ${cause}`;
        this.#reportOnce(cell.id, () => new GossipStoreError('InvalidRow', message, { cause }));
      });
      if (siblings[0]) values = { ...values, [name]: siblings[0].value };
      if (siblings.length >= conflictValuesMin) conflicts = { ...conflicts, [name]: siblings };
    }
    return { values, conflicts };
  }

  #unknownRecords({ values }: RowCell): string[] {
    return Object.keys(values).filter((field) => isRecord(field) && !this.definition.knows(field));
  }

  #hiddenFields(cell: RowCell): Fields {
    const unconverted = [...this.definition.upgrades.values()].flatMap((upgrade) => upgrade.unconverted(cell));
    const hidden = new Set([...unconverted, ...this.#unknownRecords(cell)]);
    return Object.fromEntries(Object.entries(cell.values).filter(([field]) => hidden.has(field)));
  }

  /** Returns the declared documents, and those that only a newer version declares. */
  #documentsOf({ id, documents, values }: RowCell, isDeleted: boolean): [name: string, DocumentHandle][] {
    const { definition } = this;
    const undeclared = Object.keys(documents).filter((field) => !Object.hasOwn(values, field));
    const declared = Array.from(definition.docs.keys(), (name) => definition.storedName('get', name));
    return [...new Set([...declared, ...undeclared])].flatMap((field) => {
      const name = definition.nameOf(field);
      if (name === undefined) return [];
      const target = { collection: this.#owner.collection, id, field, format: definition.docs.get(name), isDeleted };
      return [[name, new DocumentHandle(this.#store.documents, target, own(documents, field) ?? '')]];
    });
  }

  /** Returns the row, or why it is left out. `mayLeaveOut` must be true for each reason. */
  #tryRow(cell: RowCell): object | string {
    if (cell.problem !== undefined) return cell.problem;
    const { validator } = this.definition;
    const row = this.#unchecked(cell);
    if (!validator) return this.#missingField(cell, row) ?? freeze(row);
    try {
      const result = validate(validator, fieldsOf(row));
      if ('problem' in result) return `it does not fit the schema: ${result.problem}`;
      const filled = completed(row, result.value);
      if (filled !== row) for (const name in filled) if (!Object.hasOwn(row, name)) this.#warnOfFilled(name);
      return freeze(filled);
    } catch (error) {
      return `the schema has thrown ${error}`;
    }
  }

  /**
   * Returns why a row lacks a field that its type promises. Without a validator, the type is
   * unknown here. But an upgrade shows that a field exists, and it is assumed to be required.
   */
  #missingField(cell: RowCell, row: Fields): string | undefined {
    const { definition } = this;
    for (const [name, upgrade] of definition.upgrades) {
      if (!Object.hasOwn(row, name) && upgrade.unconverted(cell).length > 0) return `\`upgrade.${name}\` has thrown`;
    }
    const records = this.isRaw ? [] : this.#unknownRecords(cell).map(fieldsOfRecord);
    // A new field has a record for each of its predecessors, and this version uses one of those.
    const isShown = (old: string) => Object.hasOwn(row, definition.nameOf(old) ?? '');
    const shown = new Set(records.flatMap(([field, old]) => (isShown(old) ? field : [])));
    const missing = records.find(([field]) => !shown.has(field));
    return missing && `a newer version of the app has replaced \`${missing[1]}\` by \`${missing[0]}\``;
  }

  #warnOfFilled(name: string): void {
    if (this.#filledFields.has(name)) return;
    this.#filledFields.add(name);
    console.warn(
      printable(
        `GossipStore: stored rows of ${this.#owner.collection} lack \`${name}\`, and the validator fills it in. Queries see only \`defaults\`, so add it there.`,
      ),
    );
  }

  #reportOnce(id: string, error: () => GossipStoreError): void {
    if (this.#reportedIds.has(id)) return;
    if (this.#reportedIds.size === REPORTED_IDS_MAX) this.#reportedIds.clear();
    this.#reportedIds.add(id);
    this.#store.reportError(error());
  }

  #invalid(id: string, problem: string): GossipStoreError {
    const message = `the row ${id} of ${this.#owner.collection} is not shown, because ${problem}; \`conflicts()\` lists it with its values`;
    return new GossipStoreError('InvalidRow', message);
  }
}

/** Returns the fields of a row without its documents, and the properties that every row has. */
export function fieldsOf(row: Fields): Fields {
  const { id: _id, updatedAt: _at, updatedBy: _by, conflicts: _conflicts, ...fields }: Record<string, unknown> = row;
  for (const name in fields) if (fields[name] instanceof DocumentHandle) delete fields[name];
  return fields;
}

/** Returns stored fields with what the validator's output adds to them, and with its types. */
function completed(fields: Fields, output: unknown): Fields {
  return withTypes(withMissing(fields, output) as Fields, output as Fields);
}
