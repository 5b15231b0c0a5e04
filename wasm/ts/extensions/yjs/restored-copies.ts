/**
 * A restore brings deleted content back as a copy. If several restores have copied the same
 * content, only one copy counts (PROTOCOL.md, "Documents").
 */
import {
  type AbstractType,
  createID,
  type Doc,
  type GC,
  getItemCleanEnd,
  getItemCleanStart,
  getState,
  getTypeChildren,
  type ID,
  Item,
  type Transaction,
  Map as YMap,
} from 'yjs';
import { holdsText } from './shared-types.js';
import { add, merge, overlaps, type Span, type Spans } from './spans.js';

/** Yjs draws client ids below this. Each generation of restores has a range of that size above. */
const CLIENTS = 2 ** 32;

/** Consecutive clocks of a restore, and the first of those that they are a copy of. */
interface Copy {
  readonly client: number;
  readonly clock: number;
  length: number;
  readonly original: ID;
}

/** Returns a client id that is higher than those of all earlier restores, given a 32-bit hash. */
export function restoringClient(doc: Doc, hash: number): number {
  const highest = [...doc.store.clients.keys()].reduce((one, other) => Math.max(one, other), 0);
  return (Math.floor(highest / CLIENTS) + 1) * CLIENTS + hash;
}

/** Deletes the copies that do not count. Each device does that by itself, so it is no edit. */
export function dropRepeatedCopies(transaction: Transaction): void {
  const { store } = transaction.doc;
  const restores = [...store.clients.keys()].filter((client) => client >= CLIENTS).sort((a, b) => b - a);
  if (restores.every((client) => transaction.beforeState.get(client) === getState(store, client))) return;
  const generationOf = (client: number) => Math.floor(client / CLIENTS);
  let copied: Spans = new Map();
  for (const generation of new Set(restores.map(generationOf))) {
    const clients = restores.filter((client) => generationOf(client) === generation);
    const copies = clients.flatMap((client) => copiesIn(store.clients.get(client) ?? []));
    // The copy that begins first counts. It stands further left, so the text keeps its order.
    copies.sort((a, b) => a.original.clock - b.original.clock || b.length - a.length);
    const originals: Spans = new Map();
    for (const { client, clock, length, original } of copies) {
      const span: Span = [original.clock, original.clock + length];
      const offset = clock - original.clock;
      for (const earlier of [copied, originals])
        for (const [start, end] of overlaps(span, earlier.get(original.client)))
          dropRange(transaction, client, start + offset, end + offset);
      add(originals, original.client, ...span);
    }
    copied = merge([copied, originals]);
  }
}

/** Yjs puts a copy right in front of its original, unless their parent is copied, too. */
function copiesIn(structs: readonly (Item | GC)[]): Copy[] {
  const copies: Copy[] = [];
  for (const struct of structs) {
    if (!(struct instanceof Item) || !struct.rightOrigin || struct.rightOrigin.client === struct.id.client) continue;
    const last = copies.at(-1);
    const { client, clock } = struct.rightOrigin;
    const isContinued = last?.original.client === client && last.original.clock === clock;
    if (isContinued) last.length += struct.length;
    else copies.push({ ...struct.id, length: struct.length, original: struct.rightOrigin });
  }
  return copies;
}

function dropRange(transaction: Transaction, client: number, start: number, end: number): void {
  getItemCleanEnd(transaction, transaction.doc.store, createID(client, end - 1));
  for (let clock = start; clock < end;) {
    const item = getItemCleanStart(transaction, createID(client, clock));
    // A mark of formatting is harmless twice, and its end may be another one's.
    if (item.countable) drop(transaction, item);
    clock += item.length;
  }
}

/** As a restore does, this only empties a node into which somebody may have typed. */
function drop(transaction: Transaction, item: Item): void {
  const empty = (node: AbstractType<unknown>): void => {
    for (const child of getTypeChildren(node)) if (child.id.client === item.id.client) drop(transaction, child);
    if (node instanceof YMap) for (const value of node.values()) if (holdsText(value)) empty(value);
  };
  if (item.deleted) return;
  const [value] = item.content.getContent();
  if (holdsText(value)) empty(value);
  else item.delete(transaction);
}
