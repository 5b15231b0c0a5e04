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

/** Returns an invitation, followed by the preview unless that is empty. */
export function withPreview(invitation: string, title = '', inviter = ''): string {
  if (!title && !inviter) return invitation;
  const bytes = new TextEncoder().encode(JSON.stringify([title, inviter]));
  return invitation + SEPARATOR + toBase64Url(String.fromCharCode(...bytes));
}

/** Splits a result of `withPreview`. A preview that is cut off or malformed counts as absent. */
export function splitPreview(text: string): [invitation: string, preview: LinkPreview] {
  const [invitation = '', encoded = ''] = text.split(SEPARATOR, 2);
  try {
    const binary = fromBase64Url(encoded.slice(0, ENCODED_LENGTH_MAX));
    const parsed = JSON.parse(new TextDecoder().decode(Uint8Array.from(binary, (byte) => byte.charCodeAt(0))));
    const [title, inviter] = parsed.map((label: unknown) => isLabel(label) && label);
    return [invitation, { ...(title && { title }), ...(inviter && { inviter }) }];
  } catch {
    return [invitation, {}];
  }
}
