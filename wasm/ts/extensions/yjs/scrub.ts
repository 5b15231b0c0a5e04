/** Removes deleted content from stored documents (PROTOCOL.md, "Documents"). */
import { TimeSlice } from '../../basics/platform/time-slice.js';
import type { CollectionDocuments, DocumentPlace } from '../../documents/document-format.js';
import type { EncodedRow, WriteOperation } from '../../gossipstore.js';
import { END } from '../../queries/sort-key.js';
import { GossipStoreError } from '../../replicated-store.js';
import type { Access } from '../../writes/writer.js';
import { type Scrubber, scrubberOf } from './scrubber.js';

/**
 * The update of a scrub. With it, the engine stores only the compaction, at its original's time.
 */
const NO_EDIT = new Uint8Array();

/** How many rows are listed at once, and how many documents share the wait for the disk. */
const PAGE_ROWS = 1_000;
const DOCUMENTS_AT_ONCE = 16;

/** The most rounds for one document. Only a concurrent compaction causes a second write. */
const ROUNDS_MAX = 8;

/** By replica and collection: the versions that had no deleted content at the last scrub. */
const cleanVersions = new WeakMap<object, Map<string, ReadonlySet<string>>>();

/** A listed document. One in a row that cannot be read has no version. */
type Listed = DocumentPlace & { readonly version?: string };

/** Scrubs all documents of a collection. It skips those that it has found clean before. */
export async function scrubCollection(documents: CollectionDocuments, access: Access): Promise<void> {
  const byCollection = cleanVersions.get(documents.replica) ?? new Map<string, ReadonlySet<string>>();
  cleanVersions.set(documents.replica, byCollection);
  const known = byCollection.get(documents.collection);
  const clean = new Set<string>();
  const slice = new TimeSlice();
  // The second selection has the updates that were concurrent with a delete of their row.
  for (const select of ['rows', 'conflicts'] as const)
    for (let from: string | undefined = ''; from !== undefined;) {
      const { listed, next } = await list(documents, select, from, access);
      const unknown: Listed[] = [];
      for (const document of listed) {
        if (document.version && known?.has(document.version)) clean.add(document.version);
        else unknown.push(document);
      }
      const wereClean = new Set<string | undefined>();
      for (let at = 0; at < unknown.length; at += DOCUMENTS_AT_ONCE) {
        const group = unknown.slice(at, at + DOCUMENTS_AT_ONCE);
        // All end before a failure is passed on, because the caller's turn ends with it.
        const scrubs = group.map(async (one) => (await scrubDocument(one, access)) && wereClean.add(one.version));
        await Promise.allSettled(scrubs);
        await Promise.all(scrubs);
        if (slice.isExpired()) await slice.yield();
      }
      // A read has seen the listed version only if the document still has that.
      const after = wereClean.size > 0 ? (await list(documents, select, from, access)).listed : [];
      for (const { version } of after) if (version && wereClean.has(version)) clean.add(version);
      from = next;
    }
  byCollection.set(documents.collection, clean);
}

/**
 * Replaces each update that has deleted content. Returns whether the document was complete and had
 * none. Content that is deleted meanwhile is left for the next scrub.
 */
export async function scrubDocument({ collection, id, field }: DocumentPlace, access: Access): Promise<boolean> {
  let scrubber: Scrubber | undefined;
  const known: string[] = [];
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    const { updates } = await access.read({ call: 'document', collection, id, field, known: [...known] });
    scrubber ??= scrubberOf(updates.flatMap(([, bytes]) => bytes ?? []));
    const writes: (() => WriteOperation)[] = [];
    for (const [updateId, bytes] of updates) {
      const scrubbed = bytes && scrubber(bytes);
      if (scrubbed) writes.push(() => ({ append: [collection, id, field, NO_EDIT, [scrubbed, [updateId]]] }));
      else if (bytes) known.push(updateId);
    }
    if (writes.length === 0) return round === 0 && known.length === updates.length;
    await access.commit({ writes });
  }
  throw new GossipStoreError(
    'TransactionConflict',
    `other writes keep bringing deleted text back into the row ${id} of ${collection}; try again`,
  );
}

/** Returns the documents in a page of rows, and the position of the next page. */
async function list(
  { collection, fields }: CollectionDocuments,
  select: 'rows' | 'conflicts',
  from: string,
  { read }: Access,
) {
  const request = { collection, columns: [], from, until: END, reverse: false, limit: PAGE_ROWS };
  const { rows, last } = await read({ call: 'query', ...request, select, isExpected: true });
  const documentsOf = (row: EncodedRow): Listed[] =>
    'problem' in row
      ? fields.map((field) => ({ collection, id: row.id, field }))
      : (row.documents ?? []).map(([field, version]) => ({ collection, id: row.id, field, version }));
  const listed = rows.flatMap(documentsOf).filter(({ field }) => fields.includes(field));
  return { listed, next: last === undefined ? undefined : `${last}\0` };
}
