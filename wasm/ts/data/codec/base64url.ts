/** URL-safe base64 (RFC 4648, section 5). As for `atob`, a string has one byte per character. */

/** Returns the encoding, without padding. */
export function toBase64Url(binary: string): string {
  return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** Returns the bytes. Throws if the text is malformed. */
export function fromBase64Url(text: string): string {
  return atob(text.replaceAll('-', '+').replaceAll('_', '/'));
}
