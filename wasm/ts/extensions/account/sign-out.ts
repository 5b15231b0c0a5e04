/** Proves that the mailboxes have everything, before a device deletes its stores. */
import { GossipStoreError } from '../../basics/errors.js';
import type { Status } from '../../hosts/requests/status.js';
import type { GossipStore } from '../../replicated-store.js';
import { isInMailbox, whyUnsaved } from '../../stores/on-device/saving.js';
import { core, forEach, type ProgressOptions, withStore } from './calls.js';
import { LIST } from './device.js';
import type { Session } from './session.js';

/** The options of `account.signOut`, which removes the account from this device. */
export interface SignOutOptions extends ProgressOptions {
  /** Whether to delete the stores even if some writes exist only on this device. */
  discard?: boolean | undefined;
}

/**
 * Uploads a store. Returns the reason if no mailbox has all of it.
 * @param accepts a further condition to wait for
 */
export async function whyNotInMailbox(
  store: GossipStore,
  signal?: AbortSignal,
  accepts: (status: Status) => boolean = () => true,
): Promise<string | undefined> {
  await flush(store, signal);
  return whyUnsaved(store.internals, (status) => isInMailbox(status) && accepts(status), signal);
}

/** Waits for the calls of one opening, and stores the edits of its documents. */
async function flush({ internals }: GossipStore, signal: AbortSignal | undefined): Promise<void> {
  await internals.pending.allSettled(signal);
  await internals.documents.save();
}

/** Uploads all stores of this device. Rejects with `UnsavedWrites` if one has no complete copy. */
export async function uploadAll(session: Session, options: ProgressOptions): Promise<void> {
  // The list may name new relays of a store. A failure is reported below.
  if (session.store.status.mailboxes.some(({ state }) => state === 'reading'))
    await whyNotInMailbox(session.store, options.signal);
  await session.refresh();
  const parts = [...(await session.replicas.parts())].filter((part) => part !== LIST);
  const entryOf = (part: string) => session.entries.find((entry) => entry.part === part);
  let hasStalled = false;
  const check = async (store: GossipStore) => {
    const reason = await whyNotInMailbox(store, options.signal);
    if (reason === undefined) return;
    hasStalled = true;
    // No relay takes its writes any more, and it cannot tell which of them the members have kept.
    const { access } = store.status;
    const end =
      access === 'removed' ? 'was removed' : access === 'left' && 'has left, and this device has unsent writes';
    const remedy = 'export what it needs, and call `forget({ discard: true })` for this store alone';
    throw new GossipStoreError('UnsavedWrites', end ? `this member ${end}; ${remedy}` : reason);
  };
  // Each store would wait for the same relays in turn.
  const isOffline = () => {
    const { network, relays } = session.store.status;
    return network !== 'mailbox' && relays.every(({ state, error }) => state !== 'connected' && error);
  };
  const errors = await forEach(parts, options, async (part) => {
    const entry = entryOf(part);
    if (hasStalled && isOffline() && entry?.relays.every((relay) => session.relays.includes(relay))) {
      throw new GossipStoreError('UnsavedWrites', 'its relays cannot be reached');
    }
    if (!entry) throw new GossipStoreError('UnsavedWrites', 'the account does not list it');
    // The application may have calls and edits that have not reached the engine.
    for (const [store, other] of session.replicas.stores) if (other === part) await flush(store, options.signal);
    await withStore(session.openEntry(entry), check);
  });
  // Last, because a store without its entry cannot be found again.
  const ofList = await whyNotInMailbox(session.store, options.signal);
  const reasons = [...errors].map(
    ([part, error]) => `\`${entryOf(part)?.name ?? part}\` (${core.toError(error).message})`,
  );
  const isFull = session.store.status.mailboxes.some(({ state }) => state === 'saved');
  if (ofList !== undefined) reasons.push(`the list of stores (${isFull ? 'it has no room for some of them' : ofList})`);
  if (reasons.length > 0) throw unsaved(reasons);
}

function unsaved(reasons: string[]): GossipStoreError {
  const remedy = 'mend that and try again, or pass `{ discard: true }` to `signOut`';
  return new GossipStoreError('UnsavedWrites', `no mailbox has all of ${reasons.join(', ')}; ${remedy}`);
}
