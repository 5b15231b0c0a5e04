/** The most bytes of UTF-8 in the title of a store, or in the name of a member. */
export const LABEL_BYTES_MAX = 128;

/** Returns whether a value can be a title or a name. */
export function isLabel(value: unknown): value is string {
  // The first test spares encoding a long text.
  return (
    typeof value === 'string' &&
    value.length <= LABEL_BYTES_MAX &&
    new TextEncoder().encode(value).length <= LABEL_BYTES_MAX
  );
}
