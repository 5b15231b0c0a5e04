/**
 * Fields in the fragment of a URL, which browsers do not send to the server: `#join=…`, or behind
 * the route of a hash router, `#/board?join=…`.
 */

/** A field's value in a query counts only if it is as long as an invitation. */
const INVITATION_LENGTH_MIN = 50;

interface Match {
  readonly start: number;
  readonly end: number;
  readonly separator: string;
  readonly value: string;
}

/** Selects among several fields of one name. */
type Filter = (value: string) => boolean;

/** Returns the value of a field. It is also found where a messenger has percent-encoded the `#`. */
export function readField(url: string, name: string, filter?: Filter): string | undefined {
  return find(url, name, filter)?.value;
}

/** Returns the URL without a field. */
export function withoutField(url: string, name: string, filter?: Filter): string {
  const match = find(url, name, filter);
  if (!match) return url;
  const rest = url.slice(match.end);
  // The next field takes the place of this one.
  const next = rest.startsWith('&') ? match.separator + rest.slice(1) : rest;
  return withoutField(url.slice(0, match.start) + next, name, filter);
}

/** Returns the URL with one more field. Its route stays. */
export function withField(url: string, name: string, value: string): string {
  const link = new URL(url);
  const fragment = link.hash.slice(1);
  const separator = /\?|^[^/]*=/.test(fragment) ? '&' : '?';
  link.hash = `${fragment && fragment + separator}${name}=${encodeURIComponent(value)}`;
  return link.href;
}

function find(url: string, name: string, filter: Filter = () => true): Match | undefined {
  const pattern = new RegExp(`([#?&]|%23|%3F|%26)${name}(?:=|%3D)([^&#]*)`, 'gi');
  const fragmentStart = url.search(/#|%23/);
  for (const { index: start, 0: whole, 1: separator = '', 2: encoded = '' } of url.matchAll(pattern)) {
    const value = new URLSearchParams(`value=${encoded}`).get('value') ?? '';
    const isInFragment = fragmentStart >= 0 && start >= fragmentStart;
    if ((isInFragment || value.length >= INVITATION_LENGTH_MIN) && filter(value))
      return { start, end: start + whole.length, separator, value };
  }
  return undefined;
}
