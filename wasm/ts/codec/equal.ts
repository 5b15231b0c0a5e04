/** Compares encoded values. */
import type { ValueBytes } from '../gossipstore.js';

/** Returns whether two values have the same bytes. `undefined` equals only itself. */
export function areEqualBytes(a: ValueBytes | undefined, b: ValueBytes | undefined): boolean {
  if (a === b) return true;
  if (a?.length !== b?.length || !a || !b) return false;
  for (let i = 0; i < a.length; i += 1) if (a[i] !== b[i]) return false;
  return true;
}
