/**
 * Shows the messages and the state of the engine, for inspectors and for teaching.
 *
 * It works in every tab, and costs nothing until it is called.
 * @module
 */

import type { AnySchema } from '../data/values/schema-types.js';
import type { Account } from '../extensions/account/account.js';
import type { DotRange, Refusals, TracedMessage } from '../gossipstore.js';
import { collectionPrefix, TRACE } from '../hosts/requests/prefixes.js';
import { type Collection, GossipStore, type GossipStoreError, type Row } from '../replicated-store.js';
import type { Rescued, RescueOptions } from '../stores/on-device/rescue.js';

export type { DotRange, Refusals, TracedMessage };

type Store = GossipStore<AnySchema>;

/** One event: the `n`th of its author. */
export interface Dot extends Pick<DotRange, 'author' | 'by'> {
  readonly n: number;
}

/** A change that has become visible. */
export interface ObservedChange {
  /** Absent for a plain key. */
  readonly collection?: string;
  /** The key, or the id of the row. Absent if a collection has changed in too many rows. */
  readonly key?: string;
  /** The writer; see `GossipStore.me`. Absent for a delete. */
  readonly by?: string | undefined;
}

const toDot = ({ author, by, last }: DotRange): Dot => ({ author, by, n: last });

/**
 * Returns the version vector: the last event of each author that this replica has. It has all
 * earlier ones, too. Replicas with equal vectors hold the same data.
 */
export async function vector(store: Store): Promise<Dot[]> {
  return (await store.internals.scheduler.call({ call: 'vector' })).map(toDot);
}

/**
 * Returns the events that wrote the present values of a key, that of the winner first. A counter
 * has one for each author. `[collection, id, field]` names a field that was set after its row's
 * insert.
 */
export async function dots(
  store: Store,
  key: string | readonly [collection: string, id: string, field: string],
): Promise<Dot[]> {
  const stored = typeof key === 'string' ? key : `\0${key.join('\0')}`;
  return (await store.internals.scheduler.call({ call: 'dots', key: stored })).map(toDot);
}

/**
 * Calls `listener` with each message to or from another member, and each that is read from a
 * mailbox, until the returned function is called. Messages are reported in batches, up to 0.1 s
 * later; of more than 4,096 in that time, the last ones.
 */
export function trace(store: Store, listener: (message: TracedMessage) => void): () => void {
  return all(
    store.internals.watched.add(TRACE),
    store.internals.host.subscribe((event) => {
      // An exception of the listener must not reach the host.
      if (event.event === 'trace') for (const message of event.messages) queueMicrotask(() => listener(message));
    }),
  );
}

/** Returns the names of the collections that have rows, or that the application has asked for. */
export async function collections(store: Store): Promise<string[]> {
  const stored = await store.internals.scheduler.call({ call: 'collections' });
  // The title and the names of former members are in collections whose names have U+0001, as are
  // histories.
  return [...new Set([...stored, ...store.internals.collections.names])]
    .filter((name) => !name.includes('\x01'))
    .sort();
}

/** Returns a collection as it is stored: without the application's schema, defaults and names. */
export function storedRows(store: Store, name: string): Collection {
  return store.internals.collections.raw(name);
}

/** Returns why the application's collection leaves out a row of `storedRows`, if it does. */
export function problemOf(store: Store, collection: string, row: Row<object>): string | undefined {
  return store.internals.collections.problemOf(collection, row);
}

/**
 * Returns the errors of the last 100 `error` events, with their times in milliseconds since 1970.
 */
export function pastErrors(store: Store): { readonly at: number; readonly error: GossipStoreError }[] {
  return [...store.internals.errors];
}

/** Returns how often each protective limit was reached since the leading tab opened the store. */
export function refusals(store: Store): Refusals {
  return store.internals.state.status.refused;
}

/** Returns the account that a store was opened with, if any. It loads no code of `/account`. */
export function accountOf(store: Store): Account | undefined {
  return store.internals.openedBy.account as Account | undefined;
}

/**
 * Calls `listener` after each change of the store, until the returned function is called. It gets
 * the changes of plain keys and of the named collections. Unlike a view, this holds no data.
 */
export function observe(
  store: Store,
  names: readonly string[],
  listener: (changes: ObservedChange[]) => void,
): () => void {
  return all(
    ...['', ...names.map(collectionPrefix)].map((prefix) => store.internals.watched.add(prefix)),
    store.internals.host.subscribe((event) => {
      if (event.event === 'reopened') queueMicrotask(() => listener([]));
      if (event.event !== 'changed') return;
      const rows = event.collections.flatMap(({ collection, rows, removed, isIncomplete }): ObservedChange[] => [
        ...rows.map((row) => ({ collection, key: row.id, by: 'by' in row && !row.isDeleted ? row.by : undefined })),
        ...removed.map((key) => ({ collection, key })),
        ...(isIncomplete ? [{ collection }] : []),
      ]);
      queueMicrotask(() => listener([...event.keys.map((key, i) => ({ key, by: event.by[i] })), ...rows]));
    }),
  );
}

/**
 * Saves the readable part of a store that `open` rejects with `StorageUnreadable`, as a file for
 * `import`. The result lists the parts that are missing; the store itself is not changed. Resolves
 * with `undefined` if nothing is stored under the name.
 */
export function rescue(name: string, options?: RescueOptions): Promise<Rescued | undefined> {
  return GossipStore.rescue(name, options);
}

function all(...stops: (() => void)[]): () => void {
  return () => {
    for (const stop of stops) stop();
  };
}
