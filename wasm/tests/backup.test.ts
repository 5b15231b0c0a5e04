/**
 * Backups: a store exported to a file. Importing it merges all of its data with the store, and an
 * invalid file changes nothing.
 */
import { add, defineCollection, increment, type StoredFile, typed } from '@gossipstore/core';
import { vector } from '@gossipstore/core/inspect';
import { describe, expect, it } from 'vitest';
import { skipTime } from './cards.js';
import { collect, conflict, failure, imported, meet, member, open, withRows } from './store.js';

it('restores entries, counters and conflicts under another name', async () => {
  const store = await open();
  await store.setMany(Array.from({ length: 3_000 }, (_, n) => [`k${n}`, { n }]));
  await store.set('large', new Uint8Array(200_000).fill(7));
  await store.increment('likes', 3);
  await conflict(store, 'both', 'one', 'other');
  const file = await store.export();
  expect(file).toBeInstanceOf(Blob);

  const copy = await imported('a copy', file);
  expect(await collect(copy.entries())).toEqual(await collect(store.entries()));
  expect((await copy.getSiblings('both')).values).toHaveLength(2);
  await copy.increment('likes');
  expect(await copy.get('likes')).toBe(4);
  await copy.close();
});

it('merges with existing data and does not bring back deleted entries', async () => {
  const store = await open(undefined, 'merged');
  await store.set('kept', 1);
  await store.set('deleted', 1);
  const file = new Uint8Array(await (await store.export()).arrayBuffer());
  await store.delete('deleted');
  await store.set('later', 2);
  await store.close();
  const other = await imported('another', file, { relays: [] });
  await other.set('later still', 3);
  const both = await other.export();
  await other.close();
  const merged = await imported('merged again', both);
  expect(await collect(merged.keys())).toEqual(['deleted', 'kept', 'later still']);
  await merged.close();
});

it('rejects an invalid file and leaves the store unchanged', async () => {
  const file = new Uint8Array(await (await (await open()).export()).arrayBuffer());
  await failure('InvalidFile', () => imported('x', new Uint8Array([1, 2, 3])));
  await failure('InvalidFile', () => imported('x', file.subarray(0, -1)));
  await failure('InvalidFile', () =>
    imported(
      'x',
      file.map((byte, i) => (i === 40 ? byte ^ 1 : byte)),
    ),
  );
  await failure('InvalidOptions', () => imported('x', 'file' as unknown as Blob));
  const store = await open(undefined, 'x');
  expect(store.size).toBe(0);
});

describe('restore', () => {
  it('writes only the difference, for all members, and keeps concurrent writes', async () => {
    const [ada, ben] = [await member(), await member()];
    const cards = ada.collection('cards');
    await ada.setMany(Array.from({ length: 5_000 }, (_, n) => [`k${n}`, n]));
    await ada.increment('visits', 3);
    await cards.upsert('r', { title: 'old', likes: increment(2) });
    const backup = await ada.export();
    const view = cards.row('r');
    await Promise.all([ada.set('k1', 'changed'), ada.delete('k2'), ada.set('new', 1), ada.increment('visits')]);
    await cards.update('r', { title: 'new', likes: increment(1), done: true });
    await meet(ada, ben);
    await ben.set('k3', 'concurrent');
    const events = async () => (await vector(ada)).reduce((sum, { n }) => sum + n, 0);
    const before = await events();
    const [restored, later] = await Promise.all([ada.restore(backup), ada.get('k1')]);
    expect([restored, later, (await events()) - before < 12]).toEqual([
      { written: 4, deleted: 1, unreverted: 0 },
      1,
      true,
    ]);
    expect([view.current?.title, view.current?.likes, view.current?.done]).toEqual(['old', 2, undefined]);
    await meet(ada, ben);
    expect(await ben.getMany(['k1', 'k2', 'k3', 'new', 'visits'])).toEqual([1, 2, 'concurrent', undefined, 3]);
    await ada.set('new', 2);
    expect(await ada.restore(backup, { keepNewKeys: true })).toEqual({ written: 1, deleted: 0, unreverted: 0 });
  });

  it('brings files back, and changes nothing if one is damaged', async () => {
    const [source, store] = [await open(), await open()];
    await source.setMany([
      ['long', new Blob(['x'.repeat(600_000)])],
      ['short', new Blob(['y'])],
    ]);
    const bytes = new Uint8Array(await (await source.export()).arrayBuffer());
    await store.set('mine', 1);
    const restore = (backup: Uint8Array) => store.restore(backup, { fromOtherStore: true });
    const [long, short] = [bytes.indexOf(120, 300_000), bytes.length - 1];
    for (const at of [20, long, short]) await failure('InvalidFile', () => restore(bytes.with(at, 7)));
    // The reference of the last file, with its key.
    for (let at = bytes.length - 90; at < bytes.length; at += 1) {
      await failure('InvalidFile', () => restore(bytes.with(at, (bytes[at] ?? 0) ^ 1)));
    }
    await failure('InvalidFile', () => restore(bytes.subarray(0, -1)));
    expect(await collect(store.keys())).toEqual(['mine']);
    await restore(bytes);
    const files = await store.getMany<StoredFile>(['long', 'short']);
    expect(await Promise.all(files.map((file) => file?.text()))).toEqual(['x'.repeat(600_000), 'y']);
  });
});

it('refuses to restore the backup of another store, unless it is empty', async () => {
  const [other, store, empty] = [await open(), await open(), await open()];
  await other.set('unrelated', 1);
  await store.collection('rows').insertMany([{ id: 'a' }]);
  const backup = await other.export();
  for (const keepNewKeys of [false, true]) await failure('InvalidFile', () => store.restore(backup, { keepNewKeys }));
  expect(await empty.restore(backup)).toEqual({ written: 1, deleted: 0, unreverted: 0 });
  expect(await store.restore(backup, { fromOtherStore: true })).toEqual({ written: 1, deleted: 1, unreverted: 0 });
});

