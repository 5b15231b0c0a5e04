/**
 * Stores Yjs documents in rows, for text that several people edit.
 *
 * Any editor with a binding for Yjs works with it.
 * @module
 */
import type { Awareness } from 'y-protocols/awareness';
import { Doc, encodeStateAsUpdate } from 'yjs';
import { asyncDispose } from '../basics/built-in.js';
import type { DocumentFormat, DocumentSource } from '../documents/document-format.js';
import { Binding } from '../extensions/yjs/binding.js';
import { isSameContent, textOf } from '../extensions/yjs/content.js';
import { Cursors } from '../extensions/yjs/cursors.js';
import { recordEdits } from '../extensions/yjs/edit-history.js';
import { revert } from '../extensions/yjs/revert.js';
import { scrubCollection } from '../extensions/yjs/scrub.js';
import { toSeed } from '../extensions/yjs/seed.js';
import { compact } from '../extensions/yjs/updates.js';
import type { DocKind } from '../replicated-store.js';

/**
 * The result of `StoredDoc.open`. A write that fails is an `error` event, and is repeated.
 *
 * Until the edit is stored, `synced` and `close` of this opening reject, and so do `forget`,
 * `leave`, `upload`, `adopt` and `signOut` in all tabs. After `TooLarge`, no edit is stored until
 * the text is short enough. After `NotAllowed`, the edits are stored if the member may write again
 * before the document is closed.
 */
export interface OpenDoc extends AsyncDisposable {
  /**
   * Has the stored content. Its edits are stored, and it gets those of others. The store owns it:
   * `doc.destroy()` does nothing until `close` has ended it.
   */
  readonly doc: Doc;
  /**
   * The cursors and selections of the people with the document open.
   *
   * In the field `user` of another member, `name` is that of `store.members`, if it has one.
   * `color` and `colorLight` are left out unless they are plain CSS colors. Treat all other fields
   * as a stranger's input. A cursor belongs to the first tab that shows it on this device, so
   * modified software can hide a cursor from a device that comes later, but cannot pose as its
   * owner.
   */
  readonly awareness: Awareness;
  /**
   * Aborts when `doc` no longer follows the row. The code of its `reason` is `NoSuchRow` after a
   * delete, and `Superseded` if the row was created anew; then open the document again.
   */
  readonly signal: AbortSignal;
  /**
   * Resolves when all edits are durable, or rejects. If they have deleted something, it also
   * removes the deleted content from the store; a failure of that is an `error` event.
   */
  readonly close: () => Promise<void>;
}

const format: DocumentFormat = {
  encode(content, isSeed) {
    const [update] = content instanceof Doc ? compact([encodeStateAsUpdate(content)]) : [];
    return update && isSeed ? toSeed(update) : update;
  },
  compact,
  text: textOf,
  isSameContent,
  revert,
  scrub: scrubCollection,
  open,
};

/** Declares a field as a Yjs document: `defineCollection(fields, { docs: { body: yjs } })`. */
export const yjs = Object.freeze({ ...format, [Symbol.toStringTag]: 'DocKind' }) as unknown as DocKind<Doc, OpenDoc>;

async function open(source: DocumentSource): Promise<OpenDoc> {
  const binding = new Binding(source);
  const { doc, signal } = binding;
  await binding.read().catch((error) => binding.end(error));
  signal.throwIfAborted();
  if (source.history) recordEdits(binding, source.history);
  const cursors = new Cursors(doc, source);
  signal.addEventListener('abort', () => cursors.close());
  const close = () => binding.close();
  // Frozen, so that Vue does not wrap the document in a proxy.
  return Object.freeze({ doc, awareness: cursors.awareness, signal, close, [asyncDispose]: close }) as OpenDoc;
}
