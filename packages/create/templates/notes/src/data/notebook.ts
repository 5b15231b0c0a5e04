import {
  defineCollection,
  defineSchema,
  type GossipStore,
  type Status,
  type StoredFile,
  typed,
} from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { Doc } from 'yjs';

// Deleting a row would win over a concurrent edit. A note in the trash keeps such edits.
const notes = defineCollection(typed<{ title: string; isTrashed: boolean }>(), {
  docs: { body: yjs },
  defaults: { title: '', isTrashed: false },
});

// With a row for each photo, two people can add photos at the same time.
const photos = defineCollection(typed<{ note: string; file: StoredFile }>());

/** Each notebook is a store, because a store is the unit of sharing. */
export const schema = defineSchema({ collections: { notes, photos }, keys: typed<{ title: string }>() });

export type Notebook = GossipStore<typeof schema>;
export type Note = typeof notes.$row;

export const canEdit = ({ access }: Status) => access === 'admin' || access === 'writer';

export const notesOf = (notebook: Notebook, { isTrashed = false } = {}) =>
  notebook.collection('notes').view({ where: { isTrashed }, orderBy: '-updatedAt' });

export const photosOf = (notebook: Notebook, note: string) => notebook.collection('photos').view({ where: { note } });

export const nameOf = (notebook: Notebook, member: string) => notebook.members.get(member)?.name ?? 'Somebody';

/** Returns the text of a new note. Without a last line break, each editor would add its own. */
export function newBody(delta: object[] = [{ insert: '\n' }]): Doc {
  const doc = new Doc();
  doc.getText().applyDelta(delta);
  return doc;
}

/** Deletes a note with its text and its photos, for all members. */
export async function deleteForever(notebook: Notebook, note: string): Promise<void> {
  const album = await notebook.collection('photos').find({ where: { note } });
  await notebook.transaction((tx) => {
    tx.collection('notes').delete(note);
    for (const { id } of album) tx.collection('photos').delete(id);
  });
}
