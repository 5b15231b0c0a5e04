/** Reads the rows that a transaction asks for together by one request, not by one for each. */
import type { EncodedRow, RowQueryRequest } from '../gossipstore.js';
import type { RowPage } from '../hosts/requests/host.js';
import { readByIds } from '../hosts/requests/row-request.js';

type Rows = Promise<ReadonlyMap<string, EncodedRow>>;

export class RowReader {
  readonly #send: (request: RowQueryRequest) => Promise<RowPage>;
  /** The requests that are not sent yet, by their collections. */
  #waiting: Map<string, { readonly ids: Set<string>; readonly rows: Rows }> | undefined;

  constructor(send: (request: RowQueryRequest) => Promise<RowPage>) {
    this.#send = send;
  }

  async read(collection: string, id: string): Promise<EncodedRow | undefined> {
    this.#waiting ??= new Map();
    const ids = this.#waiting.get(collection)?.ids ?? new Set<string>();
    const rows = this.#waiting.get(collection)?.rows ?? this.#readSoon(collection, ids);
    this.#waiting.set(collection, { ids: ids.add(id), rows });
    return (await rows).get(id);
  }

  async #readSoon(collection: string, ids: ReadonlySet<string>): Rows {
    await undefined;
    this.#waiting?.delete(collection);
    const pages = await readByIds(collection, [...ids], this.#send);
    return new Map(pages.flatMap(({ rows }) => rows.map((row) => [row.id, row])));
  }
}
