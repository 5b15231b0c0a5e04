import { Text, XmlFragment, Array as YArray, Map as YMap } from 'yjs';

/** Returns whether somebody can type into a value, or into a part of it. */
export function holdsText(value: unknown): boolean {
  if (value instanceof YMap) return [...value.values()].some(holdsText);
  if (value instanceof YArray) return value.toArray().some(holdsText);
  return value instanceof Text || value instanceof XmlFragment;
}
