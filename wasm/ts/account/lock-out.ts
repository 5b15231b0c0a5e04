/** A lock-out: gives the account and each of its stores keys that no other device has. */
import { GossipStoreError } from '../errors.js';
import type { Status } from '../gossipstore.js';
import { untilStatus } from '../operations/synced.js';
import type { GossipStore } from '../replicated-store.js';
import { call, core, forEach, type ProgressOptions, withStore } from './calls.js';
import type { Credentials } from './credentials.js';
import type { Session } from './session.js';
import { whyNotInMailbox } from './sign-out.js';
import type { Listed } from './store-list.js';

/** The options of `account.signOutOthers`, which locks all other devices out. */
export interface SignOutOthersOptions extends Credentials, ProgressOptions {
  /**
   * Whether to go on with the stores that are still `exposed`. Devices that have signed in since
   * the last call then stay signed in. Default: `false`.
   */
  resume?: boolean | undefined;
  /**
   * Whether one mailbox is enough for a store, because its other relays are gone or have lost it.
   * Writes and changes of members that only those had are lost.
   */
  skipSilentRelays?: boolean | undefined;
}

/** The outcome of `account.signOutOthers` for the stores of the account. */
export interface SignOutOthersResult {
  /** The stores that other devices can still use. They stay `exposed`. */
  readonly failed: readonly { readonly id: string; readonly name: string; readonly error: GossipStoreError }[];
}

export async function lockOut(
  session: Session,
  root: Uint8Array,
  { resume = false, skipSilentRelays = false, ...progress }: Omit<SignOutOthersOptions, keyof Credentials>,
): Promise<SignOutOthersResult> {
  // Rekey the account first, so that a thief cannot read new entries.
  await session.call({ beginLockOut: [root, resume, skipSilentRelays] });
  await session.refresh();
  // Include the store's former relays, because the thief can still use them.
  const opening = (entry: Listed) => session.openEntry(entry, { relays: session.relaysOf(entry) });
  const secure = async (entry: Listed) => {
    const authority = await session.call({ authority: [root, entry.slot] });
    const rekey = await withStore(opening(entry), async (store) => {
      if (!skipSilentRelays && (await session.isShared(entry))) await checkMembers(store);
      const attempt = () => call(store, { lockOut: [authority, skipSilentRelays] });
      return attempt().catch((error) => {
        if (error.code === 'MailboxUnreachable' && mayBeTransient(store.status.relays)) return attempt();
        throw error;
      });
    });
    await session.call({ onLockedOut: [entry.slot, rekey] });
  };
  // A thief may have added many entries whose relays never answer. They must not delay the others.
  const { relays } = session;
  const isForeign = (entry: Listed) => Number(!entry.relays.every((relay) => relays.includes(relay)));
  const exposed = session.entries.filter(({ isExposed }) => isExposed).sort((a, b) => isForeign(a) - isForeign(b));
  const errors = await forEach(exposed, progress, secure);
  // Without this upload, other devices only show more stores as exposed than there are.
  await whyNotInMailbox(session.store, progress.signal);
  await session.refresh();
  return { failed: Array.from(errors, ([{ id, name }, error]) => ({ id, name, error: core.toError(error) })) };
}

/**
 * Two addresses of one relay interrupt each other while they connect. And a connected relay
 * refuses a request in flight if another device has completed the same lock-out meanwhile.
 */
function mayBeTransient(relays: GossipStore['status']['relays']): boolean {
  return relays.length > 1 || relays[0]?.state === 'connected';
}

/** The owner's new key would undo all invitations if the relays have lost them. */
async function checkMembers(store: GossipStore): Promise<void> {
  // The error is ignored, because the lock-out itself reports an unreachable relay.
  if (store.members.current.length <= 1) await call(store, 'visit').catch(() => {});
  if (store.members.current.length !== 1) return;
  const reason = 'the store had other members, whom no mailbox shows now, and who would lose their roles';
  throw new GossipStoreError(
    'MailboxUnreachable',
    `${reason}; resume after one of them was online, or pass \`skipSilentRelays\``,
  );
}

/**
 * Completes the last lock-out in the background, after a sign-in. Returns a function that stops
 * that. It holds no reference to the root, which must not outlast this work.
 */
export function resumeLockOut(session: Session, root: Uint8Array, earlier: Promise<void>): () => Promise<void> {
  const stop = new AbortController();
  return stopperOf(stop, resume(session, root.slice(), earlier, stop.signal));
}

function stopperOf(stop: AbortController, ended: Promise<void>): () => Promise<void> {
  return () => {
    stop.abort();
    return ended;
  };
}

async function resume(session: Session, root: Uint8Array, earlier: Promise<void>, signal: AbortSignal): Promise<void> {
  const untilRead = async () => {
    const isRead = ({ mailboxes }: Status) => mailboxes.every(({ state }) => state !== 'reading');
    await untilStatus(
      session.store.internals.statusSource,
      (status) => signal.throwIfAborted() ?? isRead(status),
      signal,
    );
    await session.refresh();
  };
  try {
    await earlier;
    await untilRead();
    if (session.isSignedOut) await session.call({ signIn: root }).then(untilRead);
    if (session.entries.some(({ isExposed }) => isExposed)) await lockOut(session, root, { resume: true, signal });
  } catch {
    // The stores stay `exposed`, which reports the failure.
  } finally {
    root.fill(0);
  }
}
