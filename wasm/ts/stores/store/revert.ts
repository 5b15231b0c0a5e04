/** The tab's part of a restore: an update for each document that takes its later edits back. */

import type { GossipStoreError } from '../../basics/errors.js';
import { TimeSlice } from '../../basics/platform/time-slice.js';
import type { Compaction } from '../../documents/document-format.js';
import type { Restored } from '../../files/backup.js';
import type { EditedDocument, RestoreOutcome } from '../../gossipstore.js';
import type { Internals } from './internals.js';

/** Reverts the documents that the engine has listed. The restore must still have its turn. */
export async function revertDocuments(
  { written, deleted, edited }: RestoreOutcome,
  store: Internals,
): Promise<Restored> {
  const uncountedRows = new Set<string>();
  const slice = new TimeSlice();
  let unreverted = 0;
  for (const document of edited) {
    const outcome = await revert(document, store).catch((error: GossipStoreError) => {
      // A delete during the restore stays, like any concurrent write.
      if (error.code === 'NoSuchRow') return 'same';
      if (error.code === 'ValueLost' || error.code === 'TooLarge') return 'unreverted';
      throw error;
    });
    if (outcome === 'unreverted') unreverted += 1;
    if (outcome === 'reverted' && !document.isCounted) uncountedRows.add(`${document.collection}\0${document.id}`);
    if (slice.isExpired()) await slice.yield();
  }
  return { written: written + uncountedRows.size, deleted, unreverted };
}

async function revert(document: EditedDocument, { collections, documents, writer }: Internals) {
  const { collection, id, field, backup } = document;
  const format = collections.documentFormat(collection, field);
  if (!format) return 'unreverted';
  const { read, commit } = writer.exclusiveAccess(undefined, false);
  const stored = await documents.read(document, new Map(), read);
  const later = document.later.flatMap((id) => stored.get(id) ?? []);
  // A compaction has mixed them with concurrent edits, which must stay.
  if (later.length < document.later.length) return 'unreverted';
  const update = format.revert(backup, later);
  if (!update) return 'same';
  const append = (compaction?: Compaction) =>
    commit({ writes: [() => ({ append: [collection, id, field, update, compaction] })] });
  await append().catch((error: GossipStoreError) => {
    const [merged, ...rest] = error.code === 'TooLarge' ? format.compact([...stored.values(), update]) : [];
    if (!merged || rest.length > 0) throw error;
    return append([merged, [...stored.keys()]]);
  });
  return 'reverted';
}
