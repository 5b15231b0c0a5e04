import type { GossipStoreError } from '../basics/errors.js';

/**
 * Returns whether the data of a store must leave the screen after it has ended for this reason: its
 * account is locked or gone, or the store is.
 */
export function isWithdrawal({ code }: GossipStoreError): boolean {
  return ['Locked', 'SignedOut', 'Forgotten', 'StorageLost'].includes(code);
}
