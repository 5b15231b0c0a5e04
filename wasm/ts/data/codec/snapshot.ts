import { classOf, isPlainObject } from '../../basics/built-in.js';
import { FILES_ANYWHERE } from './format.js';
import { fromBytes, toBytes, UnreadableValue } from './payload.js';

/** Beyond these, a value is copied by encoding it, which detects cycles and absurd lengths. */
const DEPTH_MAX = 6;
const ARRAY_LENGTH_MAX = 1_024;

/**
 * Copies a value, so that it can be encoded later as it is now. For small plain objects that is
 * many times as fast as encoding them. Throws if a part of another type cannot be stored.
 */
export function snapshot<T>(value: T, depth = 0): T {
  if (typeof value !== 'object' || value === null) return value;
  if (depth < DEPTH_MAX && isPlainObject(value)) {
    const copy: Record<string, unknown> = { ...value };
    for (const name in copy) if (typeof copy[name] === 'object') copy[name] = snapshot(copy[name], depth + 1);
    return copy as T;
  }
  if (depth < DEPTH_MAX && Array.isArray(value) && value.length <= ARRAY_LENGTH_MAX) {
    return value.map((item) => snapshot(item, depth + 1)) as T;
  }
  const isImmutable =
    value instanceof UnreadableValue || ['FieldOperator', 'StoredDoc', 'DocumentCopy'].includes(classOf(value));
  return isImmutable ? value : fromBytes<T>(toBytes(value, FILES_ANYWHERE));
}
