import {
  AbstractType,
  createRelativePositionFromTypeIndex,
  Doc,
  decodeStateVector,
  encodeSnapshot,
  encodeStateVector,
  type Item,
  snapshot,
  UndoManager,
} from 'yjs';
import { readsLike } from './content.js';
import { restoringClient } from './restored-copies.js';
import { clientFor } from './seed.js';
import { holdsText } from './shared-types.js';
import { applyAll, load } from './updates.js';

/**
 * Returns the update that undoes the later ones, unless they make no difference.
 *
 * Yjs drops the text that somebody types into a deleted node. So a new node that can hold text is
 * only emptied, and keeps its attributes.
 */
export function revert(backup: readonly Uint8Array[], later: readonly Uint8Array[]): Uint8Array | undefined {
  if (readsLike([...backup, ...later], backup)) return undefined;
  const doc = load(backup, new Doc({ gc: false }));
  const state = decodeStateVector(encodeStateVector(doc));
  const before = encodeSnapshot(snapshot(doc));
  const isNew = (node: unknown) => {
    const id = node instanceof AbstractType && createRelativePositionFromTypeIndex(node, 0).type;
    return Boolean(id && id.clock >= (state.get(id.client) ?? 0));
  };
  const deleteFilter = ({ content, parent, parentSub }: Item) =>
    !holdsText(content.getContent()[0]) && !(parentSub !== null && isNew(parent));
  const history = new UndoManager(doc, {
    deleteFilter,
    ignoreRemoteMapChanges: true,
    captureTimeout: Number.POSITIVE_INFINITY,
  });
  // Updates of the backup may have waited for later ones.
  applyAll(doc, [...later, ...backup]);
  // Two devices that restore the same document then make the same edit, which counts once.
  doc.clientID = restoringClient(doc, clientFor(Uint8Array.from([...before, ...encodeSnapshot(snapshot(doc))])));
  let update: Uint8Array | undefined;
  doc.once('update', (undone) => (update = undone));
  history.undo();
  return update;
}
