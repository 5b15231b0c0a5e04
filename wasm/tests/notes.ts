/** Notes with a document, for the tests of shared text. */
import { defineCollection, defineSchema, type GossipStore, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';

const notes = defineCollection(typed<{ title?: string; photo?: Blob; files?: Record<string, Blob | number> }>(), {
  docs: { body: yjs },
});

export const schema = defineSchema({ collections: { notes } });

export type Notebook = GossipStore<typeof schema>;

export async function noteOf(store: Notebook, id = 'r') {
  return (await store.collection('notes').get(id)) as typeof notes.$row;
}

export async function textOf(store: Notebook, id = 'r'): Promise<string> {
  return (await noteOf(store, id)).body.text();
}

/** Opens the document of the note `r`, which is inserted if it is missing. */
export async function editor(store: Notebook) {
  if (!(await noteOf(store))) await store.collection('notes').insertMany([{ id: 'r' }], { undoable: false });
  const open = await (await noteOf(store)).body.open();
  return { ...open, text: open.doc.getText() };
}

/** Returns the updates of a note as the engine has them. */
export async function storedUpdates(store: Notebook, id = 'r'): Promise<Uint8Array[]> {
  const { scheduler } = (store as unknown as { internals: import('../ts/stores/store/internals.js').Internals })
    .internals;
  const { updates } = await scheduler.call({ call: 'document', collection: 'notes', id, field: 'body', known: [] });
  return updates.map(([, update]) => update as Uint8Array);
}
