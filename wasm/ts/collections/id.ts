/** The ids of rows. */
import { checkOptions, checkTtl } from '../check.js';

export interface InsertOptions {
  /** The id of the row: any text without U+0000. Default: a new one. */
  id?: string | undefined;
  /** After how many milliseconds the row expires as a whole. Updates do not change that. */
  ttl?: number | undefined;
}

/** Returns the second argument of `insert` as an object. The id is not checked yet. */
export function checkInsert(options: string | InsertOptions | undefined): InsertOptions {
  const { id, ttl } = typeof options === 'string' ? { id: options } : checkOptions('insert', options, ['id', 'ttl']);
  return { id, ttl: checkTtl('insert', ttl) };
}
