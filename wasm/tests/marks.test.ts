/** `store.mark()`, and the rows that have changed since. */
import { add, increment, remove } from '@gossipstore/core';
import { addMember } from '@gossipstore/core/testing';
import { expect, it } from 'vitest';
import { skipTime } from './cards.js';
import { lastingStorage, meet, member, open } from './store.js';

const idsOf = (rows: readonly { readonly id: string }[]) => rows.map(({ id }) => id);

it('selects an offline edit, although the row has a later one', async () => {
  const [ada, ben] = [await member(), await member()];
  const rows = ada.collection('rows');
  await rows.insertMany([{ id: 'a' }, { id: 'b' }]);
  await meet(ada, ben);
  await ben.collection('rows').update('a', { note: 'early' });
  await skipTime();
  await rows.update('a', { title: 'late' });
  const changedSince = await ada.mark();
  const badge = rows.view({ changedSince, limit: 0, count: true });
  await badge.ready;
  expect(badge.total).toBe(0);
  await meet(ada, ben);
  await expect.poll(() => badge.total).toBe(1);
  expect(idsOf(await rows.find({ changedSince }))).toEqual(['a']);
  expect(await rows.count({ changedSince: await ada.mark() })).toBe(0);
});

it.each([
  ['a value', { title: 'b' }],
  ['a removal', { title: undefined }],
  ['an increment', { likes: increment(1) }],
  ['an added element', { tags: add('b') }],
  ['a removed element', { tags: remove('a') }],
])('counts %s as a change', async (_, change) => {
  const store = await open();
  const rows = store.collection('rows');
  await rows.insertMany(['a', 'b'].map((id) => ({ id, title: 'a', tags: new Set('a') })));
  const changedSince = await store.mark();
  await rows.update('a', change as never);
  await rows.update('b', { title: 'a' });
  expect(idsOf(await rows.find({ changedSince }))).toEqual(['a']);
});

it.each([
  ['a new field', { note: 'b' }],
  ['an initial value', { title: 'b' }],
  ['an added element', { tags: add('b') }],
  ['a removed element', { tags: remove('a') }],
])('counts an undo or a restore that takes back %s', async (_, change) => {
  const ada = await member();
  const ben = await addMember(ada);
  await ada.collection('rows').insertMany(['a', 'b'].map((id) => ({ id, title: 'a', tags: new Set('a') })));
  await meet(ada, ben);
  const [backup, rows] = [await ben.export(), ada.collection('rows')];
  const [inserted] = await rows.find();
  for (const takeBack of [() => ben.undo(), () => ben.restore(backup)]) {
    await ben.collection('rows').update('a', change as never);
    await meet(ada, ben);
    const news = { changedSince: await ada.mark(), exceptMine: true };
    await takeBack();
    await meet(ada, ben);
    expect(await rows.find(news)).toEqual([inserted]);
    expect(await rows.count({ changedSince: await ada.mark() })).toBe(0);
  }
});

/** Ben has undone an update that Ada has seen. They have not met since. */
async function afterUndo(id: string) {
  const ada = await member();
  const ben = await addMember(ada, { connected: false });
  const rows = ada.collection('rows');
  await rows.insertMany([{ id }], { undoable: false });
  await meet(ada, ben);
  await ben.collection('rows').update(id, { note: 'b' });
  await meet(ada, ben);
  const news = { changedSince: await ada.mark(), exceptMine: true };
  await ben.undo();
  return { ada, rows, news, sync: () => meet(ada, ben) };
}

it("keeps the undo of another member beside one's own", async () => {
  const { ada, rows, news, sync } = await afterUndo('a');
  await sync();
  await rows.update('a', { title: 'b' });
  await ada.undo();
  expect(await rows.count(news)).toBe(1);
});

it('keeps nothing of an undo that is concurrent with the delete of its row', async () => {
  const { ada, rows, news, sync } = await afterUndo('a secret id');
  await rows.delete('a secret id');
  await sync();
  expect(await (await ada.export()).text()).not.toContain('secret');
  await rows.insert({ id: 'a secret id' });
  expect(await rows.count(news)).toBe(0);
});

it('does not count the cleanup of replaced values', async () => {
  const [ada, ben] = [await member(), await member()];
  const tags = new Set(Array.from({ length: 1_000 }, (_, n) => `tag ${n}`));
  await ada.collection('rows').insert({ id: 'a', tags });
  await ada.collection('rows').update('a', { tags: remove('tag 7') });
  await meet(ada, ben);
  const changedSince = await ada.mark();
  await ben.export();
  await meet(ada, ben);
  expect(await ada.mark()).not.toBe(changedSince);
  expect(await ada.collection('rows').count({ changedSince })).toBe(0);
});

it("can leave out one's own changes", async () => {
  const ada = await member();
  const ben = await addMember(ada);
  const changedSince = await ada.mark();
  const view = ada.collection('rows').view({ changedSince, exceptMine: true });
  await ada.collection('rows').insertMany([{ id: 'a' }, { id: 'b' }]);
  await meet(ada, ben);
  await ben.collection('rows').update('b', { title: 'Soup' });
  await meet(ada, ben);
  await expect.poll(() => idsOf(view.current)).toEqual(['b']);
  expect(await ada.collection('rows').count({ changedSince })).toBe(2);
});

it('keeps all marks for later visits, and repeats one while nothing changes', async () => {
  const storage = lastingStorage();
  const marks: string[] = [];
  let name: string | undefined;
  for (const id of ['a', 'b', 'c']) {
    const store = await open({ storage }, name);
    name = store.name;
    marks.push(await store.mark());
    expect(await store.mark()).toBe(marks.at(-1));
    await store.collection('rows').insert({ id });
    await store.close();
  }
  const rows = (await open({ storage }, name)).collection('rows');
  const found = await Promise.all(marks.map((changedSince) => rows.find({ changedSince })));
  expect(found.map((some) => idsOf(some).join(''))).toEqual(['abc', 'bc', 'c']);
  expect(Math.max(...marks.map(({ length }) => length))).toBeLessThan(32);
});

it('refuses a mark of another store or device, and a damaged one, with the remedy', async () => {
  const [ada, ben, other] = [await member(), await member(), await open()];
  const mark = await ada.mark();
  const refusal = (changedSince: unknown) =>
    expect(async () => ada.collection('rows').count({ changedSince } as never)).rejects;
  await refusal(await other.mark()).toThrow('a mark of another store');
  await refusal(await ben.mark()).toThrow('keep marks on their device');
  for (const damaged of [
    mark.slice(0, -1),
    `${mark}.`,
    mark.replace('.0.', '.1.'),
    mark.replace('.0.', '..'),
    '',
    null,
    0,
    Promise.resolve(mark),
  ])
    await refusal(damaged).toMatchObject({ code: 'InvalidOptions', message: expect.stringContaining('store.mark()') });
  await expect(ada.collection('rows').view({ changedSince: 'x' }).ready).rejects.toThrow('damaged');
  expect(() => ada.collection('rows').view({ exceptMine: true })).toThrow('changedSince');
});
