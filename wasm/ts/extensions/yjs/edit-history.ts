/**
 * Makes the edits of a document steps of the store's `undo`.
 *
 * A step outlives its open document, and the store drops deleted text. So all openings of a
 * document copy their updates into one more `Y.Doc`, whose `UndoManager` keeps that text. It lives
 * for as long as an opening or a step refers to it.
 */
import {
  type AbstractType,
  ContentType,
  Doc,
  decodeStateVector,
  encodeStateAsUpdate,
  encodeStateVector,
  getItem,
  Item,
  isDeleted,
  iterateDeletedStructs,
  mergeDeleteSets,
  UndoManager,
  Map as YMap,
} from 'yjs';
import type { DocumentHistory } from '../../documents/document-format.js';
import type { GossipStoreError } from '../../replicated-store.js';
import type { DocumentEdit, Outcome } from '../../writes/history.js';
import type { Write } from '../../writes/writer.js';
import type { Binding } from './binding.js';
import { Coverage } from './coverage.js';
import { scrubDocument } from './scrub.js';
import { applyAll } from './updates.js';

type StackItem = UndoManager['undoStack'][number];

/** The origin of the person's edits in a copy. */
const OWN = Symbol();

const copies = new Map<string, WeakRef<Copy>>();
const finalizer = new FinalizationRegistry<string>((key) => copies.get(key)?.deref() ?? copies.delete(key));

/** Records the edits of a loaded document, until its binding ends. */
export function recordEdits(binding: Binding, history: DocumentHistory): void {
  const { doc, signal } = binding;
  const earlier = copies.get(history.key)?.deref();
  const copy = earlier?.isPartOf(doc) ? earlier : new Copy(history);
  copies.set(history.key, new WeakRef(copy));
  if (copy !== earlier) finalizer.register(copy, history.key);
  copy.apply(encodeStateAsUpdate(doc, encodeStateVector(copy.doc)), false);
  const onUpdate = (update: Uint8Array) => copy.apply(update, !binding.isApplying);
  doc.on('update', onUpdate);
  signal.addEventListener('abort', () => doc.off('update', onUpdate));
}

class Copy {
  readonly doc = new Doc({ guid: '' });
  readonly history: DocumentHistory;
  /** The inverses that are not stored yet. Later ones build on them. */
  readonly unstored: Uint8Array[] = [];
  /** The changes of all own edits. Yjs takes a value that they have not deleted for a peer's. */
  readonly items = new Set<StackItem>();
  readonly #manager = new UndoManager(this.doc, { trackedOrigins: new Set([OWN]), captureTimeout: 0 });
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

  apply(update: Uint8Array, isOwn: boolean): void {
    applyAll(this.doc, [update], isOwn ? OWN : null);
    this.#uncountedBytes += update.length;
    const item = this.#manager.undoStack.pop();
    if (!item) return;
    this.history.add(new Edit(this, item, update, this.#uncountedBytes));
    this.#uncountedBytes = 0;
  }

  /** Undoes a change in this copy. Returns the edit for that, and whether a part has stayed. */
  invert(item: StackItem, bytes: number): { edit: Edit | undefined; isPartial: boolean } {
    const manager = this.#manager;
    const created = new Set(this.#itemsIn(item.insertions).map((inserted) => this.#latestCopyOf(inserted)));
    let isPartial = false;
    // Yjs deletes the children of a node first. One that still has content holds later work.
    manager.deleteFilter = ({ content, parent, parentSub }) => {
      const { _item: node } = parent as AbstractType<unknown>;
      const isAttributeOfNewNode = parentSub !== null && !(parent instanceof YMap) && node && created.has(node);
      const type = content instanceof ContentType ? content.type : undefined;
      const hasContent = (type instanceof YMap ? type.size : (type?._length ?? 0)) > 0;
      isPartial ||= hasContent;
      return !hasContent && !isAttributeOfNewNode;
    };
    let update: Uint8Array | undefined;
    const onUpdate = (inverse: Uint8Array) => (update = inverse);
    this.doc.on('update', onUpdate);
    Object.assign(manager, { undoStack: [item], redoStack: [...this.items] });
    manager.undo();
    const inverse = manager.redoStack[this.items.size];
    manager.redoStack = [];
    this.doc.off('update', onUpdate);
    isPartial ||= this.#itemsIn(item.deletions).some(({ id, redone }) => !redone && !isDeleted(item.insertions, id));
    if (update) this.unstored.push(update);
    return { edit: inverse && update && new Edit(this, inverse, update, bytes), isPartial };
  }

  #itemsIn(set: StackItem['deletions']): Item[] {
    const items: Item[] = [];
    this.doc.transact((transaction) =>
      iterateDeletedStructs(transaction, set, (struct) => struct instanceof Item && items.push(struct)),
    );
    return items;
  }

  /** An undo brings deleted content back as a new item. */
  #latestCopyOf(item: Item): Item {
    return item.redone ? this.#latestCopyOf(getItem(this.doc.store, item.redone) as Item) : item;
  }
}

class Edit implements DocumentEdit {
  readonly #copy: Copy;
  readonly #item: StackItem;
  readonly #updates: Uint8Array[];
  /** Kept for another attempt, if it cannot be stored. */
  #inverse: ReturnType<Copy['invert']> | undefined;
  byteLength: number;

  constructor(copy: Copy, item: StackItem, update: Uint8Array, byteLength: number) {
    this.#copy = copy;
    this.#item = item;
    this.#updates = [update];
    this.byteLength = byteLength;
    copy.items.add(item);
  }

  merge(later: DocumentEdit): boolean {
    if (!(later instanceof Edit) || later.#copy !== this.#copy) return false;
    for (const part of ['insertions', 'deletions'] as const)
      this.#item[part] = mergeDeleteSets([this.#item[part], later.#item[part]]);
    this.#copy.items.delete(later.#item);
    this.#updates.push(...later.#updates);
    this.byteLength += later.byteLength;
    return true;
  }

  async reverse(): Promise<Outcome> {
    const { doc, history, unstored } = this.#copy;
    const { place, access } = history;
    const { collection, id, field } = place;
    try {
      const stored = [...(await history.read()).values()];
      const isStored = Coverage.union([...stored, ...unstored]);
      // The row was created anew, and its document has nothing that an inverse could build on.
      if (!this.#updates.every(isStored) && !history.hasUnsaved())
        return { kept: [[collection, id, field, 'deleted']] };
      applyAll(doc, stored);
      this.#inverse ??= this.#copy.invert(this.#item, this.byteLength);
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
    const { edit, isPartial } = this.#inverse;
    return { undoRecord: edit, kept: isPartial ? [[collection, id, field, 'changed']] : [] };
  }
}
