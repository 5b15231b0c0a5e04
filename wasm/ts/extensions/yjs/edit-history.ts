/**
 * Makes the edits of a document steps of the store's `undo`.
 *
 * A step outlives its open document, and the store drops deleted text. So all openings of a
 * document copy their updates into one more `Y.Doc`, which keeps that text. It lives for as
 * long as an opening or a step refers to it.
 */
import { Doc, decodeStateVector, encodeStateAsUpdate, encodeStateVector, mergeDeleteSets, type Transaction } from 'yjs';
import type { DocumentHistory } from '../../documents/document-format.js';
import type { GossipStoreError } from '../../replicated-store.js';
import type { DocumentEdit, Outcome } from '../../writes/history.js';
import type { Write } from '../../writes/writer.js';
import type { Binding } from './binding.js';
import { Coverage } from './coverage.js';
import { type Change, changeOf, invert } from './inverse.js';
import { scrubDocument } from './scrub.js';
import { applyAll } from './updates.js';

const copies = new Map<string, WeakRef<Copy>>();
const finalizer = new FinalizationRegistry<string>((key) => copies.get(key)?.deref() ?? copies.delete(key));

/** Records the edits of a loaded document, until its binding ends. */
export function recordEdits(binding: Binding, history: DocumentHistory): void {
  const { doc, signal } = binding;
  const earlier = copies.get(history.key)?.deref();
  const copy = earlier?.isPartOf(doc) ? earlier : new Copy(history);
  copies.set(history.key, new WeakRef(copy));
  if (copy !== earlier) finalizer.register(copy, history.key);
  copy.follow(encodeStateAsUpdate(doc, encodeStateVector(copy.doc)));
  const onUpdate = (update: Uint8Array) => (binding.isApplying ? copy.follow(update) : copy.record(update));
  doc.on('update', onUpdate);
  signal.addEventListener('abort', () => doc.off('update', onUpdate));
}

class Copy {
  readonly doc = new Doc({ guid: '', gc: false });
  readonly history: DocumentHistory;
  /** The inverses that are not stored yet. Later ones build on them. */
  readonly unstored: Uint8Array[] = [];
  /** The bytes that no step accounts for yet. */
  #uncountedBytes = 0;

  constructor(history: DocumentHistory) {
    this.history = history;
  }

  /** Returns whether a document has all of this one, unlike that of a recreated row. */
  isPartOf(doc: Doc): boolean {
    const state = decodeStateVector(encodeStateVector(doc));
    return [...decodeStateVector(encodeStateVector(this.doc))].every(([id, clock]) => clock <= (state.get(id) ?? 0));
  }

  /** Applies an update that is no edit of the person. */
  follow(update: Uint8Array): void {
    this.apply([update]);
    this.#uncountedBytes += update.length;
  }

  record(update: Uint8Array): void {
    this.history.add(new Edit(this, this.apply([update]), update, update.length + this.#uncountedBytes));
    this.#uncountedBytes = 0;
  }

  apply(updates: readonly Uint8Array[]): Change {
    const transaction = this.doc.transact((transaction) => {
      applyAll(this.doc, updates);
      // After a remote one, Yjs would delete formats that the stored document still has.
      transaction.local = true;
      return transaction;
    });
    return changeOf(transaction);
  }

  /** Reverses a change in this copy. Returns the edit for that, and whether all is reversed. */
  invert(change: Change, bytes: number): { edit: Edit | undefined; isComplete: boolean } {
    let edit: Edit | undefined;
    const onUpdate = (update: Uint8Array, _origin: unknown, _doc: Doc, transaction: Transaction) => {
      this.unstored.push(update);
      edit = new Edit(this, changeOf(transaction), update, Math.max(bytes, update.length));
    };
    this.doc.on('update', onUpdate);
    const isComplete = this.doc.transact((transaction) => invert(transaction, change));
    this.doc.off('update', onUpdate);
    return { edit, isComplete };
  }
}

class Edit implements DocumentEdit {
  readonly #copy: Copy;
  #change: Change;
  readonly #updates: Uint8Array[];
  /** Kept for another attempt, if it cannot be stored. */
  #inverse: ReturnType<Copy['invert']> | undefined;
  byteLength: number;

  constructor(copy: Copy, change: Change, update: Uint8Array, byteLength: number) {
    this.#copy = copy;
    this.#change = change;
    this.#updates = [update];
    this.byteLength = byteLength;
  }

  merge(later: DocumentEdit): boolean {
    if (!(later instanceof Edit) || later.#copy !== this.#copy) return false;
    const merged = (part: keyof Change) => mergeDeleteSets([this.#change[part], later.#change[part]]);
    this.#change = { insertions: merged('insertions'), deletions: merged('deletions') };
    this.#updates.push(...later.#updates);
    this.byteLength += later.byteLength;
    return true;
  }

  async reverse(): Promise<Outcome> {
    const { history, unstored } = this.#copy;
    const { place, access } = history;
    const { collection, id, field } = place;
    try {
      const stored = [...(await history.read()).values()];
      const isStored = Coverage.union([...stored, ...unstored]);
      // The row was created anew, and its document has nothing that an inverse could build on.
      if (!this.#updates.every(isStored) && !history.hasUnsaved())
        return { kept: [[collection, id, field, 'deleted']] };
      this.#copy.apply(stored);
      this.#inverse ??= this.#copy.invert(this.#change, this.byteLength);
      const writes = unstored.map(
        (update): Write =>
          () => ({ append: [collection, id, field, update, undefined] }),
      );
      if (writes.length > 0) await access.commit({ writes });
      unstored.length = 0;
    } catch (error) {
      if ((error as GossipStoreError).code !== 'NoSuchRow') throw error;
      return { kept: [[collection, id, field, 'deleted']] };
    }
    await scrubDocument(place, access).catch(history.reportError);
    const { edit, isComplete } = this.#inverse;
    return { undoRecord: edit, kept: isComplete ? [] : [[collection, id, field, 'changed']] };
  }
}
