/**
 * `@gossipstore/core/yjs`: Yjs documents in a store, for text and rich documents that several
 * people edit. Any editor with a binding for Yjs works with it.
 */
import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import { applyUpdate, type Doc, encodeStateAsUpdate, mergeUpdates, transact } from 'yjs';
import { newId } from '../collections/id.js';
import type { GossipStore, PresenceChannel } from '../replicated-store.js';

/** The state of one editor, such as its cursor. */
interface Cursor {
  readonly client: number;
  readonly update: Uint8Array;
}

/**
 * How many updates a document has at most before they are merged, and by how many more this differs
 * between tabs, so that not all merge at the same time.
 */
const UPDATES_MAX = 100;
const UPDATES_MAX_JITTER = 50;

/**
 * Keeps a document in a store: each edit is an entry under `name/`. Edits made offline and by
 * others are merged by Yjs.
 */
export class GossipProvider {
  readonly doc: Doc;
  /** Cursors and selections of the people who edit the document now. */
  readonly awareness: Awareness;
  /** Resolves when the edits that this device has are in the document. */
  readonly whenSynced: Promise<void>;
  readonly #store: GossipStore;
  readonly #name: string;
  readonly #cursors: PresenceChannel<Cursor>;
  readonly #cleanups: (() => void)[];
  /** The entries that are in the document, with their lengths. */
  readonly #applied = new Map<string, number>();
  readonly #updatesMax = UPDATES_MAX + Math.random() * UPDATES_MAX_JITTER;
  /** Edits that are not written yet. Those of one turn become one entry. */
  #pending: Uint8Array[] = [];
  #flushing: Promise<void> | undefined;
  #clients = new Set<number>();
  /** Settles when all edits so far are stored, or one could not be. */
  #lastWrite: Promise<unknown> = Promise.resolve();
  #isCompacting = false;

  constructor(store: GossipStore, name: string, doc: Doc) {
    this.doc = doc;
    this.awareness = new Awareness(doc);
    this.#store = store;
    this.#name = name;
    this.#cursors = store.presence.channel(`yjs/${name}`);
    const updates = store.view<Uint8Array>({ prefix: `${name}/` });
    doc.on('update', this.#onDocUpdate);
    this.awareness.on('update', this.#onAwareness);
    this.#cleanups = [
      updates.subscribe((entries) => this.#apply(entries)),
      this.#cursors.subscribe(() => this.#syncCursors()),
    ];
    this.#syncCursors();
    this.whenSynced = updates.ready.then(() => {});
  }

  /** Stops following the document. Resolves when its last edit is stored, or rejects. */
  async destroy(): Promise<void> {
    for (const cleanup of this.#cleanups) cleanup();
    this.doc.off('update', this.#onDocUpdate);
    this.awareness.destroy();
    this.#cursors.set(undefined);
    this.#flush();
    await this.#lastWrite;
  }

  readonly #onDocUpdate = (update: Uint8Array, origin: unknown): void => {
    if (origin === this) return;
    this.#pending.push(update);
    this.#flushing ??= Promise.resolve().then(() => this.#flush());
  };

  readonly #onAwareness = ({ added, updated, removed }: Record<'added' | 'updated' | 'removed', number[]>): void => {
    const client = this.doc.clientID;
    if (removed.includes(client)) this.#cursors.set(undefined);
    else if (added.includes(client) || updated.includes(client)) {
      this.#cursors.set({ client, update: encodeAwarenessUpdate(this.awareness, [client]) });
    }
  };

  #flush(): void {
    this.#flushing = undefined;
    if (this.#pending.length === 0) return;
    void this.#write(mergeUpdates(this.#pending.splice(0)));
    if (this.#applied.size > this.#updatesMax && !this.#isCompacting) {
      this.#isCompacting = true;
      this.#compact().finally(() => {
        this.#isCompacting = false;
      });
    }
  }

  /**
   * Stores an update, and then deletes those that it replaces. Not by `set` and `transaction`,
   * which `store.undo()` would take back: editors have an undo of their own.
   */
  async #write(update: Uint8Array, replaced: readonly string[] = []): Promise<void> {
    const key = `${this.#name}/${newId()}`;
    this.#applied.set(key, update.length);
    const written = this.#store.setMany([[key, update]]);
    this.#lastWrite = written;
    try {
      await written;
      await this.#store.deleteMany(replaced);
    } catch {
      // The store reports why. The next edit tries again, and `destroy` rejects.
      if (replaced.length === 0) this.#pending.unshift(update);
    }
  }

  /** Applies the entries that are not in the document yet. */
  #apply(entries: ReadonlyMap<string, Uint8Array>): void {
    for (const key of this.#applied.keys()) if (!entries.has(key)) this.#applied.delete(key);
    // A value that has not arrived yet is no `Uint8Array`.
    const unapplied = [...entries].filter(([key, update]) => !this.#applied.has(key) && update instanceof Uint8Array);
    if (unapplied.length === 0) return;
    for (const [key, update] of unapplied) this.#applied.set(key, update.length);
    transact(
      this.doc,
      () => {
        for (const [, update] of unapplied) applyUpdate(this.doc, update, this);
      },
      this,
    );
  }

  /**
   * Replaces many updates by one. The longest, usually an earlier result, is replaced only when the
   * others together have half its length. So each edit is written a few times at most, and deleted
   * text does not stay for ever.
   */
  async #compact(): Promise<void> {
    const all = [...this.#applied].sort(([, a], [, b]) => b - a);
    const [[, longest] = ['', 0], ...others] = all;
    const othersLength = others.reduce((sum, [, length]) => sum + length, 0);
    const keysOf = (entries: readonly [string, number][]) => entries.map(([key]) => key);
    if (othersLength > longest / 2) return this.#write(encodeStateAsUpdate(this.doc), keysOf(all));
    const values = await this.#store.getMany<Uint8Array>(keysOf(others));
    const updates = values.filter((update) => update instanceof Uint8Array);
    if (updates.length === others.length) await this.#write(mergeUpdates(updates), keysOf(others));
  }

  /** Shows the cursors of others, and removes those of tabs that have left. */
  #syncCursors(): void {
    const clients = new Set<number>();
    for (const { value } of this.#cursors.others) {
      clients.add(value.client);
      applyAwarenessUpdate(this.awareness, value.update, this);
    }
    const departed = [...this.#clients].filter((client) => !clients.has(client));
    removeAwarenessStates(this.awareness, departed, this);
    this.#clients = clients;
  }
}
