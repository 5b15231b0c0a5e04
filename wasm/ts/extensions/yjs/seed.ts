/**
 * Yjs tells edits apart by the random client id of their `Y.Doc`. So two devices that build the
 * same first text make two edits, and the merged document has that text twice. With a client id
 * that follows from the content, they make the same edit.
 */
import { createID, encodeStateAsUpdate, Item } from 'yjs';
import { load } from './updates.js';

/** Returns the update with such a client id, unless several clients have made it. */
export function toSeed(update: Uint8Array): Uint8Array {
  const doc = load([update]);
  const { clients } = doc.store;
  const [structs, ...others] = clients.values();
  if (!structs || others.length > 0) return update;
  const encodeAs = (client: number) => {
    for (const struct of structs) {
      struct.id = createID(client, struct.id.clock);
      if (!(struct instanceof Item)) continue;
      struct.origin &&= createID(client, struct.origin.clock);
      struct.rightOrigin &&= createID(client, struct.rightOrigin.clock);
    }
    clients.clear();
    clients.set(client, structs);
    return encodeStateAsUpdate(doc);
  };
  return encodeAs(clientFor(encodeAs(0)));
}

/** Returns the FNV-1a of some bytes. Two contents collide as rarely as two random client ids. */
export function clientFor(content: Uint8Array): number {
  return content.reduce((hash, byte) => Math.imul(hash ^ byte, 0x1000193), 0x811c9dc5) >>> 0;
}
