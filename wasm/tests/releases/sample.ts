/**
 * The store that each release has recorded. This module runs in Node and in a page. Its values
 * describe checked-in files, so they must never change.
 */
import { defineCollection, defineSchema, GossipStore, type OpenOptions, typed } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { yjs } from '@gossipstore/core/yjs';

export * as fields from './fields.js';
export { Account, GossipStore };

type Note = { title: string; likes?: number; tags?: Set<string>; style?: Record<string, string>; photo?: Blob };

export const schema = defineSchema({
  collections: { notes: defineCollection(typed<Note>(), { docs: { body: yjs } }) },
});

export type Sample = GossipStore<typeof schema>;

/** Two chunks and their index. */
export const PHOTO = 'a photo of the tram '.repeat(27_000);

export const VALUES = {
  null: null,
  boolean: true,
  numbers: [0, -0, -7, 1.5, 2 ** 53, Number.NaN],
  bigint: -(2n ** 70n),
  'text ✓': 'Grüße 🚋',
  date: new Date(1_800_000_000_000),
  bytes: new Uint8Array([0, 255]),
  floats: new Float64Array([0.1]),
  nested: { list: [{ deep: 1 }] },
  map: new Map([[1, 'one']]),
  set: new Set(['a', 2]),
  large: 'a value that is stored apart '.repeat(3_000),
};

/** The result of {@link read}, as the calls in `record.ts` promise it. */
export const CONTENTS = {
  values: describe({ ...VALUES, visits: 3, expiring: 'in a century' }),
  hasExpiry: true,
  notes: [
    {
      id: 'trip',
      titles: ['Faro', 'Porto'],
      likes: 5,
      tags: ['food', 'sea'],
      style: { color: 'red', size: 'large' },
      text: 'Take tram 28 at nine',
      photo: { name: 'tram.txt', type: 'text/plain', isIntact: true },
    },
  ],
};

export function open(options: OpenOptions): Promise<Sample> {
  return GossipStore.open('sample', { ...options, schema });
}

export async function join(link: string, options: OpenOptions): Promise<Sample> {
  const store = await GossipStore.join(link, { ...options, name: 'sample', schema });
  await store.synced();
  return store;
}

/** Returns all data but the key `unsent`, in a form that can leave a page. */
export async function read(store: Sample) {
  const values: Record<string, unknown> = {};
  for await (const [key, value] of store.entries()) if (key !== 'unsent') values[key] = value;
  const notes = (await store.collection('notes').find()).map(async ({ id, likes, style, photo, ...note }) => ({
    id,
    titles: note.conflicts.title?.map(({ value }) => value).sort(),
    likes,
    tags: [...(note.tags ?? [])].sort(),
    style,
    text: await note.body.text(),
    photo: photo && { name: photo.name, type: photo.type, isIntact: (await photo.text()) === PHOTO },
  }));
  const hasExpiry = (await store.expiresAt('expiring')) !== undefined;
  return { values: describe(values), hasExpiry, notes: await Promise.all(notes) };
}

/** Downloads the file, and closes the store with one write that only this device has. */
export async function closeWithUnsentWrite(store: Sample): Promise<void> {
  await read(store);
  await store.disconnect();
  await store.set('unsent', store.me);
  await store.close();
}

/** Replaces sets and maps, which Playwright cannot pass on, by their type and their items. */
function describe(values: Record<string, unknown>) {
  const plain = (value: unknown) => (value instanceof Set || value instanceof Map ? [`${value}`, ...value] : value);
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, plain(value)]));
}
