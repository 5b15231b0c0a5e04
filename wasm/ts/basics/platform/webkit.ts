/** Returns whether this is Safari's engine. Only its errors have a `line`; user agents can lie. */
export function isWebKit(): boolean {
  return 'line' in new Error();
}
