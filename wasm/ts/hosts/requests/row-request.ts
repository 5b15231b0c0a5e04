/** Reads rows by their ids, which needs no index. */
import { encodeWtf8, PRINTABLE_ASCII } from '../../data/codec/text.js';
import type { RowFilter, RowQueryRequest } from '../../gossipstore.js';

export function rowRequest(collection: string, id: string): RowQueryRequest {
  const from = idKey(id);
  return { collection, columns: [], from, until: `${from}\0`, reverse: false, limit: 1, select: 'rows' };
}

/** Returns the filter of the rows that pass all of some filters. */
export function allOf(...filters: (RowFilter | undefined)[]): RowFilter {
  // An index serves only the conditions of the outermost list.
  return { all: filters.flatMap((filter) => (filter && 'all' in filter ? filter.all : (filter ?? []))) };
}

/** Returns the filter of the rows with these different ids. */
function idFilter(ids: Iterable<string>): RowFilter {
  const ranges = Array.from(ids, idKey)
    .sort()
    .map((key) => [key, `${key}\0`] as const);
  return { field: [['id', undefined, false], { ranges, isValues: true }] };
}

/** Reads the rows with these different ids. They may take several pages. */
export async function readByIds<Page extends { readonly last?: string | undefined }>(
  collection: string,
  ids: readonly string[],
  read: (request: RowQueryRequest) => Promise<Page>,
): Promise<Page[]> {
  if (ids.length === 1) return [await read(rowRequest(collection, ids[0] as string))];
  const request = { ...rowRequest(collection, ''), filter: idFilter(ids), until: '\xff', limit: ids.length };
  const pages = [await read(request)];
  for (let last = pages[0]?.last; last !== undefined; last = pages.at(-1)?.last)
    pages.push(await read({ ...request, from: `${last}\0` }));
  return pages;
}

/** Returns the bytes of an id, which end its position. */
export function idKey(id: string): string {
  return PRINTABLE_ASCII.test(id) ? id : String.fromCharCode(...encodeWtf8(id));
}
