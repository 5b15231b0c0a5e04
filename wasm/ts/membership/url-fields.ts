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

/** Returns the value of a field. It is also found where a messenger has percent-encoded the `#`. */
export function readField(url: string, name: string): string | undefined {
  const match = find(url, name);
  return match && (new URLSearchParams(`value=${match.value}`).get('value') ?? '');
}

/** Returns the URL without a field. */
export function withoutField(url: string, name: string): string {
  const match = find(url, name);
  if (!match) return url;
  const rest = url.slice(match.end);
  // The next field takes the place of this one.
  const next = rest.startsWith('&') ? match.separator + rest.slice(1) : rest;
  return withoutField(url.slice(0, match.start) + next, name);
}

/** Returns the URL with one more field. Its route stays. */
export function withField(url: string, name: string, value: string): string {
  const link = new URL(url);
  const fragment = link.hash.slice(1);
  const separator = /\?|^[^/]*=/.test(fragment) ? '&' : '?';
  link.hash = `${fragment && fragment + separator}${name}=${encodeURIComponent(value)}`;
  return link.href;
}

function find(url: string, name: string): Match | undefined {
  const pattern = new RegExp(`([#?&]|%23|%3F|%26)${name}(?:=|%3D)([^&#]*)`, 'gi');
  const fragmentStart = url.search(/#|%23/);
  for (const { index: start, 0: whole, 1: separator = '', 2: value = '' } of url.matchAll(pattern)) {
    const isInFragment = fragmentStart >= 0 && start >= fragmentStart;
    if (isInFragment || value.length >= INVITATION_LENGTH_MIN)
      return { start, end: start + whole.length, separator, value };
  }
  return undefined;
}
