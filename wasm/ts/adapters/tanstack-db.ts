/**
 * `@gossipstore/core/tanstack-db`: the rows of a collection for TanStack DB, whose live queries
 * have joins and aggregates.
 */
import type { ChangeMessageOrDeleteKeyMessage, CollectionConfig } from '@tanstack/db';
import type { Collection } from '../replicated-store.js';

type Item<T> = T & { id: string };

/** Returns the options for `createCollection`. Changes go both ways, at once. */
export function gossipCollectionOptions<T extends object>(
  rows: Collection<T>,
): CollectionConfig<Item<T>, string> & { schema?: never } {
  return {
    id: rows.name,
    getKey: ({ id }) => id,
    sync: {
      rowUpdateMode: 'full',
      sync({ begin, write, commit, markReady }) {
        const view = rows.view();
        let previous: ReadonlyMap<string, Item<T>> = new Map();
        const stop = view.subscribe((current) => {
          const next = new Map(current.map((row) => [row.id, row as Item<T>]));
          begin();
          for (const change of diff(previous, next)) write(change);
          commit();
          previous = next;
        });
        view.ready.then(markReady);
        return stop;
      },
    },
    async onInsert({ transaction }) {
      for (const { modified } of transaction.mutations) {
        const { id, ...fields } = modified;
        rows.insert(fields as unknown as Partial<T>, id);
      }
    },
    async onUpdate({ transaction }) {
      const updates = transaction.mutations.map(({ key, changes }) => rows.update(key, changes as Partial<T>));
      await Promise.all(updates);
    },
    async onDelete({ transaction }) {
      await Promise.all(transaction.mutations.map(({ key }) => rows.delete(key)));
    },
  };
}

/** Yields what has changed. A row is the same object until something in it changes. */
function* diff<T extends object>(
  before: ReadonlyMap<string, T>,
  after: ReadonlyMap<string, T>,
): Generator<ChangeMessageOrDeleteKeyMessage<T, string>> {
  for (const [id, value] of after) {
    const previous = before.get(id);
    if (previous !== value) yield { type: previous ? 'update' : 'insert', value };
  }
  for (const key of before.keys()) if (!after.has(key)) yield { type: 'delete', key };
}
