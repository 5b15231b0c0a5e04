/**
 * A lock-out: gives the account and each of its stores keys that no other device has.
 * `net/src/administration/lock_out.rs` has a worked example.
 */
import { unlessAborted } from '../../basics/abort.js';
import { GossipStoreError } from '../../basics/errors.js';
import type { GossipStore } from '../../replicated-store.js';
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
  /** The relays that now refuse the other devices for the account itself, and so for new stores. */
  readonly relays: readonly string[];
  /**
   * The stores that have new keys, each with the relays that now refuse the old ones. Any other
   * relay still takes them. A store is also in `failed` if one of its known relays is missing.
   */
  readonly secured: readonly { readonly id: string; readonly name: string; readonly relays: readonly string[] }[];
  /**
   * The stores with other members, or with newcomers that wait. A thief may have let one of them
   * in, and that one has keys of its own. Let the person check them.
   */
  readonly shared: readonly { readonly id: string; readonly name: string }[];
  /** The stores that the person has left. A thief may have done that. An admin can invite again. */
  readonly left: readonly { readonly id: string; readonly name: string }[];
}

/** How long the call waits for the upload of the hints. */
const UPLOAD_TIMEOUT_MS = 15_000;

/** The facts that the rekeys of one store have shown. */
interface Findings {
  readonly relays: Set<string>;
  isShared: boolean;
  hasLeft: boolean;
}

export async function lockOut(
  session: Session,
  root: Uint8Array,
  { resume = false, skipSilentRelays = false, onProgress, signal }: Omit<SignOutOthersOptions, keyof Credentials>,
): Promise<SignOutOthersResult> {
  // Rekey the account first, so that a thief cannot read new entries.
  const relays = await session.call({ beginLockOut: [root, resume, skipSilentRelays] });
  await session.refresh();
  const own = session.relays;
  const exposed = session.entries.filter(({ isExposed }) => isExposed);
  const findings = new Map<Listed, Findings>();
  const reported: (() => Promise<unknown>)[] = [];

  /** Rekeys a store. Returns the rekey, all its relays, and whether this opening has them. */
  const rekeyIn = async (entry: Listed, store: GossipStore, isFirstPass: boolean) => {
    const member = await session.call({ authority: [root, entry.slot] });
    const { members, me } = store;
    const change = () => call(store, { lockOut: [...member, own, isFirstPass, skipSilentRelays] });
    const [rekey, confirmed] = await members.keepingNames(change);
    const everybody = [...members.current, ...members.left, ...members.waiting];
    findings.set(entry, {
      relays: new Set([...(findings.get(entry)?.relays ?? []), ...confirmed]),
      isShared: members.current.some(({ id }) => id === me) && everybody.length > 1,
      hasLeft: members.left.some(({ id }) => id === me),
    });
    const all = await call(store, { uniteRelays: entry.relays });
    return { rekey, all, hasAll: all.length === store.status.relays.length };
  };

  /** Returns whether that has covered all relays of the store, which the first pass may not. */
  const secure = async (entry: Listed, isFirstPass: boolean) => {
    const rekey = (store: GossipStore) => rekeyIn(entry, store, isFirstPass);
    // The copy on this device may have unsent changes of members, and remember further relays.
    let last = session.isOnDevice(entry) ? await withStore(session.openEntry(entry), rekey) : undefined;
    if (!last?.hasAll) last = await withStore(session.openLog(entry, last?.all ?? entry.relays), rekey);
    if (isFirstPass && !last.all.every((relay) => own.includes(relay))) return false;
    if (entry.omitsOwnRelay && !skipSilentRelays) {
      const reason = "the old keys may still work at the app's relay, which has a copy of this store of another relay";
      throw new GossipStoreError('MailboxUnreachable', `${reason}; pass \`skipSilentRelays\` to accept that`);
    }
    const record = () => session.call({ onLockedOut: [entry.slot, last.rekey] });
    // A store to check stays `exposed` until a result names it, so that `resume` finds it again.
    const { isShared, hasLeft } = findings.get(entry) as Findings;
    if (isShared || hasLeft) reported.push(record);
    else await record();
    return true;
  };

  // A thief can add stores and relays that never answer. So the first pass needs only the app's
  // relays, and begins with the stores that this device uses.
  const first = exposed.filter(({ followsAccount }) => followsAccount);
  first.sort((one, other) => Number(session.isOnDevice(other)) - Number(session.isOnDevice(one)));
  const ended = new Set<Listed>();
  const end = (entry: Listed) => onProgress?.(ended.add(entry).size, exposed.length);
  onProgress?.(0, exposed.length);
  // The second pass repeats each failure of the first, and reports it.
  await forEach(first, { signal }, async (entry) => (await secure(entry, true)) && end(entry));
  const second = exposed.filter((entry) => !ended.has(entry));
  const errors = await forEach(second, { signal }, (entry) => secure(entry, false).finally(() => end(entry)));

  // No failure may withhold the result from here on. Stores then only go on showing as `exposed`.
  await Promise.allSettled(reported.map((record) => record()));
  await unlessAborted(whyNotInMailbox(session.store, signal), AbortSignal.timeout(UPLOAD_TIMEOUT_MS)).catch(() => {});
  await session.refresh().catch(() => {});
  const named = (isChosen: (found: Findings) => boolean) =>
    exposed.flatMap((entry) => {
      const found = findings.get(entry);
      return found && isChosen(found) ? [{ id: entry.id, name: entry.name, relays: [...found.relays] }] : [];
    });
  const withoutRelays = ({ id, name }: { id: string; name: string }) => ({ id, name });
  return {
    failed: toFailures(errors),
    relays,
    secured: named(() => true),
    shared: named(({ isShared }) => isShared).map(withoutRelays),
    left: named(({ hasLeft }) => hasLeft).map(withoutRelays),
  };
}
