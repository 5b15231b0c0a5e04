/** The browser needs the address of a download for a moment. */
const DOWNLOAD_MS = 60_000;

/**
 * Lets the browser save a file. Its type is dropped, so that no member's markup can run as this
 * page.
 */
export function download(blob: Blob, name: string): void {
  const href = URL.createObjectURL(new Blob([blob], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}
