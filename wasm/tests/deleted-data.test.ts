/** Deleted and replaced values are in no backup, and on the disk of no newcomer. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { assign, GossipStore, remove } from '@gossipstore/core';
import { addMember } from '@gossipstore/core/testing';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Relay } from './accounts.js';
import { skipTime } from './cards.js';
import { failure, meet, member, open, temporaryFolder } from './store.js';

const SECRET = 'door code 4711';

const notesOf = (store: GossipStore) => store.collection<Record<string, unknown>>('notes');

const CASES: [string, object, Record<string, unknown>][] = [
  ['a removed initial value', { note: SECRET }, { note: undefined }],
  ['a replaced initial value', { note: SECRET }, { note: 'none' }],
  ['a removed property', { door: { code: SECRET, floor: 2 } }, { door: assign({ code: undefined }) }],
  ['a removed element', { tags: new Set([SECRET, 'home']) }, { tags: remove(SECRET) }],
];

/** Backups and folders compress only longer texts. */
const hasSecret = async (backup: Blob) => Buffer.from(await backup.arrayBuffer()).includes(SECRET);

const textOf = (directory: string) =>
  globSync('**/*', { cwd: directory, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'))
    .join();

describe.each(CASES)('%s', (_, initial, changes) => {
  it('is in no backup, and returns by an undo', async () => {
    const store = await open();
    await notesOf(store).insert({ id: 'r', ...initial });
    expect(await hasSecret(await store.export())).toBe(true);
    await skipTime();
    await notesOf(store).update('r', changes);
    expect(await hasSecret(await store.export())).toBe(false);
    await store.undo();
    expect(await notesOf(store).get('r')).toMatchObject(initial);
  });

  it('goes without a change of its row if a writer has replaced it', async () => {
    const owner = await member();
    await using writer = await addMember(owner, { connected: false });
    await notesOf(owner).insert({ id: 'r', ...initial });
    await meet(owner, writer);
    await notesOf(writer).update('r', changes);
    await meet(owner, writer);
    const before = await notesOf(owner).get('r');
    expect(await hasSecret(await owner.export())).toBe(false);
    expect(await notesOf(owner).get('r')).toEqual(before);
  });
});

it.each([undefined, { floor: 4 }, assign({ code: 'none' })])(
  'a property that a form has left untouched is in no backup after the change %j',
  async (door) => {
    const store = await open();
    const notes = notesOf(store);
    await notes.insert({ id: 'r', door: { code: SECRET, floor: 2 } });
    await notes.form((await notes.get('r')) as never).save({ door: { code: SECRET, floor: 3 } });
    await skipTime();
    await notes.update('r', { door });
    expect(await hasSecret(await store.export())).toBe(false);
  },
);

it.each([{}, { public: true }])('shows no deleted note to the holder of a link with %o', async (terms) => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const options = { relays: [relay.url], connection: 'own' } as const;
  await using owner = await GossipStore.open(crypto.randomUUID(), { ...options, storage: 'memory' });
  const earlier = await owner.link();
  await notesOf(owner).insertMany([
    { id: 'deleted', text: SECRET.padEnd(900) },
    ...CASES.map(([id, initial]) => ({ id, ...initial })),
  ]);
  await owner.synced();
  await notesOf(owner).delete('deleted');
  for (const [id, , changes] of CASES) await notesOf(owner).update(id, changes);
  const link = await owner.link(terms);
  expect(link).not.toBe(earlier);
  await owner.synced();
  await owner.close();

  const directory = temporaryFolder();
  await using newcomer = await GossipStore.join(link, { ...options, storage: { directory } });
  await expect.poll(() => notesOf(newcomer).count()).toBe(CASES.length);
  await newcomer.close();
  expect(textOf(directory)).toContain('home');
  expect(textOf(directory)).not.toContain(SECRET);
});

it('lets only an admin bring pruned rows into a store that has none', async () => {
  const source = await open();
  await notesOf(source).insert({ id: 'r', note: SECRET, floor: 2 });
  await notesOf(source).update('r', { note: undefined });
  const backup = await source.export();
  const owner = await member();
  await using writer = await addMember(owner, { connected: false });
  await meet(owner, writer);
  await failure('NotAllowed', () => writer.import(backup));
  await owner.import(backup);
  await meet(owner, writer);
  expect(await notesOf(writer).get('r')).toMatchObject({ floor: 2 });
});
