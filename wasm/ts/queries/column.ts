/** The fields that queries read. */
import { invalidOptions } from '../basics/check.js';
import type { CollectionDefinition } from '../definitions/collection-definition.js';
import type { RowFormat } from '../definitions/row-format.js';
import type { RowColumn } from '../gossipstore.js';
import { type Fields, own, type RowCell } from '../rows/row-cell.js';

/** The name of a nested property in other libraries, such as `address.city`. */
const PATH = /^[a-z_]\w*(\.\w+)+$/i;

export interface Column {
  /** The name in the application, and the stored one. */
  readonly name: string;
  readonly field: string;
  /** The encoded default. */
  readonly fallback?: Uint8Array | undefined;
  /** Whether only the tab knows its value in a row that lacks it, because it has an upgrade. */
  readonly isUpgraded?: boolean;
  /** Returns the stored value or the default. Queries do not see what a validator makes of it. */
  valueIn(cell: RowCell, format: RowFormat): unknown;
}

/** Throws if a query cannot name this field. */
export function columnOf(method: string, definition: CollectionDefinition, name: string): Column {
  if (name === 'id') return { name, field: name, valueIn: ({ id }) => id };
  if (name === 'updatedAt') return { name, field: name, valueIn: ({ at }) => at };
  if (name === 'updatedBy') return { name, field: name, valueIn: ({ by }) => by };
  if (definition.docs.has(name))
    throw invalidOptions(
      method,
      `queries do not see the document \`${name}\`; declare it as \`search\`, and use that option`,
    );
  if (PATH.test(name))
    throw invalidOptions(
      method,
      `queries do not follow the path \`${name}\`; use \`filter\`, or rename a field of this name by \`storedAs\``,
    );
  const field = definition.storedName(method, name);
  const fallback = definition.defaults.get(name);
  const isUpgraded = definition.upgrades.has(name);
  const valueIn = (cell: RowCell, format: RowFormat) => {
    if (Object.hasOwn(cell.values, field)) return cell.values[field];
    const row = isUpgraded && format.quietRowOf(cell);
    return row ? own(row as Fields, name) : fallback?.value;
  };
  return { name, field, fallback: fallback?.bytes, isUpgraded, valueIn };
}

export function encodeColumn({ field, fallback }: Column, isDescending = false): RowColumn {
  return [field, fallback, isDescending];
}
