/** Files as values and fields. Their way through mailboxes is tested in `net` and `tests/e2e`. */
import { readFileSync } from 'node:fs';
import {
  assign,
  defineCollection,
  defineSchema,
  GossipStore,
  increment,
  type StoredFile,
  typed,
} from '@gossipstore/core';
import { connect, createNetwork, type Network } from '@gossipstore/core/testing';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { decodeValue, encodeValue } from '../ts/data/codec/codec.js';
import { areEqualBytes } from '../ts/data/codec/equal.js';
import { collect, failure, lastingStorage, meet, member, open, withRows } from './store.js';

const CHUNK = 512 * 1024;

const contents = (length: number) => Uint8Array.from({ length }, (_, at) => at % 251);
const photo = (length = 3) => new File([contents(length)], 'a.jpg', { type: 'image/jpeg', lastModified: 5 });
const read = async (store: GossipStore, key: string) => (await store.get(key)) as StoredFile;
const same = async (file: Pick<StoredFile, 'bytes'>, bytes: Uint8Array) => areEqualBytes(await file.bytes(), bytes);

/** Returns a file whose bytes can be read only after `release`. */
function slowFile(): { file: File; release: () => void } {
  let release = () => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  const file = photo();
  const slice = () => ({ arrayBuffer: () => released.then(() => file.arrayBuffer()) });
  return { file: Object.assign(file, { slice }), release };
}

it.each([0, 1, CHUNK, CHUNK + 1, 5 * CHUNK - 1])('keeps a file of %i bytes over a restart', async (length) => {
  const options = { storage: lastingStorage(), relays: [] };
  const before = await open(options, 'files');
  void before.set('photo', photo(length));
  await before.close();
  const store = await open(options, 'files');
  const file = await read(store, 'photo');
  expect({ ...file }).toEqual({ '~file': true, name: 'a.jpg', type: 'image/jpeg', size: length, lastModified: 5 });
  expect(await same(file, contents(length))).toBe(true);
  expect(await file.blob()).toMatchObject({ type: 'image/jpeg', size: length });
  expect(store.status).toMatchObject({ sync: 'offline', files: { pending: 1, pendingBytes: length } });
});

it('refuses a file of a forgotten store in the next one of the same name and member', async () => {
  const options = { storage: lastingStorage() };
  const before = await member(options, 'files');
  await before.set('photo', photo());
  const file = await read(before, 'photo');
  await before.forget({ discard: true });
  const store = await member(options, 'files');
  await failure('Forgotten', () => store.set('photo', file));
  expect(await store.has('photo')).toBe(false);
});

it('reads the reference of the golden vectors', () => {
  const { reference } = JSON.parse(
    readFileSync(new URL('../../core/tests/vectors/files.json', import.meta.url), 'utf8'),
  );
  const file = decodeValue(Buffer.from(reference, 'hex'));
  expect(file).toMatchObject({ name: 'a.txt', type: 'text/plain', size: 5, lastModified: 1_700_000_000_000 });
  expect(Buffer.from(encodeValue(file, 0)).toString('hex')).toBe(reference);
});

it('fetches only the chunks that are read, with progress and cancel', async () => {
  const [ada, ben] = [await member(), await member()];
  const bytes = contents(12 * CHUNK);
  await ada.set('film', new Blob([bytes]));
  await meet(ada, ben);
  const film = await read(ben, 'film');
  await failure('FileUnavailable', () => film.text());
  await connect(ada, ben);
  expect(await same(film.slice(CHUNK - 5, -1).slice(2, 12), bytes.subarray(CHUNK - 3, CHUNK + 7))).toBe(true);
  await ben.synced();
  expect(ben.status.files.bytes).toBeLessThan(2.01 * CHUNK);

  const abort = new AbortController();
  await expect(film.blob({ signal: abort.signal, onProgress: () => abort.abort('enough') })).rejects.toBe('enough');
  const progress: number[] = [];
  const pieces = await collect(film.stream({ onProgress: (done, total) => progress.push(done / total) }) as never);
  expect(await same(new Blob(pieces as BlobPart[]), bytes)).toBe(true);
  expect([progress.length, progress.at(-1)]).toEqual([12, 1]);
  await ben.close();
  await failure('Closed', () => film.text());
});

it('shares the bytes of a copy in one store, and copies those of a slice and for another store', async () => {
  const [store, other] = [await open(), await open()];
  await store.set('a', photo(2 * CHUNK));
  const file = await read(store, 'a');
  await store.setMany([
    ['n', 1],
    ['b', file],
    ['end', file.slice(-3)],
  ]);
  await other.set('c', file);
  expect((await read(store, 'b')).id).toBe(file.id);
  await expect.poll(() => store.status.files.pendingBytes).toBe(2 * CHUNK + 3);
  expect(await same(await read(store, 'end'), contents(2 * CHUNK).slice(-3))).toBe(true);
  await store.close();
  expect(await same(await read(other, 'c'), contents(2 * CHUNK))).toBe(true);
});

