/** Leaves a store in one call. Each step can be repeated, so calling it again completes it. */
import { checkFlag, checkOptions, checkSignal } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { isShutOut } from '../../calls/access.js';
import type { StoreOpener } from '../../data/options.js';
import type { Status } from '../../hosts/requests/status.js';
import type { Members } from '../membership/members.js';
import { hasCurrentCopy, whyStalled, whyUnsaved } from '../on-device/saving.js';
import type { Internals } from './internals.js';

/** The options of `store.leave`. */
export interface LeaveOptions {
  /**
   * Whether to go on even if some writes, or the news of the leaving, exist only on this device.
   * They are lost then.
   */
  discard?: boolean | undefined;
  /** Aborting it ends the wait for a member or a mailbox, and throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** The parts of a `GossipStore` that leaving needs. */
interface Store {
  readonly name: string;
  readonly me: string;
  readonly members: Members;
  readonly internals: Internals;
  forget(options: { discard: boolean }): Promise<void>;
}

export async function leave(store: Store, options: LeaveOptions | undefined): Promise<void> {
  const checked = checkOptions('leave', options, ['discard', 'signal']);
  const discard = checkFlag('leave', 'discard', checked.discard);
  const signal = checkSignal('leave', checked.signal);
  const { statusSource, pending, documents, openedBy } = store.internals;
  const account = (openedBy.account as { opener: StoreOpener } | undefined)?.opener;
  const refuse = (problem: string, reason: string | undefined) => {
    if (reason === undefined || discard) return;
    const remedy = 'call `leave` again when it is online, or pass `{ discard: true }`';
    throw new GossipStoreError('UnsavedWrites', `${problem}: ${reason}; ${remedy}`);
  };

  const whyNoCopy = () => whyUnsaved(store.internals, hasCurrentCopy, signal);

  await pending.allSettled(signal);
  if (!discard) await documents.save();
  refuse('the members have not arrived, so they cannot be told', await whyStalled(statusSource, knowsMembers, signal));
  const { access, arrived } = await statusSource.call({ call: 'status' });
  // An owner has to hand over first. Without anybody to hand over to, the store just stays in its
  // mailbox. That needs an account, because otherwise this device has its only key.
  const isAlone = account && arrived && store.members.current.length === 1 && access === 'admin';
  if (store.members.current.some(({ id }) => id === store.me) && !isAlone) {
    refuse('only this device has some writes', await whyNoCopy());
    await store.members.leave({ discard });
  }
  refuse('only this device has some writes, or the news of the leaving', await whyNoCopy());
  await account?.markLeft(store.name);
  await store.forget({ discard });
}

/** Returns whether `members` tells if this device is a member. Before that, it may be empty. */
function knowsMembers({ access, arrived }: Status): boolean {
  return isShutOut(access) || (arrived && access !== 'joining');
}
