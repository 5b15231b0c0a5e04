/** Concurrent values of a key, and the context with which a write supersedes them. */
import { bytesOf } from '../basics/built-in.js';
import { checkOptions, checkTtl } from '../basics/check.js';
import { GossipStoreError } from '../basics/errors.js';
import { fromBytes } from '../data/codec/payload.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { EncodedSibling } from '../gossipstore.js';
import type { Context } from '../hosts/requests/host.js';

/** One of the concurrent values of a key. */
export interface Sibling<V = unknown> {
  /** The value as the application wrote it. */
  readonly value: V;
  /** The writer; see `GossipStore.me`. */
  readonly by: string;
  /**
   * When it was written, in milliseconds since 1970 by the writer's clock. For display only: it
   * does not decide which values survive.
   */
  readonly at: number;
}

/** All concurrent values of a key. */
export interface Siblings<V = unknown> {
  /** The siblings. The first is the winner, which `get` returns. More than one is a conflict. */
  readonly values: readonly Sibling<V>[];
  /** The context of exactly these values: a write with it supersedes them and no others. */
  readonly context: Context;
}

export interface WriteOptions {
  /**
   * The context from `getSiblings`: the write supersedes exactly the values that were returned with
   * it. Without a context, `set` supersedes the value that `get` returns and those that this
   * browser wrote, and `delete` supersedes all values that this replica has. So a key has at most
   * one value of each browser. The last value of a browser that never writes again stays until a
   * write with a context or a delete.
   */
  context?: Context | undefined;
}

export interface ExpiryOptions {
  /**
   * After how many milliseconds the value expires: it is hidden at once, and then deleted on all
   * devices. A later write without `ttl` stays.
   */
  ttl?: number | undefined;
}

export interface SetOptions extends WriteOptions, ExpiryOptions {}

export function checkSet(options: SetOptions | undefined): SetOptions {
  const { context, ttl } = checkOptions('set', options, ['context', 'ttl']);
  return { context: checkContext('set', { context }), ttl: checkTtl('set', ttl) };
}

/** Returns the context of a write. Throws if `getSiblings` cannot have returned it. */
export function checkContext(method: string, options: WriteOptions | undefined): Context | undefined {
  const { context } = checkOptions(method, options, ['context']);
  const bytes = bytesOf(context);
  if (context === undefined || bytes) return bytes;
  throw new GossipStoreError(
    'InvalidOptions',
    `${method}: the context was not returned by getSiblings; pass it on unchanged`,
  );
}

/** Decodes the siblings that the engine returns. */
export function decodeSiblings<V>(
  encoded: { values: readonly EncodedSibling[]; context: Context },
  files: FileSource,
): Siblings<V> {
  const values = encoded.values.map((sibling) => ({ ...sibling, value: fromBytes<V>(sibling.value, files) }));
  return { values, context: encoded.context };
}
