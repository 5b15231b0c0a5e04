import type { GossipStore } from '@gossipstore/core';
import { keepPage, showArrival } from './page.js';

/** The first contents of a store: rows by their collections, and plain keys. */
interface Sample {
  rows: Record<string, readonly object[]>;
  keys?: Record<string, unknown>;
}

/**
 * Ends the page's sign of loading, and writes sample data once in the life of a store, so that
 * deleted rows stay deleted.
 */
// biome-ignore lint/suspicious/noExplicitAny: each example has another schema
export async function seed(store: GossipStore<any>, { rows, keys }: Sample): Promise<void> {
  document.body.inert = false;
  keepPage().catch(console.warn);
  // An invited device only seems empty: it gets the sample from the others.
  if (!store.status.arrived) return showArrival(store);
  // Of two tabs that start together, the transaction lets only one write.
  await (store as GossipStore).transaction(async (tx) => {
    if (await tx.has('seeded')) return;
    for (const [key, value] of Object.entries({ ...keys, seeded: true })) tx.set(key, value);
    for (const [name, list] of Object.entries(rows)) for (const row of list) tx.collection<object>(name).insert(row);
  });
}
