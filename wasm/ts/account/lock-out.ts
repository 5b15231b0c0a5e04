/**
 * A lock-out: gives the account and each of its stores keys that no other device has.
 * `net/src/members/lock_out.rs` has a worked example.
 */
import { unlessAborted } from '../abort.js';
import { GossipStoreError } from '../errors.js';
import { call, forEach, type ProgressOptions, type StoreFailures, toFailures, withStore } from './calls.js';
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
   * Writes and changes of members that only those had are lost. If such a relay comes back, the
   * old keys work there until a member with the news visits it.
   */
  skipSilentRelays?: boolean | undefined;
}

/** The outcome of `account.signOutOthers`, for the stores that this call has worked on. */
export interface SignOutOthersResult {
  /** The stores that other devices can still use. They stay `exposed`. */
  readonly failed: StoreFailures;
  /**
   * The stores with other members, or with newcomers that wait. A thief may have let one of them
   * in, and that one has keys of its own. Let the person check them.
   */
  readonly shared: readonly { readonly id: string; readonly name: string }[];
  /** The stores that the person has left. A thief may have done that. An admin can invite again. */
  readonly left: readonly { readonly id: string; readonly name: string }[];
}

/** How long the call waits for the upload of the list. A thief may have filled its mailbox. */
const UPLOAD_TIMEOUT_MS = 15_000;

/** The keys of the entries for which the log has no room (PROTOCOL.md, section 13). */
const NOTE_PREFIX = 'note/';

export async function lockOut(
  session: Session,
  root: Uint8Array,
  { resume = false, skipSilentRelays = false, ...progress }: Omit<SignOutOthersOptions, keyof Credentials>,
): Promise<SignOutOthersResult> {
  // Rekey the account first, so that a thief cannot read new entries.
  await session.call({ beginLockOut: [root, resume, skipSilentRelays] });
  await session.refresh();
  const { relays } = session;
  const shared = new Set<Listed>();
  const left = new Set<Listed>();
  const secure = async (entry: Listed) => {
    const member = await session.call({ authority: [root, entry.slot] });
    // Include the store's former relays, because the thief can still use them.
    const opening = session.openEntry(entry, { relays: entry.relays });
    const rekey = await withStore(opening, async (store) => {
      const { members, me } = store;
      const rekey = await members.keepingNames(() => call(store, { lockOut: [...member, relays, skipSilentRelays] }));
      const everybody = [...members.current, ...members.left, ...members.waiting];
      if (members.left.some(({ id }) => id === me)) left.add(entry);
      else if (members.current.some(({ id }) => id === me) && everybody.length > 1) shared.add(entry);
      return rekey;
    });
    if (entry.omitsOwnRelay && !skipSilentRelays) {
      const reason = "the old keys may still work at the app's relay, which has a copy of this store of another relay";
      throw new GossipStoreError('MailboxUnreachable', `${reason}; pass \`skipSilentRelays\` to accept that`);
    }
    await session.call({ onLockedOut: [entry.slot, rekey] });
  };
  // A thief may have added many entries whose relays never answer. They must not delay the others.
  const isForeign = (entry: Listed) => Number(!entry.relays.every((relay) => relays.includes(relay)));
  const exposed = session.entries.filter(({ isExposed }) => isExposed).sort((a, b) => isForeign(a) - isForeign(b));
  const errors = await forEach(exposed, progress, secure);
  await uploadList(session, progress.signal);
  await session.refresh();
  const named = (entries: Set<Listed>) =>
    exposed.filter((entry) => entries.has(entry)).map(({ id, name }) => ({ id, name }));
  return { failed: toFailures(errors), shared: named(shared), left: named(left) };
}

/**
 * Uploads the account's own store. A failure is usually harmless, and is ignored: other devices
 * only go on showing stores as `exposed` that no longer are.
 *
 * It throws if the store has `note/` keys. The membership log was full then, and the rekey may have
 * dropped entries from it that now exist only under those keys. Without the upload, other devices
 * would not list those stores, and their lock-outs would skip them.
 */
async function uploadList({ store }: Session, signal: AbortSignal | undefined): Promise<void> {
  const upload = unlessAborted(whyNotInMailbox(store, signal), AbortSignal.timeout(UPLOAD_TIMEOUT_MS));
  const reason = await upload.catch(() => signal?.throwIfAborted() ?? 'the upload takes too long');
  if (reason === undefined || (await store.keys({ prefix: NOTE_PREFIX }).next()).done) return;
  const remedy = 'keep this device, and sign others out on it again when the relay takes the list';
  throw new GossipStoreError('MailboxUnreachable', `only this device lists some stores (${reason}); ${remedy}`);
}

/**
 * Completes the last lock-out in the background, after a sign-in. Returns a function that stops
 * that. The work uses a copy of the root, and overwrites it with zeros at the end.
 */
export function resumeLockOut(session: Session, root: Uint8Array, earlier: Promise<void>): () => Promise<void> {
  const stop = new AbortController();
  return stopperOf(stop, resume(session, root.slice(), earlier, stop.signal));
}

/** A closure made inside `resumeLockOut` could keep its argument `root` in memory. This cannot. */
function stopperOf(stop: AbortController, ended: Promise<void>): () => Promise<void> {
  return () => {
    stop.abort();
    return ended;
  };
}

async function resume(session: Session, root: Uint8Array, earlier: Promise<void>, signal: AbortSignal): Promise<void> {
  try {
    await earlier;
    await unlessAborted(session.call({ catchUp: root }), signal);
    await session.refresh();
    if (session.entries.some(({ isExposed }) => isExposed)) await lockOut(session, root, { resume: true, signal });
  } catch {
    // The stores stay `exposed`, which reports the failure.
  } finally {
    root.fill(0);
  }
}
