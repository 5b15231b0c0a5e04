/** The characters that control a terminal or the direction of text, as in `cli/src/terminal.rs`. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/** No invitation and no key of a member has fewer characters. */
const SECRETS = /[\w-]{100,}/g;

/**
 * Returns a message that is safe in a terminal or a log, although it names other people's text. It
 * escapes control characters, and leaves out an invitation that was given in the place of a name or
 * an address.
 */
export function printable(message: string): string {
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return message.replace(SECRETS, '[hidden]').replace(CONTROLS, escaped);
}
