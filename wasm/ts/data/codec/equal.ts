/** Compares encoded values. */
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
  const bytesOf = (value: unknown) => (value instanceof UnreadableValue ? value.bytes : toBytes(value, FILES_ANYWHERE));
  return areEqualBytes(bytesOf(a), bytesOf(b));
}
