/**
 * The store with every kind of field, which each release has recorded in its folder `fields`. This
 * module runs in Node and in a page. Its values describe checked-in files, so they never change.
 */
import { defineCollection, defineSchema, GossipStore, type OpenOptions, typed } from '@gossipstore/core';

type Item = { stock: number; labels: Set<string> };

export const schema = defineSchema({
  collections: {
    cards: defineCollection(typed<Record<string, unknown>>()),
    items: defineCollection(typed<Item>(), { defaults: { stock: 10, labels: new Set(['new']) } }),
  },
});

export type Fields = GossipStore<typeof schema>;

/** Three chunks, so that a relay gets it in several parts. */
export const VIDEO = 'a video of the tram '.repeat(54_000);

export const LONG = 'too long for the head of a row '.repeat(10);

/** The result of {@link read}, as the calls in `record-fields.ts` promise it. */
export const CONTENTS = {
  title: 'Every field',
  isVideoIntact: true,
  hasExpiry: true,
  cards: {
    counters: { initial: 15, added: 4, reset: 8, undone: 2 },
    expiring: { title: 'in a century' },
    files: { photo: 'file: photo', album: { name: 'trams', front: 'file: front', back: 'file: back' } },
    objects: { style: { color: 'red', size: 1 }, added: { side: 'left' }, replaced: { a: 1, b: 2 } },
    replaced: { title: 'tea' } as Record<string, unknown>,
    restored: { title: 'back', likes: 3, style: { color: 'blue' } },
    seeded: { title: 'own', done: false },
    sets: { tags: ['Set', 'b', 'c'], numbers: ['Set', 1.5, 2], emptied: ['Set'] },
    upserted: { title: 'created' },
    values: { kept: LONG, shortened: 'short', added: true, date: new Date(1_800_000_000_000) },
  },
  items: { milk: { stock: 7, labels: ['Set', 'cold', 'new'] }, salt: { stock: 10, labels: ['Set', 'new'] } },
  conflicts: {
    deleted: { title: ['too late'] },
    objects: { added: [{ side: 'left' }, { side: 'right' }] },
  } as Record<string, unknown>,
};

export function open(options: OpenOptions): Promise<Fields> {
  return GossipStore.open('fields', { ...options, schema });
}

export async function join(link: string, options: OpenOptions): Promise<Fields> {
  const store = await GossipStore.join(link, { ...options, name: 'fields', schema });
  await store.synced();
  return store;
}

/** Returns all data but the keys of the tabs, in a form that can leave a page. */
export async function read(store: Fields) {
  const rowsOf = async (name: 'cards' | 'items') => {
    const rows = (await store.collection(name).find()) as { id: string }[];
    const fields = rows.map(({ id, ...row }) => [id, omit(row, 'conflicts', 'updatedAt', 'updatedBy')]);
    return describe(Object.fromEntries(fields));
  };
  const conflicts = (await store.collection('cards').conflicts()).map(({ id, fields }) => {
    const values = Object.entries(fields).map(([name, all = []]) => [name, all.map(({ value }) => value)]);
    return [id, Object.fromEntries(values)];
  });
  return {
    title: await store.title.ready,
    isVideoIntact: (await ((await store.get('video')) as Blob).text()) === VIDEO,
    hasExpiry: (await store.collection('cards').expiresAt('expiring')) !== undefined,
    cards: await rowsOf('cards'),
    items: await rowsOf('items'),
    conflicts: Object.fromEntries(conflicts),
  };
}

function omit(row: object, ...names: string[]) {
  return Object.fromEntries(Object.entries(row).filter(([name]) => !names.includes(name)));
}

/** Replaces sets and files, which Playwright cannot pass on, by their type and their contents. */
async function describe(value: unknown): Promise<unknown> {
  if (value instanceof Set) return ['Set', ...[...value].sort()];
  if (typeof value !== 'object' || value === null || value instanceof Date) return value;
  if ('stream' in value) return `file: ${await (value as Blob).text()}`;
  const entries = Object.entries(value).map(async ([name, property]) => [name, await describe(property)]);
  return Object.fromEntries(await Promise.all(entries));
}
