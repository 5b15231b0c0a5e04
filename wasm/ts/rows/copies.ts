/**
 * The copies of rows that are being written, in all stores of this page. A delete of their source
 * waits for them, so a move loses nothing even if its insert is not awaited.
 */
import { isPlainObject } from '../basics/built-in.js';
import { GossipStoreError } from '../basics/errors.js';
import { filesIn } from '../data/values/attachments.js';
import { rowKey } from '../hosts/requests/operation.js';
import { isRowCopy } from './row.js';
import type { RowCell } from './row-cell.js';

export interface Copy {
  /** The keys of the rows that it reads, by their replicas. */
  readonly sources: ReadonlyMap<string | object, ReadonlySet<string>>;
  /** Whether it also reads a row that cannot be told, as behind a proxy. That may be any row. */
  readonly hasUnknownSource: boolean;
  readonly done: Promise<unknown>;
}

/** The rows of the objects that survive `{ ...row }`: its `conflicts`, files and documents. */
export const sourceCells = new WeakMap<object, RowCell>();

const copies = new Set<Copy>();

/** Makes a write, which passes each of its rows to `notice` before it returns. */
export function trackCopy<T>(write: (notice: (fields: unknown) => void) => Promise<T>): Promise<T> {
  const sources = new Map<string | object, Set<string>>();
  let hasUnknownSource = false;
  const done = write((fields) => {
    if (isRowCopy(fields) && !sourceCells.has(fields.conflicts)) hasUnknownSource = true;
    for (const value of isPlainObject(fields) ? Object.values(fields) : []) {
      for (const part of typeof value === 'object' && value ? [value, ...filesIn(value)] : []) {
        const { id = '', owner } = sourceCells.get(part) ?? {};
        if (owner)
          sources.set(owner.replica, (sources.get(owner.replica) ?? new Set()).add(rowKey(owner.collection, id)));
      }
    }
  });
  if (sources.size === 0 && !hasUnknownSource) return done;
  const copy = { sources, hasUnknownSource, done };
  copies.add(copy);
  return done.finally(() => copies.delete(copy));
}

/** Returns the copies that are being written now. */
export function pendingCopies(): readonly Copy[] {
  return [...copies];
}

/**
 * Waits for the copies of a row that is about to be deleted, or with no `key` for those of all
 * rows of the replica. `undefined` if there are none. Rejects if one fails.
 * @param outcome begins the error's message, such as "the store was not cleared"
 */
export function untilCopied(
  outcome: string,
  replica: string | object,
  key?: string,
  pending = pendingCopies(),
): Promise<unknown> | undefined {
  const awaited = pending.filter(
    ({ sources, hasUnknownSource }) =>
      hasUnknownSource || (key ? sources.get(replica)?.has(key) : sources.has(replica)),
  );
  if (awaited.length === 0) return undefined;
  const copied = Promise.all(awaited.map(({ done }) => done)).catch((cause) => {
    const code = cause instanceof GossipStoreError ? cause.code : 'NotDurable';
    throw new GossipStoreError(code, `${outcome}, because a copy has failed: ${cause?.message ?? cause}`, { cause });
  });
  // The caller awaits it only when its call has its turn.
  copied.catch(() => {});
  return copied;
}
