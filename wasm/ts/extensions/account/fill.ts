/** Copies an account and its stores to all relays of the account. */
import type { GossipStore } from '../../replicated-store.js';
import { fillMailboxes } from '../../stores/store/fill.js';
import { forEach, type ProgressOptions, type StoreFailures, toFailures, withStore } from './calls.js';
import type { Session } from './session.js';

/** The outcome of `account.fillMailboxes`. */
export interface FillMailboxesResult {
  /** The stores of which a relay of the account may lack a part. */
  readonly failed: StoreFailures;
  /** The stores that stay at other relays. One of those may be the old relay under another name. */
  readonly skipped: readonly { readonly id: string; readonly name: string; readonly relays: readonly string[] }[];
}

export async function fillAll(session: Session, progress: ProgressOptions): Promise<FillMailboxesResult> {
  const { relays } = session;
  const fill = (store: GossipStore) => fillMailboxes(store.internals, progress.signal, relays);
  // The list comes first, because the old relay may have entries that this device lacks.
  await fill(session.store);
  await session.refresh();
  const concerned = session.entries.filter((entry) => entry.relays.some((relay) => relays.includes(relay)));
  const others = session.entries.filter((entry) => !concerned.includes(entry));
  const errors = await forEach(concerned, progress, (entry) =>
    withStore(session.openInPassing(entry), (store) =>
      fill(store).catch(async (error) => {
        // The data of a store that the person has left is no longer theirs to keep.
        const { access } = await store.internals.scheduler.call({ call: 'status' });
        if (access !== 'left' && access !== 'removed') throw error;
      }),
    ),
  );
  // It has recorded the new relays of the stores meanwhile.
  await fill(session.store);
  return { failed: toFailures(errors), skipped: others.map(({ id, name, relays }) => ({ id, name, relays })) };
}
