// Searches the files of a browser's profile, as a thief with the disk would.
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

/** Returns the paths of the files that have one of these texts in their name or their content. */
export function filesWith(folder: string, texts: readonly string[]): string[] {
  // Chromium also writes UTF-16, in both byte orders.
  const needles = texts.flatMap((text) => [text, [...text].join('\0')]);
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return entries.flatMap(({ parentPath, name }) => {
    const path = join(parentPath, name);
    try {
      const bytes = Buffer.concat([Buffer.from(name), readFileSync(path)]);
      return needles.some((needle) => bytes.includes(needle)) ? [relative(folder, path)] : [];
    } catch (error) {
      // A running browser deletes temporary files.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}
