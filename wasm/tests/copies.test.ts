/** Rows that are written back, copied and moved. */
import { assign, defineCollection, defineSchema } from '@gossipstore/core';
import { vector } from '@gossipstore/core/inspect';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { editor, type Notebook, noteOf, schema, textOf } from './notes.js';
import { errorsOf, failure, open } from './store.js';

const notebook = () => open({ schema, storage: 'memory', relays: [] });

async function filled() {
  const store = await notebook();
  const notes = store.collection('notes');
  await notes.insert({ id: 'r', photo: new Blob(['photo']) });
  await notes.update('r', { files: assign({ a: new Blob(['a']), count: 1 }) });
  const note = await noteOf(store);
  const { text } = await editor(store);
  text.insert(0, 'text');
  return { store, notes, note, text };
}

async function expectWhole(store: Notebook, id = 'r', text = 'text') {
  const { photo, files } = await noteOf(store, id);
  expect([
    await photo?.text(),
    await (files?.a as typeof photo)?.text(),
    files?.count,
    await textOf(store, id),
  ]).toEqual(['photo', 'a', 1, text]);
}

it('writes nothing for a row with files in an object, and keeps them when the object changes', async () => {
  const { store, notes, note } = await filled();
  const before = await vector(store);
  await notes.form(note).save(note);
  expect(await vector(store)).toEqual(before);
  await notes.update('r', { files: assign({ b: 2 }) });
  const other = await notebook();
  await other.import(await store.export());
  await expectWhole(other);
});

it('moves a row without `await`, with the letters of this turn', async () => {
  const target = await notebook();
  const view = target.collection('notes').row('r');
  const { store, notes, note, text } = await filled();
  text.insert(4, '!');
  void target.collection('notes').insert(note);
  await notes.delete('r');
  await store.close();
  await expectWhole(target, 'r', 'text!');
  expect(await view.current?.photo?.text()).toBe('photo');
});

it.each(['clear', 'forget'] as const)('moves a row without `await` before %s', async (method) => {
  const target = await notebook();
  const { store, note } = await filled();
  void target.collection('notes').insert(note);
  await (method === 'clear' ? store.clear({ everywhere: true }) : store.forget({ discard: true }));
  await expectWhole(target);
});

it('takes no move into a store whose `forget` waits for a copy', async () => {
  const [forgotten, kept] = [await filled(), await filled()];
  void kept.notes.insert({ ...forgotten.note, id: 'saved' });
  await Promise.all([
    forgotten.store.forget({ discard: true }),
    failure('Forgotten', () => forgotten.notes.insert({ ...kept.note, id: 'lost' })),
    failure('Forgotten', () => kept.notes.delete('r')),
  ]);
  for (const id of ['r', 'saved']) await expectWhole(kept.store, id);
});

it.each(['delete', 'clear'] as const)('does not hang in %s while a view waits to show the copy', async (method) => {
  const { store, notes, note } = await filled();
  await notes.insertMany(Array.from({ length: 100 }, (_, n) => ({ id: `z${n}` })));
  const view = notes.view({ limit: 2, count: true });
  view.subscribe(() => {});
  await view.ready;
  void notes.insert({ ...note, id: 'moved' });
  await (method === 'clear' ? store.clear({ everywhere: true }) : notes.delete('r'));
  expect(view.total).toBe(method === 'clear' ? 0 : 101);
});

it('copies inside a transaction, and by an app that does not know the document', async () => {
  const { store, note } = await filled();
  await store.transaction((tx) => [
    tx.collection('notes').insert({ ...note, id: 'moved' }),
    tx.collection('notes').delete('r'),
  ]);
  const untyped = (await open({ storage: 'memory' }, store.name)).collection('notes');
  await expectWhole(store, (await untyped.insert({ ...(await untyped.get('moved')), id: undefined })).id);
});

it.each(['delete', 'deleteMany', 'transaction', 'clear', 'restore', 'forget'] as const)(
  'keeps the source of a failed copy from %s',
  async (method) => {
    const { store, notes, note } = await filled();
    const other = await notebook();
    const target = other.collection('notes');
    await target.insert({ id: 'r' });
    const empty = await (await notebook()).export();
    const remove = {
      clear: () => store.clear({ everywhere: true }),
      restore: () => store.restore(empty, { fromOtherStore: true }),
      forget: () => store.forget({ discard: true }),
      delete: () => notes.delete('r'),
      deleteMany: () => notes.deleteMany(['r']),
      transaction: () => store.transaction((tx) => tx.collection('notes').delete('r')),
    }[method];
    const copies = [
      () => target.insert(note),
      () => target.insert({ id: 'r', files: note.files ?? {} }),
      () => target.insertMany([{ ...note }]),
      () => other.transaction((tx) => void tx.collection('notes').insert(note)),
      () => store.transaction((tx) => void tx.collection('notes').insert(note)),
    ];
    for (const copy of copies) await Promise.all([failure('RowExists', copy), failure('RowExists', remove)]);
    await expectWhole(store);
  },
);

it('copies what another version of the app needs, and this one does not show', async () => {
  const rows = defineCollection(z.object({ list: z.array(z.number()).optional() }), {
    upgrade: { list: { json: (json: string) => JSON.parse(json) } },
  });
  const store = await open({ schema: defineSchema({ collections: { rows } }), storage: 'memory', relays: [] });
  errorsOf(store);
  const newer = store.collection('rows');
  const older = (await open({ storage: 'memory' }, store.name)).collection('rows');
  await older.insertMany([
    { id: 'damaged', json: '[1' },
    { id: 'removed', json: '[1]' },
  ]);
  await newer.update('removed', { list: undefined });
  await newer.insert({ ...(await newer.get('damaged')), id: 'a' });
  await older.insert({ ...(await older.get('removed')), id: 'b' });
  expect([(await older.get('a'))?.json, (await newer.get('b'))?.list]).toEqual(['[1', undefined]);
});

it.each(['r', 'other'])('keeps the source of a failed copy that was made through a proxy, as %s', async (id) => {
  const store = await open();
  const [inbox, archive] = [store.collection('inbox'), store.collection('archive')];
  await Promise.all([inbox.insert({ id: 'r', text: 'new' }), archive.insert({ id })]);
  const row = await inbox.get('r');
  const copied = failure('RowExists', () => archive.insert({ ...row, id, conflicts: new Proxy({}, {}) }));
  await failure('RowExists', () => inbox.delete('r'));
  await copied;
  expect(await inbox.count()).toBe(1);
});
