/**
 * Reverses a change of a `Y.Doc` that keeps its deleted content. Such content returns as a copy,
 * and `redone` of the original names that.
 *
 * `Y.UndoManager` works alike, but follows only the first part of a copy that was split since. So
 * it leaves letters behind or mixes them up.
 */
import {
  type AbstractType,
  ContentType,
  createDeleteSet,
  createID,
  getItem,
  getState,
  type ID,
  Item,
  isDeleted,
  iterateDeletedStructs,
  type Transaction,
  Map as YMap,
} from 'yjs';

type Ranges = Transaction['deleteSet'];
type Node = AbstractType<unknown>;

export interface Change {
  readonly insertions: Ranges;
  readonly deletions: Ranges;
}

/** Returns the change of a transaction that has ended. */
export function changeOf({ beforeState, afterState, deleteSet }: Transaction): Change {
  const insertions = createDeleteSet();
  for (const [client, end] of afterState) {
    const clock = beforeState.get(client) ?? 0;
    if (end > clock) insertions.clients.set(client, [{ clock, len: end - clock }]);
  }
  return { insertions, deletions: deleteSet };
}

/** Reverses a change. Returns `false` if a part of it stays, because of a later change. */
export function invert(tr: Transaction, { insertions, deletions }: Change): boolean {
  const latest = (item: Item) => latestOf(tr, item);
  const inserted = new Set(itemsIn(tr, insertions).flatMap(latest));
  // The values that the change has left in maps, and that a later one has deleted or replaced.
  const outdated = itemsIn(tr, insertions).filter(
    (item) => item.parentSub !== null && !isDeleted(deletions, item.lastId) && latest(item).every((one) => one.deleted),
  );
  const results = [...inserted].map((item) => remove(tr, item, inserted));
  const older = itemsIn(tr, deletions).filter(({ id }) => !isDeleted(insertions, id));
  const outdatedKeys = new Set(outdated.map(lastOfKey));
  const restorable = older.filter((item) => item.parentSub === null || !outdatedKeys.has(lastOfKey(item)));
  results.push(restorable.length === older.length);
  const deleted = new Set(restorable.flatMap(latest));
  // Restoring one item may split another.
  for (const { id, length } of Array.from(deleted, ({ id, length }) => ({ id, length })))
    for (const item of itemsAt(tr, id, length)) results.push(restore(tr, item, deleted));
  return results.every(Boolean);
}

/** Deletes an inserted item, unless it holds later work or a later value has replaced it. */
function remove(tr: Transaction, item: Item, inserted: ReadonlySet<Item>): boolean {
  const parent = item.parent as Node;
  if (item.deleted) {
    const value = item.parentSub === null ? undefined : parent._map.get(item.parentSub);
    return !value || value.deleted || inserted.has(value);
  }
  const holdsOther = ({ content }: Item): boolean =>
    content instanceof ContentType &&
    childrenOf(content.type).some((child) => !child.deleted && (!inserted.has(child) || holdsOther(child)));
  if (holdsOther(item)) return false;
  // An attribute of a new node goes or stays with that.
  const isOfNewNode = item.parentSub !== null && !(parent instanceof YMap) && inserted.has(parent._item as Item);
  if (!isOfNewNode) item.delete(tr);
  return true;
}

/** Inserts a copy of a deleted item, unless its node is gone or has a later value in its place. */
function restore(tr: Transaction, item: Item, deleted: ReadonlySet<Item>): boolean {
  if (item.redone) return true;
  const { store, clientID } = tr.doc;
  let node = (item.parent as Node)._item;
  while (node?.deleted) {
    if (!node.redone && !(deleted.has(node) && restore(tr, node, deleted))) return false;
    node = getItem(store, node.redone as ID) as Item;
  }
  const parent = node ? (node.content as ContentType).type : (item.parent as Node);
  const { parentSub } = item;
  const left = parentSub === null ? leftIn(tr, parent, item) : (parent._map.get(parentSub) ?? null);
  if (parentSub !== null && left && !left.deleted) return false;
  const right = parentSub === null ? (left ? left.right : parent._start) : null;
  item.redone = createID(clientID, getState(store, clientID));
  const content = item.content.copy();
  new Item(item.redone, left, left?.lastId ?? null, right, right?.id ?? null, parent, parentSub, content).integrate(
    tr,
    0,
  );
  return true;
}

/** Returns the left neighbour for the copy of an item, in its parent or a copy of that. */
function leftIn(tr: Transaction, parent: Node, item: Item): Item | null {
  if (item.parent === parent) return item.left;
  for (let left = item.left; left; left = left.left) {
    // A copy in the same node stands further left, and later text may be between the two.
    if (left.redone && (getItem(tr.doc.store, left.redone) as Item).parent === left.parent) continue;
    const copy = latestOf(tr, left).findLast((copy) => copy.parent === parent);
    if (copy) return copy;
  }
  return null;
}

/** Returns the last item under the key of a map's item, which identifies that key. */
function lastOfKey({ parent, parentSub }: Item): Item | undefined {
  return (parent as Node)._map.get(parentSub as string);
}

/** Returns an item, or the parts of its latest copy. */
function latestOf(tr: Transaction, item: Item): Item[] {
  return item.redone ? itemsAt(tr, item.redone, item.length).flatMap((part) => latestOf(tr, part)) : [item];
}

/** Returns the content of a node, without formats and attributes. */
function childrenOf(node: Node): Item[] {
  const children = node instanceof YMap ? [...node._map.values()] : [];
  for (let child = node._start; child; child = child.right) if (child.countable) children.push(child);
  return children;
}

/** Returns the items in some ranges, which it splits at their ends. */
function itemsIn(tr: Transaction, ranges: Ranges): Item[] {
  const items: Item[] = [];
  iterateDeletedStructs(tr, ranges, (struct) => struct instanceof Item && items.push(struct));
  return items;
}

function itemsAt(tr: Transaction, { client, clock }: ID, len: number): Item[] {
  const range = createDeleteSet();
  range.clients.set(client, [{ clock, len }]);
  return itemsIn(tr, range);
}
