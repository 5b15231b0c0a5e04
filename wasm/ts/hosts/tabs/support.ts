/** The features that a browser must have so that its tabs can share a store. */

/**
 * Returns the missing feature that tabs need for sharing a store. Some browsers throw on access
 * instead of leaving a feature out.
 */
export function missingFeature(): string | undefined {
  const { navigator, BroadcastChannel, indexedDB, isSecureContext } = globalThis as {
    navigator?: { locks?: unknown };
    BroadcastChannel?: unknown;
    indexedDB?: unknown;
    isSecureContext?: boolean;
  };
  if (!indexedDB) return 'there is no IndexedDB here';
  if (isSecureContext === false)
    return 'the page is not served over HTTPS or from localhost; serve it from one of them';
  if (!navigator?.locks || !BroadcastChannel) return 'this browser has no Web Locks or no BroadcastChannel';
  return undefined;
}
