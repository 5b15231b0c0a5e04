import { defineCollection, defineSchema, type GossipStore, type Status } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { Doc } from 'yjs';
import * as z from 'zod/mini';

// Any writer can store any value, so the fields are validated. A row that does not fit is left out.
// Deleting a row would win over a concurrent edit. A note in the trash keeps such edits.
const notes = defineCollection(z.object({ title: z.string(), isTrashed: z.boolean() }), {
  docs: { body: yjs },
  defaults: { title: '', isTrashed: false },
  search: ['title', 'body'],
});

// With a row for each photo, two people can add photos at the same time.
const photos = defineCollection(z.object({ note: z.string(), file: z.file() }));

/** Each notebook is a store, because a store is the unit of sharing. */
export const schema = defineSchema({ collections: { notes, photos } });

export type Notebook = GossipStore<typeof schema>;
export type Note = typeof notes.$row;

export const canEdit = ({ access }: Status) => access === 'admin' || access === 'writer';

export const notesOf = (notebook: Notebook, { isTrashed = false } = {}) =>
  notebook.collection('notes').view({ where: { isTrashed }, orderBy: '-updatedAt' });

export const searchIn = (notebook: Notebook, search: string) =>
  notebook.collection('notes').view({ search, where: { isTrashed: false }, orderBy: '-updatedAt', limit: 50 });

export const photosOf = (notebook: Notebook, note: string) => notebook.collection('photos').view({ where: { note } });

/** A removed or locked-out device no longer knows the name of its own member. */
export const nameOf = ({ members, me }: Notebook, member: string) =>
  members.get(member)?.name ?? (member === me ? 'You' : 'Somebody');

/** Returns the text of a new note. Without a last line break, each editor would add its own. */
export function newBody(delta: object[] = [{ insert: '\n' }]): Doc {
  const doc = new Doc();
  doc.getText().applyDelta(delta);
  return doc;
}

/** Returns the ids of the notes that are left out, because a value of theirs has a wrong type. */
export async function findDamaged(notebook: Notebook): Promise<string[]> {
  return (await notebook.collection('notes').conflicts()).filter(({ invalid }) => invalid).map(({ id }) => id);
}

/** Brings such notes back, with their text and their photos. */
export function repair(notebook: Notebook, ids: readonly string[]): Promise<void> {
  const changes = { title: 'Repaired note', isTrashed: false };
  return notebook.collection('notes').updateMany(ids.map((id) => [id, changes]));
}

/** Returns the ids of deleted notes that have an edit which the deleting person has not seen. */
export async function findOrphanedEdits(notebook: Notebook): Promise<string[]> {
  return (await notebook.collection('notes').conflicts()).filter(({ deleted }) => deleted).map(({ id }) => id);
}

/** Inserts their ids again, which applies those edits. */
export async function recover(notebook: Notebook, ids: readonly string[]): Promise<void> {
  await notebook.collection('notes').insertMany(ids.map((id) => ({ id })));
}

export async function discardEdits(notebook: Notebook, ids: readonly string[]): Promise<void> {
  for (const id of ids) await deleteForever(notebook, id);
}

/** Deletes a note with its text and its photos, for all members. */
export async function deleteForever(notebook: Notebook, note: string): Promise<void> {
  const album = await notebook.collection('photos').find({ where: { note } });
  await notebook.transaction((tx) => {
    tx.collection('notes').delete(note);
    for (const { id } of album) tx.collection('photos').delete(id);
  });
}
