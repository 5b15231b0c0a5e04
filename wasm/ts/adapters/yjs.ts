/**
 * `@gossipstore/core/yjs`: Yjs documents in a store, for text and rich documents that several
 * people edit. Any editor with a binding for Yjs works with it.
 */
import type { Awareness } from 'y-protocols/awareness';
import type { Doc } from 'yjs';
import type { GossipStore } from '../replicated-store.js';
import { type Cursor, Cursors } from '../yjs/cursors.js';
import { UpdateLog } from '../yjs/update-log.js';

/**
 * Keeps a document in a store: each edit is an entry under `name/`. Edits made offline and by
 * others are merged by Yjs.
 *
 * Everything in the document gets stored: also content from before this call, and content whose
 * entries somebody deletes. So destroy all providers of a document before you delete it. Writes
 * that fail are repeated. They, and entries that Yjs cannot read, cause an `error` event of the
 * store.
 */
export class GossipProvider {
  readonly doc: Doc;
  /** Cursors and selections of the people who edit the document now. */
  readonly awareness: Awareness;
  /** Resolves when the edits that this device has are in the document. */
  readonly whenSynced: Promise<void>;
  readonly #log: UpdateLog;
  readonly #cursors: Cursors;

  // biome-ignore lint/suspicious/noExplicitAny: the types of the application's own data do not matter.
  constructor(store: GossipStore<any, any>, name: string, doc: Doc) {
    this.doc = doc;
    this.#log = new UpdateLog(store, name, doc, this);
    this.whenSynced = this.#log.loaded;
    const channel = store.presence.channel<Cursor>(`yjs/${name}`);
    this.#cursors = new Cursors(doc, channel, this, store);
    this.awareness = this.#cursors.awareness;
  }

  /** Stops following the document. Resolves when all of it is stored, or rejects. */
  async destroy(): Promise<void> {
    this.#cursors.close();
    await this.#log.close();
  }
}
