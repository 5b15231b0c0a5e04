/** Gives the engine the plain texts of a collection's documents, when a search needs them. */
import { GossipStoreError } from '../basics/errors.js';
import { Listeners } from '../basics/platform/listeners.js';
import { TimeSlice } from '../basics/platform/time-slice.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { CollectionDefinition } from '../definitions/collection-definition.js';
import type { DocumentFormat } from '../documents/document-format.js';
import type { Documents } from '../documents/documents.js';
import type { RowPage } from '../hosts/requests/host.js';
import { loadedView } from '../views/loaded-view.js';
import type { View } from '../views/view.js';

/** A few edited documents take no time that a person would notice. */
const SILENT_DOCUMENTS_MAX = 32;

export class SearchTexts {
  /** See `Collection.searchProgress`. */
  readonly progress: View<number | undefined>;
  readonly #collection: string;
  readonly #definition: CollectionDefinition;
  readonly #store: { readonly scheduler: Scheduler; readonly documents: Documents };
  readonly #listeners = new Listeners();
  #share: number | undefined;
  /** All queries share it. */
  #supplying: Promise<void> | undefined;

  constructor(
    collection: string,
    definition: CollectionDefinition,
    store: { readonly scheduler: Scheduler; readonly documents: Documents },
  ) {
    this.#collection = collection;
    this.#definition = definition;
    this.#store = store;
    this.progress = loadedView<number | undefined>(
      undefined,
      () => this.#share,
      (listener) => this.#listeners.add(listener),
    );
  }

  /** Reads a page, again and again until the engine has all texts for it. */
  async complete(read: () => Promise<RowPage>): Promise<RowPage> {
    for (;;) {
      const page = await read();
      if (!page.missing) return page;
      this.#supplying ??= this.#supply(page.missing).finally(() => {
        this.#supplying = undefined;
        this.#show(undefined);
      });
      await this.#supplying;
    }
  }

  async #supply(total: number): Promise<void> {
    const [collection, { scheduler }] = [this.#collection, this.#store];
    const slice = new TimeSlice();
    let done = 0;
    for (const [field, format] of this.#definition.search.documents) {
      let texts: [id: string, version: string, text: string][] = [];
      do {
        if (total > SILENT_DOCUMENTS_MAX) this.#show(Math.min(done / total, 1));
        const missing = await scheduler.callForView({ call: 'texts', collection, field, texts });
        const ids = missing.filter((_, at) => at % 2 === 0);
        const documents = await Promise.all(ids.map((id) => this.#read(id, field)));
        texts = [];
        for (const [at, updates] of documents.entries()) {
          texts.push([ids[at] as string, missing[2 * at + 1] as string, textOf(format, updates)]);
          if (slice.isExpired()) await slice.yield();
        }
        done += texts.length;
      } while (texts.length > 0);
    }
  }

  async #read(id: string, field: string): Promise<Uint8Array[]> {
    const { scheduler, documents } = this.#store;
    const place = { collection: this.#collection, id, field, isDeleted: true };
    try {
      return [
        ...(await documents.read(place, new Map(), (request) => scheduler.callForView(request as never))).values(),
      ];
    } catch (error) {
      if (error instanceof GossipStoreError && error.code === 'NoSuchRow') return [];
      throw error;
    }
  }

  #show(share: number | undefined): void {
    if (share === this.#share) return;
    this.#share = share;
    this.#listeners.notify();
  }
}

function textOf(format: DocumentFormat, updates: readonly Uint8Array[]): string {
  return updates.length === 0 ? '' : format.text(updates);
}
