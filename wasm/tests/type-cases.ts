// biome-ignore-all lint/style/noNonNullAssertion: only the types matter.
// Code that must compile, and code that must not. It is never run; `types.test.ts` reads the
// errors.
import {
  add,
  assign,
  confirmed,
  defineCollection,
  defineSchema,
  GossipStore,
  increment,
  LRUCache,
  type StoredFile,
  typed,
} from '@gossipstore/core';
import { useDoc, useField, useStatus, useStore, useView } from '@gossipstore/core/react';
import { yjs } from '@gossipstore/core/yjs';
import { Doc } from 'yjs';
import { z } from 'zod';

const noteRows = defineCollection(z.object({ heading: z.string(), pinned: z.boolean(), tags: z.set(z.string()) }), {
  defaults: { pinned: false, tags: new Set() },
  docs: { body: yjs },
});
const photos = defineCollection(z.object({ note: z.string(), file: z.file() }));
const notebook = defineSchema({ collections: { notes: noteRows, photos }, keys: typed<{ title: string }>() });
type Note = typeof noteRows.$row;
type Notebook = GossipStore<typeof notebook>;

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function is<Expected>(): <Actual>(
  value: Actual,
  ...wrong: Same<Actual, Expected> extends true ? [] : [never]
) => void;

{
  // The README's first example, unchanged.
  const store = await GossipStore.openLink(location, { name: 'shopping', relays: ['ws://localhost:9091'] });
  const items = store.collection<{ text: string }>('items');
  const list = document.body.appendChild(document.createElement('pre'));
  items.view().subscribe((rows) => {
    list.textContent = rows.map(({ text }) => text).join('\n');
  });
  document.onclick = () => items.insert({ text: prompt('Add an item') ?? '' });
  console.log(await store.link()); // open this link in another browser: both share the list

  // Keys and rows need no schema.
  new LRUCache<string, object>({ maxItems: 100, maxMemoryBytes: 1024 }).set('key', { name: 'John' });
  await store.set('milk', { qty: 2 });
  await store.setMany([['a', 1]]);
  await store.increment('visits');
  await store.update<number>('version', (n = 0) => n + 1);
  is<string | undefined>()(await store.get<string>('name'));
  store.collection('anything').insert({ a: 1 });
  await store.collection('anything').update('id', { a: increment(1), b: undefined });
  await store.collection('anything').find({ where: { a: { gt: 1 }, b: { has: 'x' } }, orderBy: '-a' });
  // @ts-expect-error `text` is required
  items.insert({});
  // @ts-expect-error options belong to the schema
  store.collection('items', { defaults: {} });
  // @ts-expect-error it must say whom it reaches
  store.clear();
}

const cards = defineCollection(
  typed<{
    title: string;
    likes: number;
    labels: string[];
    due: Date | null;
    note?: string;
    files: Record<string, StoredFile>;
  }>(),
  { defaults: { likes: 0, labels: [], due: null, files: {} }, indexes: [['due', '-likes']] },
);
const schema = defineSchema({
  collections: { cards, people: defineCollection(z.object({ name: z.string(), age: z.number().default(0) })) },
  keys: typed<{ title: string; [vote: `vote/${string}`]: number }>(),
  presence: z.object({ x: z.number() }),
});
const board = await GossipStore.open('board', { schema });
const [a, b] = [
  await GossipStore.open('a', { schema: notebook }),
  await GossipStore.join('link', { schema: notebook }),
];
const [rows, notes] = [board.collection('cards'), a.collection('notes')];
const [card, note] = [(await rows.get('id'))!, (await notes.get('id'))!];

// Schemas.
is<Notebook>()(b);
is<Date | null>()(card.due);
is<readonly string[]>()(card.labels);
is<StoredFile>()((await a.collection('photos').get('id'))!.file);
is<number>()((await board.collection('people').get('id'))!.age);
is<number>()(board.presence.others.current[0]!.value.x);
board.collection('people').insert({ name: 'Ada' });
// biome-ignore lint/suspicious/noExplicitAny: a library takes stores of all schemas.
export const anyStore: GossipStore<any> = board;
// @ts-expect-error no such collection
board.collection('card');
// @ts-expect-error a declared store allows no cast
board.collection<{ x: 1 }>('cards');
// @ts-expect-error the schema is forgotten
export const withoutSchema = (): Promise<Notebook> => GossipStore.open('x', {});
// @ts-expect-error the same for a link
export const joinedWithoutSchema = (): Promise<Notebook> => GossipStore.join('x');
// @ts-expect-error another kind of store
export const wrongKind: Notebook = board;
// @ts-expect-error a default of another type
defineCollection(typed<{ n: number }>(), { defaults: { n: '' } });
// @ts-expect-error a default of no field
defineCollection(typed<{ n: number }>(), { defaults: { n: 0, m: 0 } });
// @ts-expect-error an index of no field
defineCollection(typed<{ n: number }>(), { indexes: [['m']] });
// @ts-expect-error the conversion returns another type
defineCollection(typed<{ n: number }>(), { upgrade: { n: { text: (text: string) => text } } });
// @ts-expect-error a reserved name
defineCollection(typed<{ id: string }>());
// @ts-expect-error a presence of another type
board.presence.set({ x: '1' });
// @ts-expect-error rows are frozen
note.tags.add('x');

