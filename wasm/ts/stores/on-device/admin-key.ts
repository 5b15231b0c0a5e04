/** Tells whether other members depend on the key of this device, because it is the only admin. */
import { unlessAborted } from '../../basics/abort.js';
import type { TokenOptions } from '../../data/options.js';
import { relaysOf } from '../../data/relay-set.js';
import { ACCOUNT_PREFIX } from '../../data/values/account-names.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { loadRecoveryCopy, loadRecoverySettings } from '../../hosts/engine/recovery-copy.js';
import { applyOptions } from '../../hosts/engine/stored-settings.js';
import { toFailure } from '../../hosts/requests/failure.js';
import type { StoreState } from '../../hosts/requests/store-state.js';
import { visitLog } from '../openings/open-stores.js';
import { admissionOf } from './admission.js';

const MAYBE_ONLY_ADMIN = 'its data is lost, and this device may still have the key of its only admin';

/** Returns the reason and its remedy, if the key of an open store is needed. */
export function whyKeyNeeded(name: string, { opened }: StoreState): string | undefined {
  const roles = opened.members.members.map(({ role }) => role).filter((role) => role !== 'left');
  const isOnlyAdmin = opened.status.access === 'admin' && roles.filter((role) => role === 'admin').length === 1;
  if (hasKeyElsewhere(name, opened) || !isOnlyAdmin || roles.length === 1) return undefined;
  return 'this device has the key of its only admin, and nobody could invite or remove members again; make another member an admin';
}

export function hasKeyElsewhere(name: string, { hasAppSecret }: StoreState['opened']): boolean {
  return hasAppSecret || name.startsWith(ACCOUNT_PREFIX);
}

/**
 * As `whyKeyNeeded`, for a store of which only the recovery copy is left. It reads the members from
 * the mailboxes. Opening the store would take the report of the loss away from the application.
 */
export async function whyLostKeyNeeded(name: string, options: TokenOptions, signal: AbortSignal) {
  const membership = loadRecoveryCopy(name);
  const { hasAppSecret, mailbox } = applyOptions([loadRecoverySettings(name)], {});
  // No opening can use a damaged copy either.
  if (!membership || hasAppSecret || !(await loadWasm()).readRecoveryCopy(membership)) return undefined;
  const relays = await visitLog({ membership, isInspection: true }, async ({ state }) => relaysOf(state.status));
  if (relays.length === 0) return undefined;
  if (mailbox === false) return `${MAYBE_ONLY_ADMIN}; open it while another member is online`;
  return visitLog({ membership, label: name, ...admissionOf(relays, options) }, async ({ host, state }) => {
    const failure = await unlessAborted(host.call({ call: 'account', account: 'visit' }), signal).then(
      () => undefined,
      (error) => (error === signal.reason ? 'that takes too long' : toFailure(error).message),
    );
    const { access, mailboxes } = await host.call({ call: 'status' });
    const problem = failure ?? (mailboxes.length === 0 ? 'its relays keep none' : undefined);
    // A mailbox refuses a member that is no longer in the store, and that is an answer, too.
    if (problem === undefined || (access !== 'admin' && access !== 'joining')) return whyKeyNeeded(name, state);
    return `${MAYBE_ONLY_ADMIN}, since no mailbox names its members (${problem}); try again when online`;
  });
}
