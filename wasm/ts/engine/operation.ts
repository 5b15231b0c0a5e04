/** Facts about the operations of a `write` request. */
import type { WriteOperation } from '../gossipstore.js';

/** The estimated size of an event beside its key and value: its dot and those that it removes. */
const EVENT_BYTES = 24;

/** Returns the key or the row that an operation writes. */
export function targetOf(operation: WriteOperation): string {
  const [name, id] = Object.values(operation)[0] as unknown[];
  return 'put' in operation || 'add' in operation ? String(name) : `\0${name}\0${id}`;
}

/** Returns about how many bytes the events of an operation take at most. */
export function sizeOf(operation: WriteOperation): number {
  const event = EVENT_BYTES + targetOf(operation).length;
  if ('put' in operation) return event + (operation.put[1]?.length ?? 0);
  if ('insert' in operation) return event + operation.insert[2].length;
  const changes = 'update' in operation ? operation.update[2] : 'upsert' in operation ? operation.upsert[2] : [];
  return changes.reduce((sum, { field, value }) => sum + event + field.length + value.length, event);
}
