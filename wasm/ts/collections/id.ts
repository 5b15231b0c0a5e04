/** The ids of rows. */
import { checkOptions } from '../check.js';

export interface InsertOptions {
  /** The id of the row: any text without U+0000. Default: a new one. */
  id?: string | undefined;
}

/** Returns the id that the second argument of `insert` asks for, if any. */
export function requestedId(options: string | InsertOptions | undefined): unknown {
  return typeof options === 'string' ? options : checkOptions('insert', options, ['id']).id;
}
