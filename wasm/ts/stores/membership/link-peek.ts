/**
 * Looks into a link without the engine: for its preview, its relays, and whether it has an
 * invitation at all. The engine gets the whole text, and alone decides on its invitation
 * (core/src/membership/pasted.rs).
 */
import { type LinkPreview, readPreview } from './link-preview.js';
import { readField } from './url-fields.js';

/** The field of a link's fragment with the invitation. */
export const INVITATION_FIELD = 'join';

/** The characters that wrapping adds: spaces, invisible ones, and the `>` of a quoted mail. */
const WRAPPING = /[^!-~]|>/g;

/** An invitation without a link. Its version makes the first character an `A`. */
const BARE = /^\W*(A[\w-]{99}.*)/;

/** Returns the digits of the invitation and the preview in pasted text, if it has an invitation. */
export function peekLink(pasted: string): { digits: string; preview: LinkPreview } | undefined {
  const text = pasted.replace(WRAPPING, '');
  // The `#` finds a field at the very start.
  const value = readField(text.replace(/^(?=join=)/, '#'), INVITATION_FIELD) ?? BARE.exec(text)?.[1];
  if (value === undefined) return undefined;
  // Percent-encoded wrapping shows only in the decoded value.
  const [, digits = '', preview = ''] = /([\w-]*)~?([\w-]*)/.exec(value.replace(WRAPPING, '')) ?? [];
  return { digits, preview: readPreview(preview) };
}
