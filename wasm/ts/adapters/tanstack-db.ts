/**
 * Feeds the rows of a collection to TanStack DB, whose live queries have joins and aggregates.
 *
 * Experimental: it may change in a minor version.
 * @module
 */
import type { CollectionConfig } from '@tanstack/db';
import type { Collection } from '../replicated-store.js';
import type { Arriving } from '../views/arrival.js';
import { isWithdrawal } from '../views/withdrawal.js';

type Item<T> = T & { id: string };

/**
 * Returns the options for `createCollection`. Changes go both ways, at once. A mutation counts as
 * persisted when it is durable on this device. The collection is ready once the store has arrived.
 * `preload` rejects if the rows cannot be read, or there are none and the store cannot arrive.
 * When the store is forgotten, or its account is locked or signed out, an error replaces the rows.
 */
export function gossipCollectionOptions<T extends object, New>(
  rows: Collection<T, New>,
): CollectionConfig<Item<T>, string> & { schema?: never } {
  return {
    id: rows.name,
    getKey: ({ id }) => id,
    sync: {
      rowUpdateMode: 'full',
      sync({ begin, write, commit, truncate, markReady, markError }) {
        const view = rows.view();
        const ids = new Set<string>();
        const stop = view.subscribe((_, { changed, removed }) => {
          begin();
          for (const row of changed) {
            write({ type: ids.has(row.id) ? 'update' : 'insert', value: row as unknown as Item<T> });
            ids.add(row.id);
          }
          for (const key of removed) if (ids.delete(key)) write({ type: 'delete', key });
          commit();
        });
        const { arrival } = view as unknown as Arriving;
        const onSettled = () =>
          typeof arrival.state === 'string' || ids.size > 0 ? markReady() : markError(arrival.state);
        view.ready.then(() => arrival.settled()).then(onSettled, markError);
        const onEnded = () => {
          if (!isWithdrawal(arrival.ended.reason)) return;
          begin();
          truncate({ markReady: false });
          commit();
          markError(arrival.ended.reason);
        };
        arrival.ended.addEventListener('abort', onEnded);
        return () => {
          stop();
          arrival.ended.removeEventListener('abort', onEnded);
        };
      },
    },
    async onInsert({ transaction }) {
      await Promise.all(transaction.mutations.map(({ modified }) => rows.insert(fieldsOf(modified) as never)));
    },
    async onUpdate({ transaction }) {
      await Promise.all(transaction.mutations.map(({ key, changes }) => rows.update(key, fieldsOf(changes) as never)));
    },
    async onDelete({ transaction }) {
      await Promise.all(transaction.mutations.map(({ key }) => rows.delete(key)));
    },
  };
}

/** Leaves out the properties that TanStack DB adds to its items, such as `$synced`. */
function fieldsOf(item: object): object {
  const added = ['$synced', '$hasPendingWrites', '$origin', '$key', '$collectionId'];
  return Object.fromEntries(Object.entries(item).filter(([name]) => !added.includes(name)));
}
