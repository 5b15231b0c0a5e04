// Replaces the template's module of this name. The site reads its relays at run time.

/** How long a start waits on a bad network. An account remembers its relays. */
const TIMEOUT_MS = 3_000;

const signal = navigator.serviceWorker?.controller?.scriptURL.endsWith('/notes/sw.js')
  ? AbortSignal.timeout(TIMEOUT_MS)
  : null;
const settings: { relays?: string[] } = await fetch('../settings.json', { signal })
  .then((response) => response.json())
  .catch(() => ({}));

export const relays = settings.relays?.length ? settings.relays : undefined;
