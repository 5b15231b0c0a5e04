/** Asks the engine for a page of rows, and unpacks it; see `PackedRowPage`. */
import { andThen } from '../../basics/platform/and-then.js';
import type { Bytes, EncodedRow, PackedRowPage, RowQueryRequest, WasmStore } from '../../gossipstore.js';
import type { RowPage } from '../requests/host.js';

export function queryRows(store: WasmStore, request: RowQueryRequest): RowPage | Promise<RowPage> {
  return andThen(store.query(request), (page) => unpack(page, request));
}

/** Resolves with `undefined` if the query has to wait until the store is loaded. */
export async function queryWhileLoading(store: WasmStore, request: RowQueryRequest): Promise<RowPage | undefined> {
  const page = await store.queryWhileLoading(request);
  return page && unpack(page, request);
}

function unpack(
  { text, bytes, others, skipped, last, count, missing, revision }: PackedRowPage,
  { select }: RowQueryRequest,
) {
  const page: RowPage = { rows: [], last, count, revision };
  const items = text.split('\0');
  let [item, byte, other] = [0, 0, 0];
  const next = () => items[item++] as string;
  const nextBytes = () => {
    const start = byte;
    byte += Number(next());
    return bytes.subarray(start, byte);
  };
  if (missing > 0) page.missing = missing;
  if (skipped !== undefined) page.skipped = skipped;
  if (select === 'values') page.values = bytes;
  if (select === 'groups') page.groups = [];
  while (item < items.length - 1) {
    if (page.groups) page.groups.push([nextBytes(), Number(next())]);
    else page.rows.push(nextRow(next(), next, nextBytes) ?? (others[other++] as EncodedRow));
  }
  return page;
}

function nextRow(id: string, next: () => string, nextBytes: () => Bytes): EncodedRow | undefined {
  if (id === '') return undefined;
  const row = { id, fields: nextBytes(), at: Number(next()), by: next(), version: next() };
  const length = Number(next());
  return length === 0 ? row : { ...row, documents: Array.from({ length }, (): [string, string] => [next(), next()]) };
}
