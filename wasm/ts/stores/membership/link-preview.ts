/**
 * The title and the inviter's name in a link, which a page can show while the engine is loading.
 * They follow the invitation after a `~`, as a JSON array in base64url. Anybody can forge them.
 */
import { fromBase64Url, toBase64Url } from '../../data/codec/base64url.js';
import { isLabel } from '../../data/values/label.js';

/** The title and the inviter's name in a link. Its sender chooses them, so they are untrusted. */
export interface LinkPreview {
  /** The title of the store when the link was made. */
  readonly title?: string;
  /** The name of the inviting member. A public link has none. */
  readonly inviter?: string;
}

const SEPARATOR = '~';

/** Two labels that consist of escaped characters take less than this, in characters. */
const ENCODED_LENGTH_MAX = 2_100;

/** A JSON array of two strings, at the start of a text. */
const TWO_TEXTS = /^\["(?:[^"\\]|\\.)*","(?:[^"\\]|\\.)*"\]/;

/** Returns an invitation, followed by the preview unless that is empty. */
export function withPreview(invitation: string, title = '', inviter = ''): string {
  if (!title && !inviter) return invitation;
  const bytes = new TextEncoder().encode(JSON.stringify([title, inviter]));
  return invitation + SEPARATOR + toBase64Url(String.fromCharCode(...bytes));
}

/**
 * Reads the digits after the `~`, which may go on with the next words of a sentence. A preview that
 * is cut off or malformed counts as absent.
 */
export function readPreview(digits: string): LinkPreview {
  try {
    // Padding digits make any length valid.
    const binary = fromBase64Url(`${digits}AAA`.slice(0, Math.min(digits.length + 3, ENCODED_LENGTH_MAX) & ~3));
    const text = new TextDecoder().decode(Uint8Array.from(binary, (byte) => byte.charCodeAt(0)));
    const [title, inviter] = JSON.parse(TWO_TEXTS.exec(text)?.[0] ?? '[]').map(
      (label: unknown) => isLabel(label) && label,
    );
    return { ...(title && { title }), ...(inviter && { inviter }) };
  } catch {
    return {};
  }
}
