/** Answers the queries whose conditions need the texts or the marks of this device. */
import { andThen } from '../../basics/platform/and-then.js';
import type { RowFilter, WasmStore } from '../../gossipstore.js';
import type { RowPage, RowRequest } from '../requests/host.js';
import { allOf } from '../requests/row-request.js';
import { Marks } from './marks.js';
import { queryRows } from './row-page.js';
import { StoredTexts } from './stored-texts.js';

export class LocalConditions {
  readonly marks: Marks;
  readonly texts: StoredTexts;
  readonly #engine: () => WasmStore;

  /** @param engine throws once the store has ended */
  constructor(engine: () => WasmStore, isInMemory: boolean) {
    this.#engine = engine;
    this.marks = new Marks(engine);
    this.texts = new StoredTexts(engine, isInMemory);
  }

  query({ search, since, ...request }: RowRequest): RowPage | Promise<RowPage> {
    const hasDocuments = Boolean(search?.[2].length);
    const toChanged = (vector: Uint8Array): RowFilter => ({
      changed: [vector, since?.exceptMine ? this.#engine().me : undefined],
    });
    const read = (changed: RowFilter | undefined) =>
      andThen(
        queryRows(this.#engine(), { ...request, filter: allOf(request.filter, changed, search && { search }) }),
        onRead,
      );
    const onRead = (page: RowPage) => {
      if (hasDocuments && !page.missing) void this.texts.save();
      return page;
    };
    return andThen(hasDocuments ? this.texts.load() : undefined, () =>
      andThen(since && andThen(this.marks.vectorOf(since.mark), toChanged), read),
    );
  }
}
