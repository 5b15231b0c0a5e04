// The messages and names that the page and its service worker share.

/**
 * A request of the page to its worker. The worker answers `about` through the message port that
 * comes with it, and does not answer the others.
 */
export type WorkerRequest =
  | { readonly type: 'about' }
  /**
   * Activates this version at once, without waiting until all pages of the old version are closed.
   */
  | { readonly type: 'take over' }
  /**
   * Deletes files that only older versions need. Sent by a page that has loaded everything it will
   * ever need.
   */
  | { readonly type: 'tidy' };

export interface WorkerInfo {
  readonly version: string;
  /** Whether all files that the page needs to start are cached. */
  readonly complete: boolean;
}

/**
 * Returns the name of a version's cache. Each page holds a shared lock of the same name while it is
 * open, which tells the worker which versions are in use. The browser releases the lock of a page
 * that crashed.
 * @param base the URL of the page or its worker, because other pages may use the same origin
 */
export function versionName(base: string, version: string): string {
  return `${familyOf(base)}${version}`;
}

/** Returns the prefix of the names of all versions of this page. */
export function familyOf(base: string): string {
  return `gossipstore-demo ${new URL('.', base).pathname} `;
}
