/** Removes the deleted text of all documents, before the store's data is given to somebody new. */

import { mayScrub } from '../../documents/documents.js';
import type { MemberChange } from '../../gossipstore.js';
import type { Internals } from './internals.js';

/** Returns an invitation, whose holders get no text that was deleted before this call. */
export function inviteAfterScrub(internals: Internals, change: MemberChange): Promise<string> {
  const { collections, pending, scheduler } = internals;
  const request = { call: 'changeMembers', change } as const;
  if (collections.documents().length === 0) return pending.add(scheduler.call(request) as Promise<string>);
  pending.flush();
  const invite = () => scheduler.callNow(request) as Promise<string>;
  return pending.add(scheduler.exclusive(() => scrubDocuments(internals).then(invite)));
}

/** Scrubs the documents that the schema declares. The caller must have an exclusive turn. */
export async function scrubDocuments({ collections, scheduler, state, writer }: Internals): Promise<void> {
  const declared = collections.documents();
  if (declared.length === 0 || !mayScrub(await scheduler.callNow({ call: 'status' }))) return;
  const access = writer.exclusiveAccess(undefined, false);
  for (const { format, ...documents } of declared) await format.scrub({ ...documents, replica: state }, access);
}
