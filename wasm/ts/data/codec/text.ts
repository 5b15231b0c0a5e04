/**
 * Encodes strings that UTF-8 cannot represent. A JavaScript string is any sequence of 16-bit units.
 * If one was cut within an emoji, it contains half a surrogate pair, which `TextEncoder` silently
 * replaces. WTF-8 (https://simonsapin.github.io/wtf-8/) extends UTF-8 by writing such a half as
 * three bytes.
 */

/** Returns the WTF-8 encoding of a string. */
export function encodeWtf8(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length * 3);
  let offset = 0;
  for (const character of text) {
    const codePoint = character.codePointAt(0) as number;
    if (codePoint < 0x80) {
      bytes[offset++] = codePoint;
    } else if (codePoint < 0x800) {
      bytes[offset++] = 0xc0 | (codePoint >> 6);
      bytes[offset++] = 0x80 | (codePoint & 0x3f);
    } else if (codePoint < 0x10000) {
      bytes[offset++] = 0xe0 | (codePoint >> 12);
      bytes[offset++] = 0x80 | ((codePoint >> 6) & 0x3f);
      bytes[offset++] = 0x80 | (codePoint & 0x3f);
    } else {
      bytes[offset++] = 0xf0 | (codePoint >> 18);
      bytes[offset++] = 0x80 | ((codePoint >> 12) & 0x3f);
      bytes[offset++] = 0x80 | ((codePoint >> 6) & 0x3f);
      bytes[offset++] = 0x80 | (codePoint & 0x3f);
    }
  }
  return bytes.slice(0, offset);
}

/**
 * Decodes WTF-8. Returns `undefined` if the bytes are not exactly the output of {@link encodeWtf8}.
 */
export function decodeWtf8(bytes: Uint8Array): string | undefined {
  let text = '';
  for (let offset = 0; offset < bytes.length;) {
    const first = bytes[offset++] as number;
    const trailing = first < 0x80 ? 0 : first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3;
    let codePoint = trailing === 0 ? first : first & (0x3f >> trailing);
    for (let i = 0; i < trailing; i++) codePoint = (codePoint << 6) | ((bytes[offset++] ?? 0) & 0x3f);
    if (codePoint > 0x10ffff) return undefined;
    text += String.fromCodePoint(codePoint);
  }
  // Encoding the result again finds every error: overlong forms, missing or stray bytes, and a pair
  // that is written as two halves.
  const reencoded = encodeWtf8(text);
  return reencoded.length === bytes.length && reencoded.every((byte, i) => byte === bytes[i]) ? text : undefined;
}

/** Matches common text whose code units are its bytes in UTF-8. */
export const PRINTABLE_ASCII = /^[ -~]*$/;
