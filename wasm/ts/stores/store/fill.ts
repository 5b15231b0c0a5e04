/** Completes the copies of a store at its relays. */

import { unlessAborted } from '../../basics/abort.js';
import type { Internals } from './internals.js';

/** @param relays those whose mailboxes have to be complete afterwards. Default: all of the store */
export async function fillMailboxes(
  { pending, documents, scheduler }: Internals,
  signal: AbortSignal | undefined,
  relays?: string[],
): Promise<void> {
  await pending.allSettled(signal);
  await documents.save();
  // This waits for the earlier writes, which the copy has to include.
  await scheduler.call({ call: 'status' });
  await unlessAborted(scheduler.call({ call: 'fillMailboxes', ...(relays && { relays }) }), signal);
}
