/** The history that a collection declares. */
import { add, defineCollection, defineSchema, increment, type OpenOptions, typed } from '@gossipstore/core';
import { addMember } from '@gossipstore/core/testing';
import { yjs } from '@gossipstore/core/yjs';
import { expect, it } from 'vitest';
import { skipTime } from './cards.js';
import { failure, lastingStorage, meet, member, open } from './store.js';

type Issue = { title?: string; state?: string; votes?: number; labels?: Set<string> };

const schemaWith = (options: object) =>
  defineSchema({
    collections: { issues: defineCollection(typed<Issue>(), { history: ['state', 'votes', 'labels'], ...options }) },
  });

async function tracker(definition: object = {}, options?: Omit<OpenOptions, 'schema'>, name?: string) {
  const store = await member({ ...options, schema: schemaWith(definition) }, name);
  const issues = store.collection('issues');
  /** Returns the entries of a row, the oldest first. */
  const entries = async (id = 'a') =>
    (await issues.history({ id }).ready).map(({ field, from, to }) => [field, from, to]).reverse();
  return { store, issues, entries };
}

it('has an entry for each path that writes a declared field', async () => {
  const { store, issues, entries } = await tracker();
  await issues.insertMany([{ id: 'a', title: 'Leak', state: 'new' }]);
  const backup = await store.export();
  await issues.update('a', { votes: increment(2), title: 'A leak' });
  await issues.updateMany([['a', { labels: add('bug') }]]);
  await issues.upsert('a', { state: 'new' });
  await issues.form((await issues.get('a')) as never).save({ state: 'open' });
  await store.transaction((tx) => tx.collection('issues').update('a', { votes: undefined }));
  await skipTime();
  await issues.update('a', ({ state }) => ({ state: `${state}ed` }));
  await store.undo();
  await store.redo();
  expect(await store.restore(backup)).toEqual({ written: 1, deleted: 0, unreverted: 0 });
  expect(await entries()).toEqual([
    ['state', undefined, 'new'],
    ['votes', undefined, 2],
    ['labels', undefined, new Set(['bug'])],
    ['state', 'new', 'open'],
    ['votes', 2, undefined],
    ['state', 'open', 'opened'],
    ['state', 'opened', 'open'],
    ['state', 'open', 'opened'],
    ['state', 'opened', 'new'],
    ['labels', new Set(['bug']), undefined],
  ]);
});

it('is the activity of the collection without an id, with one entry for each concurrent write', async () => {
  const { store: ada, issues } = await tracker();
  const ben = await addMember(ada, { connected: false });
  await issues.insertMany([{ id: 'a' }, { id: 'b' }]);
  await meet(ada, ben);
  const activity = issues.history({ limit: 2 });
  await issues.update('b', { votes: 1 });
  await skipTime();
  await ben.collection('issues').update('a', { state: 'done' });
  await skipTime();
  await issues.update('a', { state: 'open' });
  await meet(ada, ben);
  await expect
    .poll(() => activity.current)
    .toMatchObject([
      { id: 'a', field: 'state', from: undefined, to: 'open', by: ada.me, at: Date.now() },
      { id: 'a', field: 'state', from: undefined, to: 'done', by: ben.me },
    ]);
  await activity.loadMore(5);
  expect([new Set(activity.current.map(({ key }) => key)).size, activity.hasMore]).toEqual([3, false]);
});

it('goes with its row, also if the deleting device has no declaration, and not with a similar id', async () => {
  const { store, issues, entries } = await tracker();
  await issues.insertMany(['a', 'a\x01b', 'ab'].map((id) => ({ id, state: id === 'a' ? 'door code' : id })));
  await issues.update('a', { state: 'open' });
  const untyped = await member();
  await meet(store, untyped);
  expect(await entries()).toHaveLength(2);
  await untyped.collection('issues').delete('a');
  await meet(store, untyped);
  expect((await issues.history().ready).map(({ id }) => id).sort()).toEqual(['a\x01b', 'ab']);
  await store.transaction((tx) => {
    tx.collection('issues').delete('ab');
    tx.collection('issues').insert({ id: 'ab', state: 'anew' });
  });
  expect(await entries('ab')).toEqual([['state', undefined, 'anew']]);
  await store.clear({ everywhere: true });
  expect(await issues.history().ready).toEqual([]);
});

it.each(['delete', 'insert'])('has no entries that have outlived a delete after the next %s', async (next) => {
  const [ada, ben] = [await tracker(), await tracker()];
  await ada.issues.insert({ id: 'a', state: 'secret' });
  await meet(ada.store, ben.store);
  await ada.issues.delete('a');
  await ben.issues.update('a', { state: 'open' });
  await ben.store.undo();
  await meet(ada.store, ben.store);
  await (next === 'delete' ? ada.issues.delete('a') : ada.issues.insert({ id: 'a' }));
  expect(await ada.entries()).toEqual([]);
});

it('comes back with a row that a restore brings back', async () => {
  const { store, issues, entries } = await tracker();
  await issues.insert({ id: 'a', state: 'new' });
  const backup = await store.export();
  await issues.delete('a');
  expect((await store.restore(backup)).written).toBe(1);
  expect(await entries()).toEqual([
    ['state', undefined, 'new'],
    ['state', undefined, 'new'],
  ]);
});

it('has the names and defaults of the application', async () => {
  const { issues, entries } = await tracker({ defaults: { votes: 5 }, storedAs: { state: 'status' } });
  await issues.insert({ id: 'a', state: 'new' });
  await issues.update('a', { votes: increment(1) });
  expect(await entries()).toEqual([
    ['state', undefined, 'new'],
    ['votes', 5, 6],
  ]);
});

it('expires by its own time to live, or with its row', async () => {
  const { issues } = await tracker({ history: { fields: ['state'], ttl: 60_000 } });
  const ids = async () => (await issues.history().ready).map(({ id }) => id).sort();
  await issues.insert({ id: 'a', state: 'new' });
  await issues.insert({ id: 'b', state: 'new' }, { ttl: 10_000 });
  expect(await ids()).toEqual(['a', 'b']);
  await skipTime(20_000);
  await issues.insert({ id: 'c' });
  await expect.poll(ids).toEqual(['a']);
  await skipTime(60_000);
  await issues.insert({ id: 'd' });
  await expect.poll(ids).toEqual([]);
});

it('reads the former value from the disk', async () => {
  const storage = lastingStorage();
  const long = 'x'.repeat(10_000);
  const first = await tracker({}, { storage });
  await first.issues.insert({ id: 'a', state: 'new' });
  const backup = await first.store.export();
  await first.issues.update('a', { state: long });
  await first.store.close();
  const { store, entries } = await tracker({}, { storage }, first.store.name);
  await store.restore(backup);
  expect((await entries()).at(-1)).toEqual(['state', long, 'new']);
});

it('refuses a wrong declaration or query with the remedy', async () => {
  expect(() => schemaWith({ history: 'state' })).toThrow('a list of fields');
  expect(() => schemaWith({ history: [] })).toThrow('list 1 to 32 fields');
  expect(() => schemaWith({ history: { fields: ['state'], ttl: -1 } })).toThrow('`ttl`');
  expect(() => schemaWith({ history: ['body'], docs: { body: yjs } })).toThrow('leave it out');
  expect(() => schemaWith({ upgrade: { state: { status: String } } })).toThrow('has an `upgrade`');
  const { issues } = await tracker();
  await failure('InvalidOptions', () => issues.history({ id: '' }));
  const undeclared = (await open()).collection('issues');
  expect(() => undeclared.history()).toThrow("history: ['status']");
});
