import { defineCollection, defineSchema, type GossipStore, increment, typed } from '@gossipstore/core';

/** The data of the app. The fields of a row merge one by one, and likes add up. */
export const schema = defineSchema({
  collections: {
    items: defineCollection(typed<{ text: string; done: boolean; likes: number }>(), {
      defaults: { done: false, likes: 0 },
    }),
  },
});

export function listOf(store: GossipStore<typeof schema>) {
  const items = store.collection('items');
  return {
    /** The live rows, in the order in which they were added. */
    view: items.view(),
    add: (text: string) => items.insert({ text }),
    setDone: (id: string, done: boolean) => items.update(id, { done }),
    like: (id: string) => items.update(id, { likes: increment(1) }),
    remove: (id: string) => items.delete(id),
  };
}
