/** Reads the versions of the formats from the names of their golden vectors. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

export const VECTORS = ['core/tests/vectors', 'net/tests/vectors', 'relay/tests/vectors'];

/** Returns the highest version of each format that has golden vectors, one in each line. */
export function presentFormats(root = join(import.meta.dirname, '..')): string {
  const names = VECTORS.flatMap((folder) => readdirSync(join(root, folder)));
  const versioned = names.flatMap((name) => /^[a-z]+-[\d.]+(?=\.[a-z]+$)/.exec(name) ?? []);
  const ascending = versioned.sort(new Intl.Collator('en', { numeric: true }).compare);
  const highest = new Map(ascending.map((name) => [name.split('-')[0], name]));
  return [...highest.values(), ''].join('\n');
}
