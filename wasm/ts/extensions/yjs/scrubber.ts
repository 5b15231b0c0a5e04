/**
 * Rewrites single updates without their deleted content. A rewritten update keeps its ids and
 * origins, so all edits that build on it still merge.
 *
 * Updates are not merged for this: a write outlives a concurrent delete of its row, so it should
 * carry as little as possible.
 */
import {
  type AbstractStruct,
  ContentDeleted,
  ContentType,
  createDeleteSet,
  createDeleteSetFromStructStore,
  createID,
  Doc,
  decodeUpdate,
  Item,
  mergeDeleteSets,
  UpdateEncoderV1,
} from 'yjs';
import { Coverage } from './coverage.js';
import { applyAll } from './updates.js';

type DeleteSet = ReturnType<typeof createDeleteSet>;
type Deletion = { readonly clock: number; readonly len: number };

/** Returns an update without deleted content, or `undefined` if it has none or is malformed. */
export type Scrubber = (update: Uint8Array) => Uint8Array | undefined;

/** Returns the scrubber for the content that these updates delete. */
export function scrubberOf(updates: readonly Uint8Array[]): Scrubber {
  const doc = new Doc({ guid: '' });
  const malformed = new Set(applyAll(doc, updates).malformed);
  // Only the document knows of text in a deleted node, and of a value that a concurrent one has
  // replaced. Only the updates know of deletions behind a gap.
  const deleted = mergeDeleteSets([
    createDeleteSetFromStructStore(doc.store),
    ...updates.filter((update) => !malformed.has(update)).map((update) => decodeUpdate(update).ds),
  ]);
  if (deleted.clients.size === 0) return () => undefined;
  return (update) => (malformed.has(update) || !Coverage.of(update) ? undefined : scrub(update, deleted));
}

function scrub(update: Uint8Array, deleted: DeleteSet): Uint8Array | undefined {
  const { structs, ds } = decodeUpdate(update);
  const scrubbed = createDeleteSet();
  const parts = structs.flatMap((struct): AbstractStruct[] => {
    if (!hasContent(struct)) return [struct];
    const { client } = struct.id;
    const deletions = deletionsIn(struct, deleted.clients.get(client) ?? []);
    if (deletions.length === 0) return [struct];
    const ofClient = scrubbed.clients.get(client) ?? [];
    scrubbed.clients.set(client, ofClient);
    for (const deletion of deletions) ofClient.push(deletion);
    return withoutContent(struct, deletions);
  });
  // The update deletes the scrubbed content itself, because a restore may put its original beside
  // it.
  return scrubbed.clients.size > 0 ? encode(parts, mergeDeleteSets([ds, scrubbed])) : undefined;
}

/** A deleted node stays, because it has no text of its own. */
function hasContent(struct: AbstractStruct): struct is Item {
  return struct instanceof Item && !(struct.content instanceof ContentDeleted || struct.content instanceof ContentType);
}

/** Returns the parts of sorted deletions that lie in an item. */
function deletionsIn({ id, length }: Item, sorted: readonly Deletion[]): Deletion[] {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >> 1;
    const { clock, len } = sorted[middle] as Deletion;
    if (clock + len <= id.clock) low = middle + 1;
    else high = middle;
  }
  const end = id.clock + length;
  const found: Deletion[] = [];
  for (let next = sorted[low]; next && next.clock < end; next = sorted[++low]) {
    const clock = Math.max(next.clock, id.clock);
    const len = Math.min(next.clock + next.len, end) - clock;
    if (len > 0) found.push({ clock, len });
  }
  return found;
}

/** Splits an item at its deletions, and drops their content. */
function withoutContent(item: Item, deletions: readonly Deletion[]): Item[] {
  const { client, clock: first } = item.id;
  const parts: Item[] = [];
  let end = first + item.length;
  // Backwards, because `splice` cuts off the end of a content.
  const cutAt = (clock: number, isDeleted: boolean) => {
    if (clock === end) return;
    const content = clock === first ? item.content : item.content.splice(clock - first);
    const origin = clock === first ? item.origin : createID(client, clock - 1);
    const kept = isDeleted ? new ContentDeleted(end - clock) : content;
    parts.push(
      new Item(createID(client, clock), null, origin, null, item.rightOrigin, item.parent, item.parentSub, kept),
    );
    end = clock;
  };
  for (const { clock, len } of [...deletions].reverse()) {
    cutAt(clock + len, false);
    cutAt(clock, true);
  }
  cutAt(first, false);
  return parts.reverse();
}

/** Encodes structs in format 1, as no export of Yjs does. `writeLen` writes any number. */
function encode(structs: readonly AbstractStruct[], { clients }: DeleteSet): Uint8Array {
  const runs: AbstractStruct[][] = [];
  let next: { client: number; clock: number } | undefined;
  for (const struct of structs) {
    const { client, clock } = struct.id;
    if (next?.client !== client || next.clock !== clock) runs.push([]);
    runs.at(-1)?.push(struct);
    next = { client, clock: clock + struct.length };
  }
  const encoder = new UpdateEncoderV1();
  encoder.writeLen(runs.length);
  for (const run of runs) {
    const { client, clock } = (run[0] as AbstractStruct).id;
    for (const number of [run.length, client, clock]) encoder.writeLen(number);
    for (const struct of run) struct.write(encoder, 0, 0);
  }
  encoder.writeLen(clients.size);
  for (const [client, deletions] of [...clients].sort(([a], [b]) => b - a)) {
    for (const number of [client, deletions.length]) encoder.writeLen(number);
    for (const { clock, len } of deletions) for (const number of [clock, len]) encoder.writeLen(number);
  }
  return encoder.toUint8Array();
}