it('gives readable files in views, changes, siblings, iterators and transactions', async () => {
  const [ada, ben] = [await member(), await member()];
  const [view, changes] = [ben.view('a'), ben.changes()];
  await connect(ada, ben);
  await ada.transaction((tx) => tx.set('a', new Blob(['text'])));
  await Promise.all([ada.synced(), ben.synced()]);
  const files = [
    view.current,
    (await changes.next()).value?.value,
    (await ben.getSiblings('a')).values[0]?.value,
    (await ben.getMany(['a']))[0],
    (await ben.toArray())[0]?.[1],
    (await collect(ben.entries()))[0]?.[1],
    await ben.transaction((tx) => tx.get('a')),
  ] as StoredFile[];
  expect(await Promise.all(files.map((file) => file.text()))).toEqual(files.map(() => 'text'));
});

describe('while a file is being added', () => {
  it('views show it, other keys and rows pass, and its own key waits', async () => {
    const store = await open();
    const cards = store.collection('cards');
    const [view, { file, release }] = [store.view<StoredFile>('a'), slowFile()];
    const order: string[] = [];
    const calls = {
      file: store.set('a', file),
      read: store.get<StoredFile>('a').then((file) => expect(file?.name).toBe('a.jpg')),
    };
    const shown = view.current;
    cards.insert({ id: 'r', photo: file });
    const later = [store.set('a', 'later'), cards.update('r', { title: 'later' })];
    for (const [name, call] of Object.entries(calls)) void call.then(() => order.push(name));
    await Promise.all([store.set('b', 1), cards.upsert('s', {}), store.get('b')]);
    expect([order, shown?.name, view.current, store.status.pending > 0]).toEqual([[], 'a.jpg', 'later', true]);
    release();
    await Promise.all([...Object.values(calls), ...later]);
    expect([await store.get('a'), await cards.get('r')]).toMatchObject([
      'later',
      { title: 'later', photo: { size: 3 } },
    ]);
  });

  it('a failure rejects only its own write', async () => {
    const store = await open();
    await store.set('a', 'before');
    const view = store.view('a');
    const broken = Object.assign(photo(), { slice: () => ({ arrayBuffer: () => Promise.reject(new Error('gone')) }) });
    const [failed, value] = [failure('InvalidFile', () => store.set('a', broken)), store.get('a')];
    await Promise.all([failed, store.set('b', 1)]);
    expect([await value, await view.ready]).toEqual(['before', 'before']);
  });
});

it('a file that cannot be read fails only its own update, also with a validator', async () => {
  const schema = z.object({ photo: z.file().optional(), likes: z.number().optional() });
  const { rows } = await withRows(await member(), defineCollection(schema));
  await rows.insertMany([{ id: 'a' }, { id: 'b' }]);
  const broken = Object.assign(photo(), { slice: () => ({ arrayBuffer: () => Promise.reject(new Error('gone')) }) });
  const like = () => rows.update('b', { likes: increment(1) });
  await Promise.all([like(), failure('InvalidFile', () => rows.update('a', { photo: broken as never })), like()]);
  expect([(await rows.get('a'))?.photo, (await rows.get('b'))?.likes]).toEqual([undefined, 2]);
});

it('leads from an insert with a file in an object to `upsert` with `assign`', async () => {
  const rows = (await member()).collection('rows');
  const more = { a: new Blob(['a']) };
  for (const refused of [more, assign(more)]) {
    const { message } = await failure('ValueNotStorable', () => rows.insert({ id: 'r', more: refused }));
    expect(message).toContain('`update` or `upsert`');
  }
  await rows.upsert('r', { more: assign(more) });
  expect(await rows.get('r')).toMatchObject({ more: { a: { size: 1 } } });
});

