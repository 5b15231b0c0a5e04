/** The prefixes of watched keys. Those of collections begin with U+0000, as the keys of rows do. */

/** No key has this prefix. To watch it asks for the trace of messages. */
export const TRACE = '\0\0';

export function collectionPrefix(name: string): string {
  return `\0${name}\0`;
}

/** Returns whether a key or a longer prefix is under a prefix. The empty one covers no rows. */
export function covers(prefix: string, key: string): boolean {
  return key.startsWith(prefix) && (prefix !== '' || !key.startsWith('\0'));
}

/** Returns the fewest prefixes that cover all of these, sorted. */
export function shortestPrefixes(prefixes: Iterable<string>): string[] {
  const shortest: string[] = [];
  for (const prefix of [...prefixes].sort()) {
    const isCovered = [shortest[0], shortest.at(-1)].some((other) => other !== undefined && covers(other, prefix));
    if (!isCovered) shortest.push(prefix);
  }
  return shortest;
}
