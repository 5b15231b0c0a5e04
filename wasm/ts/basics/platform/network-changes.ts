/** The browser's hints that this device is in another network. */

/** Calls `listener` at each hint. Returns a function that ends this. */
export function onNetworkChange(listener: () => void): () => void {
  // Servers have neither source, and only Chromium has `connection`.
  const scope: Partial<EventTarget> = globalThis;
  const { connection } = (globalThis.navigator ?? {}) as { connection?: Partial<EventTarget> };
  scope.addEventListener?.('online', listener);
  connection?.addEventListener?.('change', listener);
  return () => {
    scope.removeEventListener?.('online', listener);
    connection?.removeEventListener?.('change', listener);
  };
}