// Keys.
is<string | undefined>()(await board.get('title'));
is<number | undefined>()(board.view('vote/ada').current);
is<ReadonlyMap<string, number>>()(board.view({ prefix: 'vote/' }).current);
for await (const [, value] of board.entries()) is<string | number>()(value);
await board.increment('vote/ada');
await board.setMany([
  ['title', 'Trip'],
  ['vote/ben', 1],
]);
// @ts-expect-error no such key
board.get('titel');
// @ts-expect-error a value of another type
board.set('title', 1);
// @ts-expect-error the same in a batch
board.setMany([['title', 1]]);
// @ts-expect-error no number
board.increment('title');
// @ts-expect-error declared keys allow no cast
board.get<Date>('title');

// Writes.
is<string>()(rows.insert({ title: '' }).id);
is<string>()((await rows.insert({ id: 'seed', title: '' }, { ifMissing: true })).id);
await rows.update('id', { likes: increment(1), note: undefined, due: undefined, files: assign({ a: new Blob() }) });
await rows.update('id', ({ title }) => ({ title: title.trim() }));
await rows.update('id', {} as Partial<{ title: string; likes: number }>);
await rows.update(card.id, (row) => ({ ...row, title: 'b' }));
await rows.update(card.id, { title: confirmed('b') });
await rows.form(card).save({ ...card, title: 'b' });
await notes.form(note).save(note);
// @ts-expect-error a copy of the row
rows.update(card.id, { ...card, title: 'b' });
// @ts-expect-error a copy of the row
notes.upsert(note.id, note);
// @ts-expect-error a copy of the row
rows.updateMany([[card.id, { ...card, title: 'b' }]]);
// @ts-expect-error a number is no title
rows.update(card.id, { title: confirmed(1) });
// @ts-expect-error plain keys take no validator
defineSchema({ keys: z.object({ title: z.string() }) });
await notes.insert({ ...note, id: undefined });
await b.collection('notes').insert(note);
await b.collection('photos').insertMany(await a.collection('photos').find());
await a.transaction((tx) => tx.collection('notes').update('id', { tags: add('x') }));
// @ts-expect-error `title` has no default
rows.insert({ likes: 1 });
// @ts-expect-error it may create the row
rows.upsert('id', { likes: increment(1) });
// @ts-expect-error no such field
rows.insert({ title: '', titel: '' });
// @ts-expect-error no such field
rows.update('id', { title: '', titel: '' });
// @ts-expect-error it removes a required field
rows.update('id', { title: undefined });
// @ts-expect-error no number
rows.update('id', { title: increment(1) });
// @ts-expect-error an element of another type
notes.update('id', { tags: add(1) });
// @ts-expect-error the result is no id
rows.get(rows.insert({ title: '' }));

// Documents.
notes.insert({ heading: '', body: new Doc() });
is<Doc>()((await note.body.open()).doc);
is<string>()(await note.body.text());
defineCollection(typed<object>(), { docs: { page: yjs } });
// @ts-expect-error a document is edited, not replaced
notes.update('id', { body: new Doc() });
// @ts-expect-error no text
notes.insert({ heading: '', body: 'text' });
// @ts-expect-error queries do not see documents
notes.find({ orderBy: 'body' });

// Queries.
rows.find({
  where: { labels: { has: 'a' }, title: { startsWith: 'A' }, due: null },
  orderBy: ['-likes', 'title'],
  locale: 'sv',
});
rows.find({ where: { labels: { has: { in: ['a', 'b'] } }, updatedAt: { lt: new Date() } } });
// @ts-expect-error it would match nothing
notes.find({ where: { tags: 'a' } });
// @ts-expect-error no text
rows.find({ where: { likes: { startsWith: '1' } } });
// @ts-expect-error no set
rows.find({ where: { title: { has: 'a' } } });
// @ts-expect-error no such field
rows.find({ orderBy: ['title', '-nope'] });

// React.
declare const name: string | undefined;
const { data: book } = useStore(name, (name) => GossipStore.open(name, { schema: notebook }));
const list = useView(book?.collection('notes').view());
is<Notebook | undefined>()(book);
is<Note | undefined>()(useView(book?.collection('notes').row(name)).data);
is<Doc | undefined>()(useDoc(list.data?.[0]?.body).data?.doc);
is<boolean | undefined>()(useStatus(book)?.arrived);
if (!list.loading && !list.error) is<readonly Note[]>()(list.data);
useField(book?.collection('notes'), undefined, 'heading');
// @ts-expect-error it may be loading
list.data.length;
// @ts-expect-error no text
useField(notes, note, 'pinned');
// @ts-expect-error the address may lead to no store
(await GossipStore.openLink(location)).name;
