/** Compares encoded values. */
import { isPlainObject } from '../../basics/built-in.js';
import type { ValueBytes } from '../../gossipstore.js';
import { FILES_ANYWHERE } from './format.js';
import { toBytes, UnreadableValue } from './payload.js';

/** Returns whether two values have the same bytes. `undefined` equals only itself. */
export function areEqualBytes(a: ValueBytes | undefined, b: ValueBytes | undefined): boolean {
  if (a === b) return true;
  if (a?.length !== b?.length || !a || !b) return false;
  for (let i = 0; i < a.length; i += 1) if (a[i] !== b[i]) return false;
  return true;
}

/** Returns whether two storable values are equal: whether their encodings are. */
export function areEqual(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === b) return Object.is(a, b);
  if (a instanceof Set && b instanceof Set && a.size !== b.size) return false;
  if (isPlainObject(a) && isPlainObject(b) && haveDifferentPrimitives(a, b)) return false;
  const bytesOf = (value: unknown) => (value instanceof UnreadableValue ? value.bytes : toBytes(value, FILES_ANYWHERE));
  return areEqualBytes(bytesOf(a), bytesOf(b));
}

/** Returns whether two objects are known to differ, without encoding them. */
function haveDifferentPrimitives(a: object, b: object): boolean {
  const isPrimitive = (value: unknown) => value !== undefined && typeof value !== 'object';
  const differs = (one: Record<string, unknown>, other: Record<string, unknown>) =>
    Object.keys(one).some((key) => isPrimitive(one[key]) && !Object.is(one[key], other[key]));
  return differs(a as never, b as never) || differs(b as never, a as never);
}
