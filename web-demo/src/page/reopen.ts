// Loads the page again when its board has moved into an account, or has left with one.

let isHeld = false;
/** The address that was asked for while `isHeld`. */
let deferred: string | undefined;

/** Whether the page was reopened to show the list of boards. A later reload does not show it. */
export const startsWithList = history.state?.showsList === true;
if (startsWithList) history.replaceState(null, '');

export function reopen(address: string, { showsList = false } = {}): void {
  if (isHeld) {
    deferred = address;
    return;
  }
  // A browser does not load an address that differs only in the fragment.
  history.replaceState({ showsList }, '', address);
  location.reload();
}

/**
 * Runs work that may end the open board, without a reload in its middle. Then it reopens the page.
 * @param work resolves with the address to open
 */
export async function reopenAfter(work: () => Promise<string>, options?: { showsList: boolean }): Promise<void> {
  isHeld = true;
  try {
    deferred = await work();
  } finally {
    isHeld = false;
    if (deferred !== undefined) reopen(deferred, options);
  }
}
