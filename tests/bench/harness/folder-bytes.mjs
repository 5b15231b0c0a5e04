import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the size of the files under a folder whose relative paths match a pattern. */
export function folderBytes(folder, pattern = /./) {
  let bytes = 0;
  for (const path of readdirSync(folder, { recursive: true })) {
    // A running program may have removed the file in the meantime.
    const stat = statSync(join(folder, path), { throwIfNoEntry: false });
    if (pattern.test(path) && stat?.isFile()) bytes += stat.size;
  }
  return bytes;
}
