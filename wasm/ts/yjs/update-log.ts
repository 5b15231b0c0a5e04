/**
 * Keeps a Yjs document and its updates in a store equal. Two rules prevent loss: whatever the
 * document has and the store lacks gets stored, and compaction deletes only what a stored update
 * contains.
 */
import { applyUpdate, type Doc, encodeStateAsUpdate, mergeUpdates, transact } from 'yjs';
import type { Failure } from '../engine/host.js';
import type { GossipStore, View } from '../replicated-store.js';
import { Coverage } from './coverage.js';
import { StoredUpdate } from './stored-update.js';

/**
 * How many updates a document has at most before they are merged, and by how many more this differs
 * between tabs, so that not all merge at the same time.
 */
const UPDATES_MAX = 100;
const UPDATES_MAX_JITTER = 50;

/** The pause before a failed write is repeated, unless another edit comes first. */
const RETRY_DELAY_MS = 2_000;

/** The length of an update without content. */
const EMPTY_UPDATE_BYTES = 2;

export type LogStore = Pick<
  GossipStore,
  'view' | 'setMany' | 'deleteMany' | 'deferWrite' | 'reportError' | 'internals' | 'status'
>;

export class UpdateLog {
  /** Resolves when the stored updates are in the document. */
  readonly loaded: Promise<void>;
  readonly #store: LogStore;
  readonly #prefix: string;
  readonly #doc: Doc;
  /** The origin of the document's transactions that apply stored updates. */
  readonly #origin: unknown;
  readonly #view: View<ReadonlyMap<string, unknown>>;
  readonly #unsubscribe: () => void;
  /** The updates that are in the store and in the document. */
  readonly #applied = new Map<string, StoredUpdate>();
  /** The entries that Yjs cannot read. They are reported once and never deleted. */
  readonly #unreadable = new Map<string, StoredUpdate>();
  /** The writes in progress, by the ids of their updates. None of them rejects. */
  readonly #writes = new Map<string, Promise<unknown>>();
  /** Updates that the store lacks. Those of one turn become one entry. */
  #unsaved: Uint8Array[] = [];
  /** Updates in the document that the store may lack: they are compared after loading. */
  #unchecked: Uint8Array[] = [];
  /** Whether Yjs holds back updates, perhaps of another provider, that stored ones may release. */
  #mayReleaseUpdates = false;
  #isFlushDue = false;
  #compaction: Promise<void> | undefined;
  readonly #updatesMax: number;
  /** The error of the last write, if it has failed. */
  #failed: { readonly error: unknown } | undefined;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #isClosed = false;

