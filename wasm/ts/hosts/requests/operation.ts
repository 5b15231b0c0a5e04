/** Facts about the operations of a `write` request. */
import { DELETED, type PackedValues } from '../../data/codec/packed-values.js';
import type { WriteOperation } from '../../gossipstore.js';

export type Put = Extract<WriteOperation, { put: unknown }>;

/** An operation on plain keys. */
export type KeyOperation = Extract<WriteOperation, Put | { puts: unknown } | { add: unknown }>;

/** The estimated size of an event beside its key and value: its dot and those that it removes. */
const EVENT_BYTES = 24;

/** Returns the operation that sets a key, or deletes it if there is no value. */
export function put(
  key: string,
  value?: Uint8Array,
  options?: { context?: Uint8Array | undefined; ttl?: number | undefined },
): Put {
  return { put: [key, value, options?.context, options?.ttl] };
}

/** Returns one operation for many puts and deletes. */
export function puts(keys: readonly string[], values: PackedValues, ttl?: number): KeyOperation {
  const keyLengths = new Uint32Array(keys.length);
  for (let i = 0; i < keys.length; i += 1) keyLengths[i] = (keys[i] as string).length;
  return { puts: { keys: keys.join(''), keyLengths, ...values, ttl } };
}

/** Returns the key of a row's head. */
export function rowKey(collection: string, id: string): string {
  return `\0${collection}\0${id}`;
}

/** Returns whether an operation only deletes keys or a row. */
export function isDelete(operation: WriteOperation): boolean {
  if ('puts' in operation) return operation.puts.lengths.every((length) => length === DELETED);
  return 'put' in operation ? !operation.put[1] : 'delete' in operation;
}

/** Returns the keys or the row that an operation writes. Those of an undo are not known. */
export function targetsOf(operation: WriteOperation): string[] {
  if (!('puts' in operation)) return [targetOf(operation)];
  let end = 0;
  return Array.from(operation.puts.keyLengths, (length) => {
    end += length;
    return operation.puts.keys.slice(end - length, end);
  });
}

/** Returns the target of an operation on one key or row. */
export function targetOf(operation: WriteOperation): string {
  if ('put' in operation) return operation.put[0];
  const [name, id] = Object.values(operation)[0] as [string, string];
  return 'add' in operation ? name : rowKey(name, id);
}

/** Returns about how many bytes the events of an operation take. Those of an undo are not known. */
export function sizeOf(operation: WriteOperation): number {
  if ('undo' in operation) return 0;
  if ('puts' in operation) return operation.puts.keys.length + operation.puts.bytes.length;
  const event = EVENT_BYTES + targetOf(operation).length;
  if ('put' in operation) return event + (operation.put[1]?.length ?? 0);
  if ('insert' in operation)
    return operation.insert[5].reduce(
      (sum, [, update]) => sum + event + update.length,
      event + operation.insert[2].length,
    );
  if ('append' in operation) return event + (operation.append[4]?.[0] ?? operation.append[3]).length;
  const changes = 'update' in operation ? operation.update[2] : 'upsert' in operation ? operation.upsert[2] : [];
  return changes.reduce((sum, { field, value }) => sum + event + field.length + value.length, event);
}
