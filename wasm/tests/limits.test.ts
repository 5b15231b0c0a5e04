/** The limits of `docs/limits.md` that a call meets: each holds at its value, and not past it. */
import { add, assign, defineCollection, defineSchema, type GossipStore, increment, typed } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { skipTime } from './cards.js';
import { member } from './store.js';

const KIB = 1024;
const text = (length: number) => 'x'.repeat(length);
const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)]);
const names = (count: number) => Array.from({ length: count }, (_, n) => `f${n}`);

async function withRow(store: GossipStore, change: object) {
  await store.collection('c').insert({ id: 'i' }, { ifMissing: true });
  await store.collection('c').update('i', change);
}

async function withDeclaration(options: object) {
  const schema = defineSchema({ collections: { c: defineCollection(typed<{ f0: string }>(), options) } });
  return (await member({ schema })).collection('c');
}

const LIMITS: [name: string, limit: number, use: (store: GossipStore, size: number) => unknown][] = [
  ['a key', KIB, (store, size) => store.set(text(size), 1)],
  ['an id', 959, (store, size) => store.collection('c').insert({ id: text(size) })],
  ['a field, in the row c/i', KIB - 2 - 13, (store, size) => withRow(store, { [text(size)]: 1 })],
  ['a counter, in the row c/i', KIB - 2 - 28, (store, size) => withRow(store, { [text(size)]: increment(1) })],
  ['an element, in the field c/i/f', KIB - 3 - 15, (store, size) => withRow(store, { f: add(text(size)) })],
  ['a property, in the field c/i/f', KIB - 3 - 16, (store, size) => withRow(store, { f: assign({ [text(size)]: 1 }) })],
  ['the nesting of a value', 128, (store, size) => store.set('key', nested(size))],
  // Its encoding has five bytes more.
  ['a value', 16 * KIB * KIB - 5, (store, size) => store.set('key', text(size))],
  ['the name of a file', 300, (store, size) => store.set('key', new File(['x'], text(size)))],
  ['the type of a file', 300, (store, size) => store.set('key', new Blob(['x'], { type: text(size) }))],
  [
    'a count',
    Number.MAX_SAFE_INTEGER,
    (store, size) => store.increment(`${size}`, size - 1).then(() => store.increment(`${size}`, 1)),
  ],
  [
    'the writes of a transaction',
    65_536,
    (store, size) => store.transaction((tx) => names(size).forEach((key) => void tx.set(key, 1))),
  ],
  [
    'the reads of a transaction',
    65_536,
    (store, size) =>
      store.transaction(async (tx) => {
        await Promise.all(names(size).map((key) => tx.has(key)));
        tx.set('key', 1);
      }),
  ],
  // Its encoding with the channel has ten bytes more.
  ['a presence', 4 * KIB - 10, (store, size) => store.presence.set(text(size))],
  ['a value in `where`', KIB, (store, size) => store.collection('c').find({ where: { f: text(size) } })],
  ['a search', 1_000, async (_, size) => (await withDeclaration({ search: ['f0'] })).find({ search: text(size) })],
  ['the fields of a history', 32, (_, size) => withDeclaration({ history: names(size) })],
  ['the name of a member', 128, (store, size) => store.members.setName(text(size))],
];

it.for(LIMITS)('%s has up to %i', { timeout: 60_000 }, async ([, limit, use]) => {
  await use(await member(), limit);
  const past = member().then((store) => use(store, limit + 1));
  await expect(past).rejects.toMatchObject({ name: 'GossipStoreError', code: expect.not.stringMatching('Internal') });
});

it('undoes up to 100 steps', async () => {
  const store = await member();
  const rows = store.collection('c');
  for (const id of names(101)) await rows.insert({ id }).then(() => skipTime());
  for (let step = 0; step < 101 && store.canUndo; step += 1) await store.undo();
  expect(await rows.find()).toMatchObject([{ id: 'f0' }]);
});

it('refuses a file above 8 GiB before it reads it', async () => {
  // Node has no blob of that size.
  const file = Object.defineProperty(new Blob(['x']), 'size', { value: 8 * KIB ** 3 + 1 });
  await expect(member().then((store) => store.set('key', file))).rejects.toMatchObject({ code: 'TooLarge' });
});