it('takes files as fields and by `assign`, with a schema, conflicts and undo', async () => {
  const schema = z.object({
    photo: z.file().max(5).optional(),
    more: z.any().optional(),
  });
  const [ada, ben] = [await member(), await member()];
  type Card = { photo?: StoredFile; more?: Record<string, StoredFile> };
  const checked = await open(
    { storage: 'memory', schema: defineSchema({ collections: { cards: defineCollection(schema) } }) },
    ada.name,
  );
  const cards = checked.collection('cards');
  await failure('InvalidRow', () => cards.insert({ photo: new Blob(['too long']) }));
  cards.insert({ id: 'r', photo: new Blob(['first']) });
  await cards.update('r', { more: assign({ a: new Blob(['a']), b: new Blob(['b']) }) });
  await connect(ada, ben).then(async (separate) => {
    await Promise.all([ada.synced(), ben.synced()]);
    expect(await (await ben.collection<Card>('cards').get('r'))?.more?.b?.text()).toBe('b');
    separate();
  });
  await ben.collection<Card>('cards').update('r', { photo: new Blob(['Ben']) });
  await cards.update('r', { photo: new Blob(['Ada']) });
  await connect(ada, ben);
  await Promise.all([ada.synced(), ben.synced()]);
  const texts = (await cards.get('r'))?.conflicts.photo?.map(({ value }) => value?.text()) ?? [];
  expect((await Promise.all(texts)).sort()).toEqual(['Ada', 'Ben']);
  await ben.collection('cards').delete('r');
  await ben.undo();
  await ben.undo();
  expect(await (await ben.collection<Card>('cards').get('r'))?.more?.a?.text()).toBe('a');
});

it('refuses a file where the engine would not find it', async () => {
  const store = await open();
  const cards = store.collection('cards');
  await cards.upsert('r', {});
  for (const call of [
    () => store.set('a', { file: photo() }),
    () => store.setMany([['a', [photo()]]]),
    () => cards.insert({ all: [photo()] }),
    () => cards.update('r', { all: { a: { b: photo() } } }),
    () => cards.update('r', { all: assign({ a: [photo()] }) }),
    () => defineCollection(typed<{ photo: Blob }>(), { defaults: { photo: photo() } }),
    () => store.presence.set(photo()),
    () => store.set('a', new File([], 'n'.repeat(301))),
  ]) {
    await failure('ValueNotStorable', call);
  }
  for (const files of [5, 'none', {}, null, { maxBytes: -1 }]) {
    await failure('InvalidOptions', () => GossipStore.open('x', { files: files as never }));
  }
});

it('passes files over a simulated network', async () => {
  const network = createNetwork({ seed: 1 });
  const [ada, ben] = [await network.add(), await network.add()];
  void ada.set('a', photo(2 * CHUNK));
  await ada.synced();
  expect(await same(await read(ben, 'a'), contents(2 * CHUNK))).toBe(true);
  await network.close();
});

it('keeps a deleted file while a writer is away who has not written before', async () => {
  const network = createNetwork({ seed: 1 });
  const [ada, ben] = [await network.add(), await network.add()];
  await ada.set('original', photo());
  await network.settle();
  network.cut(ada, ben);
  await network.run(ben.set('copy', await read(ben, 'original')));
  await ada.delete('original');
  await network.advance(26 * 3_600_000);
  network.heal();
  await network.settle();
  expect(await network.run(same(await read(ada, 'copy'), contents(3)))).toBe(true);
  await network.close();
});

it.each([
  [
    'deletes',
    'it is alone',
    (_: Network, { members }: GossipStore) => members.revoke(members.invitations[0]?.id ?? ''),
  ],
  ['deletes', 'it is in sync', (network: Network) => network.add()],
  ['keeps', 'a writer may have joined by an invitation', async () => {}],
])('a device %s a file a day after its last reference if %s', async (expected, _, prepare) => {
  const network = createNetwork({ seed: 1 });
  const ada = await network.add();
  await network.run<unknown>(prepare(network, ada));
  await ada.set('file', photo());
  const file = await read(ada, 'file');
  await ada.delete('file');
  await network.advance(26 * 3_600_000);
  const bytes = network.run(file.bytes());
  await (expected === 'keeps' ? bytes : failure('FileUnavailable', () => bytes));
  await network.close();
});

it.each([
  ['text/html'],
  ['image/svg+xml'],
  ['application/xhtml+xml'],
  ['text/xsl'],
  ['multipart/x-mixed-replace'],
  [''],
  ['image/png,text/html'],
  ['image/png;a=b,text/html', 'image/png'],
  ['text/plain; charset=utf-8', 'text/plain;charset=utf-8'],
  ['video/webm;codecs=vp9', 'video/webm;codecs=vp9'],
])(
  'gives the blob of a file of type "%s" no type that runs scripts',
  async (type, safe = 'application/octet-stream') => {
    const store = await member();
    await store.set('file', new Blob(['<script></script>'], { type }));
    const file = (await store.get('file')) as StoredFile;
    expect((await file.blob()).type).toBe(safe);
    expect((await file.blob({ allowScripts: true })).type).toBe(type);
  },
);

it('stores a long slice that begins inside a chunk', async () => {
  const store = await open();
  await store.set('a', photo(2 * CHUNK));
  await store.set('b', (await read(store, 'a')).slice(44));
  expect(await same(await read(store, 'b'), contents(2 * CHUNK).slice(44))).toBe(true);
});