it('counts once if a backup is restored before the first sync', async () => {
  const [ada, ben] = [await member(), await member()];
  await ada.increment('visits', 5);
  expect(await ben.restore(await ada.export())).toEqual({ written: 1, deleted: 0, unreverted: 0 });
  await meet(ada, ben);
  expect([await ada.get('visits'), await ben.get('visits')]).toEqual([5, 5]);
});

it.each([
  [undefined, false],
  [0, false],
  [5, false],
  [5, true],
])('takes back the count of a field that the backup lacks (default %s, set since: %s)', async (n, isSet) => {
  const [ada, ben] = [await member(), await member()];
  const { rows } = await withRows(ben, defineCollection(typed<{ n?: number | undefined }>(), { defaults: { n } }));
  await rows.insertMany([{ id: 'r' }]);
  const backup = await ben.export();
  await rows.update('r', { n: increment(1_000) });
  if (isSet) await rows.update('r', { n: 4 });
  await meet(ada, ben);
  await ada.restore(backup);
  expect(await ada.restore(backup)).toEqual({ written: 0, deleted: 0, unreverted: 0 });
  await rows.update('r', { n: increment(1) });
  await meet(ada, ben);
  expect((await rows.get('r'))?.n).toBe((n ?? 0) + 1);
});

it('forgets the undo steps from before a restore', async () => {
  const store = await member();
  const rows = store.collection('rows');
  rows.insert({ id: 'r', text: 'kept' });
  await store.restore(await store.export());
  expect(store.canUndo).toBe(false);
  await store.undo();
  expect(await rows.get('r')).toMatchObject({ text: 'kept' });
});

it('restores the default of a field that was incremented and then set', async () => {
  const store = await member();
  const { rows } = await withRows(store, defineCollection(typed<{ n?: number }>(), { defaults: { n: 10 } }));
  await rows.insertMany([{ id: 'r' }]);
  const backup = await store.export();
  await rows.update('r', { n: increment(7) });
  await rows.update('r', { n: 4 });
  await store.restore(backup);
  expect((await rows.get('r'))?.n).toBe(10);
});

it('restores each entry of a row with its own expiry', async () => {
  const [ada, ben] = [await member(), await member()];
  await ada.collection('rows').insert({ id: 'a', text: 'permanent' });
  await ben.collection('rows').insert({ id: 'a', text: 'x'.repeat(300) }, { ttl: 3_600_000 });
  await meet(ada, ben);
  const backup = await ada.export();
  await ada.clear({ everywhere: true });
  expect([await ada.restore(backup), await ada.restore(backup)].map(({ written }) => written)).toEqual([1, 0]);
});

it('leaves expired files out of an export', async () => {
  const [ada, ben] = [await member(), await member()];
  await ada.set('a', new Blob(['x'.repeat(10_000)]), { ttl: 500 });
  await meet(ada, ben);
  await expect.poll(() => ben.size, { timeout: 5_000 }).toBe(0);
  expect(await ben.export()).toBeInstanceOf(Blob);
});

it('names the files that an export cannot get', async () => {
  const [ada, ben] = [await member(), await member()];
  await ada.set('a', new File(['x'.repeat(10_000)], 'a.txt'));
  await meet(ada, ben);
  expect((await failure('FileUnavailable', () => ben.export())).message).toContain('a.txt');
  const missing: string[] = [];
  const backups = [
    await ben.export({ onMissingFile: ({ name }) => missing.push(name) }),
    await ada.export({ files: false }),
  ];
  expect([missing, backups.every(({ size }) => size < 1_000)]).toEqual([['a.txt'], true]);
});

it('gives restored rows their times back', async () => {
  const store = await open();
  const rows = store.collection('rows');
  const times = async () => (await rows.find({ orderBy: 'updatedAt' })).map(({ id, updatedAt }) => [id, updatedAt]);
  for (const id of 'cab') {
    await rows.upsert(id, { text: id });
    await skipTime();
  }
  const before = await times();
  const backup = await store.export();
  await rows.deleteMany(['a', 'c']);
  await rows.update('b', { text: 'changed' });
  await store.restore(backup);
  expect(await times()).toEqual(before);
});

it.each([9, increment(2)])('brings back nothing of an expired row with the same id (%o)', async (n) => {
  const store = await member();
  const rows = store.collection<{ n: number; text?: string }>('rows');
  await rows.insertMany([{ id: 'r', n: 3 }]);
  const [backup, row] = [await store.export(), await rows.get('r')];
  await rows.delete('r');
  await skipTime();
  rows.insert({ id: 'r', n: 1 }, { ttl: 60_000 });
  await rows.update('r', { n, text: 'expired' });
  await skipTime(61_000);
  await store.restore(backup);
  expect(await rows.get('r')).toEqual(row);
});

it('restores a row that has outgrown one transaction, and the rows after it', async () => {
  const store = await open();
  const rows = store.collection<{ title: string; tags: Set<number> }>('rows');
  await rows.insertMany(['large', 'later'].map((id) => ({ id, title: id, tags: new Set() })));
  for (const first of [0, 35_000]) {
    await rows.update('large', { tags: add(...Array.from({ length: 35_000 }, (_, n) => first + n)) });
  }
  await rows.update('large', { title: 'edited' });
  const backup = await store.export();
  await rows.deleteMany(['large', 'later']);
  expect(await store.restore(backup)).toMatchObject({ written: 2 });
  const [large, later] = [await rows.get('large'), await rows.get('later')];
  expect([large?.title, large?.tags.size, later?.title]).toEqual(['edited', 70_000, 'later']);
});
