/** Reads a single row by its id, which needs no index. */
import { encodeWtf8, PRINTABLE_ASCII } from '../../data/codec/text.js';
import type { RowQueryRequest } from '../../gossipstore.js';

export function rowRequest(collection: string, id: string): RowQueryRequest {
  const from = idKey(id);
  return { collection, columns: [], from, until: `${from}\0`, reverse: false, limit: 1, select: 'rows' };
}

/** Returns the bytes of an id, which end its position. */
export function idKey(id: string): string {
  return PRINTABLE_ASCII.test(id) ? id : String.fromCharCode(...encodeWtf8(id));
}
