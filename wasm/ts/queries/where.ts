/** The checked `where` of a query: a filter for the engine, and the same test for the tab. */
import { checkObject, invalidOptions } from '../basics/check.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { RowFilter } from '../gossipstore.js';
import type { RowCell } from '../rows/row-cell.js';
import type { Route } from '../views/routes.js';
import { type Column, columnOf, encodeColumn } from './column.js';
import { type Condition, isList, keyOf, matches, namesScalar, parseCondition } from './condition.js';
import { compareBytes } from './sort-key.js';

interface Test {
  readonly column: Column;
  readonly condition: Condition;
}

export class Where {
  readonly #format: RowFormat;
  /** A row must pass all tests of one of these. */
  readonly #alternatives: readonly (readonly Test[])[];
  /** The names of the tested fields that have an upgrade. */
  readonly upgraded: readonly string[];
  /** Selects at least the rows that match. It is exact unless a field has an upgrade. */
  readonly filter: RowFilter | undefined;

  constructor(method: string, format: RowFormat, where: unknown = {}) {
    if (typeof where === 'function') throw invalidOptions(method, '`where` takes values; pass a function as `filter`');
    this.#format = format;
    this.#alternatives = Array.from(Array.isArray(where) ? where : [where], (one) => parseTests(method, format, one));
    const columns = this.#alternatives.flat().map(({ column }) => column);
    this.upgraded = [...new Set(columns.filter(({ isUpgraded }) => isUpgraded).map(({ name }) => name))];
    const any = this.#alternatives.map((tests) => ({ all: tests.map((test) => this.#toFilter(test)) }));
    this.filter = any.some(({ all }) => all.length === 0) ? undefined : any.length === 1 ? any[0] : { any };
  }

  /** The values of one field that every matching row has one of, if there is such a field. */
  get route(): Route<RowCell> | undefined {
    const [tests = [], ...others] = this.#alternatives;
    const test = tests.find(({ column, condition }) => condition.isValues && !column.isUpgraded);
    if (!test || others.length > 0) return undefined;
    const { column, condition } = test;
    return {
      field: column.field,
      isChangedByAll: column.name === 'updatedAt' || column.name === 'updatedBy',
      keys: condition.ranges.map(([key]) => key),
      keyOf: (cell) => keyOf(column.name, column.valueIn(cell, this.#format)),
    };
  }

  matches(cell: RowCell): boolean {
    const passes = ({ column, condition }: Test) => matches(column.name, condition, column.valueIn(cell, this.#format));
    return this.#alternatives.some((tests) => tests.every(passes));
  }

  #toFilter({ column, condition }: Test): RowFilter {
    const stored: RowFilter = { field: [encodeColumn(column), condition] };
    return column.isUpgraded ? { any: [stored, unconvertedFilter(this.#format, [column.name])] } : stored;
  }
}

/** Returns the filter of the rows in which one of these upgraded fields follows from older ones. */
export function unconvertedFilter({ definition }: RowFormat, names: readonly string[]): RowFilter {
  const any = names.flatMap((name): RowFilter | [] => {
    const upgrade = definition.upgrades.get(name);
    return upgrade ? { all: [lacks(upgrade.field), { not: { all: upgrade.sources.map(lacks) } }] } : [];
  });
  return { any };
}

/** Returns whether a row passes `unconvertedFilter`. */
export function isUnconverted({ definition }: RowFormat, names: readonly string[], { values }: RowCell): boolean {
  return names.some((name) => {
    const upgrade = definition.upgrades.get(name);
    return (
      upgrade && !Object.hasOwn(values, upgrade.field) && upgrade.sources.some((old) => Object.hasOwn(values, old))
    );
  });
}

/** A missing field sorts like `null`. So it gets a default that no stored value equals. */
function lacks(field: string): RowFilter {
  return { field: [[field, Uint8Array.of(0xf0), false], { ranges: [['\x09\xf0', '\x09\xf1']] }] };
}

function parseTests(method: string, { definition }: RowFormat, where: unknown): Test[] {
  const entries = checkObject(method, 'where', where).sort(([a], [b]) => compareBytes(a, b));
  return entries.map(([name, given]) => {
    const condition = parseCondition(method, name, given);
    if (isList(definition.defaults.get(name)?.value) && namesScalar(condition))
      throw invalidOptions(method, `\`${name}\` is a set or an array; select its members by { has: … }`);
    return { column: columnOf(method, definition, name), condition };
  });
}
