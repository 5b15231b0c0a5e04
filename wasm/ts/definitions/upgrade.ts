/**
 * A field that replaces older ones of other types (PROTOCOL.md, "Upgrades").
 *
 * A write of the field also stores a *record* for each old field: the old values that it has
 * replaced. All other old values are converted, and count as further values of the new field.
 */
import { areEqual, areEqualBytes } from '../data/codec/equal.js';
import { FILES_ANYWHERE } from '../data/codec/format.js';
import { fromBytes, toBytes } from '../data/codec/payload.js';
import type { Sibling } from '../keys/siblings.js';
import { authorOf, own, type RowCell } from '../rows/row-cell.js';

export type Conversion = (old: unknown) => unknown;

/** In a record, it stands for a fill. No value has this encoding. */
const FILL = new Uint8Array();

/** Returns whether a stored field is a record. */
export function isRecord(field: string): boolean {
  return field.charCodeAt(0) === 1;
}

/** Returns the stored names of the new field and of the old field that a record is about. */
export function fieldsOfRecord(record: string): [field: string, old: string] {
  const [, field = '', old = ''] = record.split('\x01');
  return [field, old];
}

export class Upgrade {
  /** The stored name of the new field. */
  readonly field: string;
  /** By the stored names of the old fields, the newest first. */
  readonly #conversions: ReadonlyMap<string, Conversion>;
  /** For each old field, its records: that of this version, and those of the versions between. */
  readonly #records = new Map<string, string[]>();

  constructor(field: string, conversions: ReadonlyMap<string, Conversion>) {
    this.field = field;
    this.#conversions = conversions;
    for (const old of conversions.keys())
      this.#records.set(
        old,
        [field, ...this.#records.keys()].map((newer) => recordName(newer, old)),
      );
  }

  /** The stored fields that give the field a value while it is missing: old ones, and records. */
  get sources(): string[] {
    return [...this.#conversions.keys()].flatMap((old) => [old, recordName(this.field, old)]);
  }

  /** Returns whether this version, or one before it, writes this record. */
  knows(record: string): boolean {
    return [...this.#records.values()].some((records) => records.includes(record));
  }

  /**
   * Returns the different values of the field, the shown one first.
   * @param onError takes the exceptions of conversions, whose values are left out
   */
  valuesIn(cell: RowCell, onError?: (error: unknown, old: string) => void): Sibling[] {
    const values = [...siblingsOf(cell, this.field)];
    for (const [old, records] of this.#records) {
      for (const sibling of siblingsOf(cell, old)) {
        if (records.some((record) => isReplaced(cell, record, sibling.value))) continue;
        const value = this.#convert(old, sibling.value, onError);
        if (value !== undefined && !values.some((other) => areEqual(other.value, value)))
          values.push({ ...sibling, value });
      }
    }
    return values.length > 0 ? values : this.#fillIn(cell);
  }

  /** Returns the old fields that are not shown because their conversion throws. */
  unconverted(cell: RowCell): string[] {
    const failed: string[] = [];
    this.valuesIn(cell, (_, old) => failed.push(old));
    return failed;
  }

  /** Returns the records of a write. It replaces the shown value, or all that are in conflict. */
  recordsFor(cell: RowCell | undefined, replacesAll: boolean): [record: string, encodings: Uint8Array[]][] {
    const shown = cell && this.valuesIn(cell)[0]?.value;
    return Array.from(this.#conversions.keys(), (old) => {
      const record = recordName(this.field, old);
      if (!cell) return [record, []];
      const isSeen = ({ value }: Sibling) =>
        replacesAll || isReplaced(cell, record, value) || areEqual(this.#convert(old, value), shown);
      return [
        record,
        siblingsOf(cell, old)
          .filter(isSeen)
          .map(({ value }) => toBytes(value, FILES_ANYWHERE)),
      ];
    });
  }

  /**
   * Returns the records of the 0 that an untouched input may have read. The field stays missing,
   * so that this gives way to the old fields, too, unless they are replaced already.
   */
  recordsOfFill(cell: RowCell | undefined): [record: string, encodings: Uint8Array[]][] {
    return Array.from(this.#conversions.keys(), (old) => {
      const record = recordName(this.field, old);
      const replaced = cell ? siblingsOf(cell, old).filter(({ value }) => isReplaced(cell, record, value)) : [];
      return [record, [...replaced.map(({ value }) => toBytes(value, FILES_ANYWHERE)), FILL]];
    });
  }

  #fillIn(cell: RowCell): Sibling[] {
    const records = [...this.#conversions.keys()].flatMap((old) => siblingsOf(cell, recordName(this.field, old)));
    const fill = records.find(({ value }) => Array.isArray(value) && areEqual(value.at(-1), FILL));
    return fill ? [{ ...fill, value: 0 }] : [];
  }

  #convert(old: string, value: unknown, onError?: (error: unknown, old: string) => void): unknown {
    try {
      const converted = this.#conversions.get(old)?.(value);
      // Encoded and decoded, so that it reads as it would if it were stored.
      return converted === undefined ? undefined : fromBytes(toBytes(converted, FILES_ANYWHERE));
    } catch (error) {
      onError?.(error, old);
      return undefined;
    }
  }
}

function recordName(field: string, old: string): string {
  return `\x01${field}\x01${old}`;
}

/** Of concurrent writes, one may hide the other. So all of them must have replaced the value. */
function isReplaced(cell: RowCell, record: string, old: unknown): boolean {
  const siblings = siblingsOf(cell, record);
  if (siblings.length === 0) return false;
  const bytes = toBytes(old, FILES_ANYWHERE);
  return siblings.every(({ value }) => Array.isArray(value) && value.some((seen) => areEqualBytes(seen, bytes)));
}

function siblingsOf(cell: RowCell, field: string): readonly Sibling[] {
  const { conflicts, values } = cell;
  return (
    own(conflicts, field) ?? (Object.hasOwn(values, field) ? [{ value: values[field], ...authorOf(cell, field) }] : [])
  );
}
