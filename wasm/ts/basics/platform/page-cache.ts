/**
 * Calls `listener` when the page returns from the back/forward cache, before the application's own
 * listeners. Such a page has missed all messages of other tabs, and WebKit has taken its locks.
 * Returns a function that stops listening.
 */
export function onPageRestored(listener: () => void): () => void {
  const onShow = ({ persisted }: PageTransitionEvent) => persisted && listener();
  globalThis.addEventListener?.('pageshow', onShow, true);
  return () => globalThis.removeEventListener?.('pageshow', onShow, true);
}
