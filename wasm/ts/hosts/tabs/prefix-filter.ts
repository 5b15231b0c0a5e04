/** The changes that a tab needs: those of keys under the prefixes that it watches. */
import type { ChangedEvent } from '../requests/host.js';
import { collectionPrefix, covers } from '../requests/prefixes.js';

/** Returns the part of an event that a tab needs that watches these prefixes. */
export function filterByPrefixes(event: ChangedEvent, prefixes: readonly string[]): ChangedEvent {
  const isWanted = prefixMatcher(prefixes);
  const collections = event.collections.filter(({ collection }) => isWanted(collectionPrefix(collection)));
  if (prefixes.includes('')) return { ...event, collections };
  const indexes: number[] = [];
  for (const [i, key] of event.keys.entries()) if (isWanted(key)) indexes.push(i);
  const pick = <T>(column: readonly T[]) => indexes.map((i) => column[i] as T);
  return {
    ...event,
    keys: pick(event.keys),
    values: pick(event.values),
    previous: pick(event.previous),
    origins: pick(event.origins),
    by: pick(event.by),
    at: pick(event.at),
    versions: pick(event.versions),
    collections,
  };
}

export function prefixMatcher(prefixes: readonly string[]): (key: string) => boolean {
  return (key) => prefixes.some((prefix) => covers(prefix, key));
}