  constructor(store: LogStore, name: string, doc: Doc, origin: unknown) {
    this.#store = store;
    this.#prefix = `${name}/`;
    this.#doc = doc;
    this.#origin = origin;
    this.#updatesMax = UPDATES_MAX + store.internals.environment.random() * UPDATES_MAX_JITTER;
    this.#view = store.view({ prefix: this.#prefix });
    const content = encodeStateAsUpdate(doc);
    if (content.length > EMPTY_UPDATE_BYTES) this.#unchecked.push(content);
    doc.on('update', this.#onDocUpdate);
    this.#unsubscribe = this.#view.subscribe(() => this.#reconcile());
    // A view of nothing has no change to report.
    this.loaded = this.#view.ready.then(() => this.#reconcile());
    // Nobody has to wait for it. The store reports the error as well.
    this.loaded.catch(() => {});
  }

  /** Stops following the document. Resolves when all of it is stored, or rejects. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#doc.off('update', this.#onDocUpdate);
    this.#flush();
    await Promise.all([...this.#writes.values(), this.#compaction]);
    if (this.#unsaved.length === 0) return;
    // An earlier write has failed in the meantime.
    this.#flush();
    await Promise.all(this.#writes.values());
    if (this.#unsaved.length > 0) throw this.#failed?.error;
  }

  readonly #onDocUpdate = (update: Uint8Array, origin: unknown): void => {
    if (origin !== this.#origin) this.#save(update);
    else if (this.#mayReleaseUpdates) this.#unchecked.push(update);
  };

  #save(update: Uint8Array): void {
    this.#unsaved.push(update);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#store.deferWrite(() => this.#flush());
  }

  /** Applies the new updates of the store, and stores again those that have left it. */
  #reconcile(): void {
    if (!this.#view.loaded || this.#isClosed) return;
    const stored = StoredUpdate.findAll(this.#prefix, this.#view.current);
    const gone = [...this.#applied.values()].filter((update) => !stored.get(update.id)?.isSame(update));
    for (const { id } of gone) this.#applied.delete(id);
    for (const [id, update] of this.#unreadable) if (!stored.get(id)?.isSame(update)) this.#unreadable.delete(id);
    const isNew = ({ id }: StoredUpdate) =>
      !this.#applied.has(id) && !this.#unreadable.has(id) && !this.#writes.has(id);
    this.#apply([...stored.values()].filter(isNew));
    // Only a writer can bring them back.
    if (['reader', 'left', 'removed'].includes(this.#store.status.access)) gone.length = 0;
    const candidates = [...gone, ...this.#unchecked.splice(0).map((bytes) => StoredUpdate.create('', '', bytes))];
    if (candidates.length === 0) return;
    const isStored = Coverage.union([...this.#applied.values()].map(({ coverage }) => coverage));
    for (const { bytes } of candidates.filter(({ coverage }) => !isStored(coverage))) {
      // Otherwise two providers would answer each other's failed writes without a pause.
      if (this.#retryTimer === undefined) this.#save(bytes);
      else this.#unsaved.push(bytes);
    }
  }

  #apply(updates: readonly StoredUpdate[]): void {
    if (updates.length === 0) return;
    const errors: Failure[] = [];
    const applyEach = () => {
      for (const update of updates) {
        try {
          applyUpdate(this.#doc, update.bytes, this.#origin);
          this.#applied.set(update.id, update);
        } catch (cause) {
          this.#unreadable.set(update.id, update);
          const message = `\`${this.#prefix}${update.id}\` is not a Yjs update and is skipped; delete the key, or keep such data under another prefix`;
          errors.push({ code: 'ValueCorrupt', message, cause });
        }
      }
    };
    this.#mayReleaseUpdates = Boolean(this.#doc.store.pendingStructs ?? this.#doc.store.pendingDs);
    try {
      transact(this.#doc, applyEach, this.#origin, false);
    } finally {
      for (const error of errors) this.#store.reportError(error);
    }
  }

  /** Stores the unsaved updates. The result never rejects. */
  #flush(): Promise<unknown> | undefined {
    this.#isFlushDue = false;
    clearTimeout(this.#retryTimer);
    this.#retryTimer = undefined;
    // Edits build on the unchecked content, so it cannot wait for the end of loading then.
    const updates = [...this.#unchecked.splice(0), ...this.#unsaved.splice(0)];
    if (updates.length === 0) return undefined;
    const update = mergeUpdates(updates);
    const written = this.#write(update, () => this.#retry(update));
    if (this.#applied.size + this.#writes.size > this.#updatesMax && !this.#isClosed) {
      this.#compaction ??= this.#compact()
        .catch((error) => this.#store.reportError(error))
        .finally(() => (this.#compaction = undefined));
    }
    return written;
  }

  /**
   * Stores an update that the document has. Resolves with it, or with `undefined` after a failure.
   * Not by `set`, which `store.undo()` would take back: editors have an undo of their own.
   */
  #write(bytes: Uint8Array, onFailed: () => void): Promise<StoredUpdate | undefined> {
    const update = StoredUpdate.create(this.#prefix, this.#store.internals.environment.newId(), bytes);
    const onStored = () => {
      this.#writes.delete(update.id);
      this.#failed = undefined;
      const shown = update.entries.map(
        ([key, part]) => [key, (this.#view.current.get(key) as Uint8Array) ?? part] as const,
      );
      this.#applied.set(update.id, new StoredUpdate(update.id, shown));
      // Somebody has deleted it already, or the view is still loading.
      if (shown.some(([key]) => !this.#view.current.has(key))) queueMicrotask(() => this.#reconcile());
      return update;
    };
    const onError = (error: unknown) => {
      this.#writes.delete(update.id);
      if (!this.#failed && !this.#isClosed) this.#store.reportError(error);
      this.#failed = { error };
      onFailed();
      return undefined;
    };
    // Before the call, because the view shows the write at once.
    this.#writes.set(update.id, Promise.resolve());
    const written = this.#store.setMany(update.entries).then(onStored, onError);
    this.#writes.set(update.id, written);
    return written;
  }

  #retry(update: Uint8Array): void {
    this.#unsaved.unshift(update);
    const { code } = (this.#failed?.error ?? {}) as Partial<Failure>;
    if (this.#isClosed || code === 'Closed' || code === 'Forgotten' || code === 'Internal') return;
    this.#retryTimer ??= setTimeout(() => this.#flush(), RETRY_DELAY_MS);
  }

  /**
   * Replaces many updates by one. The longest, usually an earlier result, is replaced only when the
   * others together have half its length. So each edit is written a few times at most, and deleted
   * text does not stay for ever.
   */
  async #compact(): Promise<void> {
    const all = [...this.#applied.values()].filter(({ isOwn }) => isOwn).sort((a, b) => b.length - a.length);
    const [longest, ...others] = all;
    if (!longest || all.length < UPDATES_MAX / 2) return;
    const isWhole = others.reduce((sum, { length }) => sum + length, 0) > longest.length / 2;
    const bytes = isWhole ? encodeStateAsUpdate(this.#doc) : mergeUpdates(others.map(({ bytes }) => bytes));
    const merged = await this.#write(bytes, () => {});
    if (!merged) return;
    const isMerged = Coverage.union([merged.coverage]);
    const replaced = (isWhole ? all : others).filter(({ coverage }) => isMerged(coverage));
    await this.#store.deleteMany(replaced.flatMap(({ entries }) => entries.map(([key]) => key))).catch((error) => {
      // The next opening merges them again.
      if (error.code !== 'Closed') throw error;
    });
  }
}
