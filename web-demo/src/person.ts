// A person who has the list open, as published in their presence. Values that come from peers are
// validated here, once.
import { cleanText } from './item.js';

export interface Person {
  /** Empty if the person has not entered a name. */
  name: string;
  /** The key of the entry that this person is editing. */
  editing?: string | undefined;
}

export const NAME_CHARS_MAX = 40;

/**
 * Returns a typed name as it is stored: one trimmed line of at most `NAME_CHARS_MAX` characters.
 */
export function cleanName(typed: string): string {
  return cleanText(typed).slice(0, NAME_CHARS_MAX);
}

export function parsePerson(value: unknown): Person {
  const { name, editing } = (typeof value === 'object' && value !== null ? value : {}) as Record<string, unknown>;
  const person: Person = { name: typeof name === 'string' ? cleanName(name) : '' };
  if (typeof editing === 'string') person.editing = editing;
  return person;
}

/** Returns the name to show for a person. */
export function displayName({ name }: Person): string {
  return name === '' ? 'Somebody' : name;
}

/** Returns a text such as `Ada is editing` or `Ada and Ben are editing`. */
export function describeEditors(people: readonly Person[]): string {
  const names = people.map(displayName);
  const [last] = names.splice(-1);
  return names.length === 0 ? `${last} is editing` : `${names.join(', ')} and ${last} are editing`;
}

/** Returns a hue in degrees for the id of a tab. All browsers show the same. */
export function hueOf(id: string): number {
  return Number.parseInt(id.slice(-4), 16) % 360;
}
