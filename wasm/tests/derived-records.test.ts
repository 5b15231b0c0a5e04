/** A stored record that is derived from rows or values does not outlive them on the disk. */
import { join } from 'node:path';
import { type Collection, defineCollection, defineSchema, type GossipStore, typed } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { yjs } from '@gossipstore/core/yjs';
import { ClassicLevel } from 'classic-level';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Doc } from 'yjs';
import { Relay } from './accounts.js';
import { engineOf } from './cards.js';
import { meet, member, open, temporaryFolder } from './store.js';

const SECRET = 'code 4711';

afterEach(() => void vi.restoreAllMocks());

/** Follows the records that stores write. Returns the keys of those that have the secret. */
function watchDisk(): () => number[][] {
  const records = new Map<string, { key: Uint8Array; value?: Uint8Array }>();
  const batch = ClassicLevel.prototype.batch as (changes: unknown, options: unknown) => Promise<void>;
  async function recorded(this: unknown, changes: { key: Uint8Array; value?: Uint8Array }[], options: unknown) {
    const copies = changes.map(({ key, value }) => ({ key: key.slice(), value: value?.slice() ?? new Uint8Array() }));
    await batch.call(this, changes, options);
    for (const copy of copies) records.set(String(copy.key), copy);
  }
  vi.spyOn(ClassicLevel.prototype, 'batch').mockImplementation(recorded as never);
  return () =>
    [...records.values()].filter(({ value = [] }) => Buffer.from(value).includes(SECRET)).map(({ key }) => [...key]);
}

const cardsOf = (store: GossipStore) => store.collection<{ title: string }>('cards');

function showViews(store: GossipStore) {
  const views = [cardsOf(store).view({ orderBy: 'title', limit: 5 }), store.view({ prefix: 'setting' })];
  return Promise.all(views.map(({ ready }) => ready));
}

/** Returns a function that opens a store whose first pages on the disk have the secret. */
async function stored(write: (store: GossipStore) => Promise<unknown>, keysWithSecret: () => number[][]) {
  const directory = temporaryFolder();
  const open = () => member({ storage: { directory } }, 'shown');
  await using store = await open();
  await write(store);
  await showViews(store);
  await store.close();
  expect(keysWithSecret()).toContainEqual([0, 1]);
  return open;
}

type Action = (store: GossipStore) => Promise<unknown>;

const insert: Action = (store) => cardsOf(store).insert({ id: 'r', title: SECRET });
const deleteRow: Action = (store) => cardsOf(store).delete('r');
const setKey: Action = (store) => store.set('setting', SECRET);

const CASES: [change: string, write: Action, erase: Action][] = [
  ['a deleted row', insert, deleteRow],
  [
    'a replaced field',
    (store) => cardsOf(store).upsert('r', { title: SECRET }),
    (store) => cardsOf(store).update('r', { title: 'none' }),
  ],
  [
    'a deleted id',
    (store) => cardsOf(store).insert({ id: SECRET, title: '' }),
    (store) => cardsOf(store).delete(SECRET),
  ],
  ['a deleted key', setKey, (store) => store.delete('setting')],
  ['a replaced value', setKey, (store) => store.set('setting', 'none')],
  ['`clear`', insert, (store) => store.clear({ everywhere: true })],
  [
    'the delete of a peer',
    insert,
    async (store) => {
      const peer = await member();
      await meet(store, peer);
      await deleteRow(peer);
      await meet(store, peer);
    },
  ],
];

it.each(CASES.flatMap((one) => [true, false].map((hasViews) => [one[0], hasViews, one[1], one[2]] as const)))(
  'stores no first page with %s (views: %s)',
  async (_, hasViews, write, erase) => {
    const keysWithSecret = watchDisk();
    const store = await (await stored(write, keysWithSecret))();
    if (hasViews) await showViews(store);
    await erase(store);
    await store.close();
    expect(keysWithSecret().filter(([kind]) => kind === 0)).toEqual([]);
  },
);

it('stores no position of a deleted row', async () => {
  const keysWithSecret = watchDisk();
  const others = Array.from({ length: 300 }, (_, n) => ({ id: `${n}`, title: 'z' }));
  const ids = Array.from({ length: 30 }, (_, n) => `secret ${n}`);
  const rows = [...ids.map((id) => ({ id, title: SECRET })), ...others];
  const store = await (await stored((store) => cardsOf(store).insertMany(rows), keysWithSecret))();
  await cardsOf(store).deleteMany(ids);
  await store.close();
  expect(keysWithSecret().filter(([kind]) => kind === 0)).toEqual([]);
});

it('deletes first pages that an opening without views cannot keep up to date', async () => {
  const keysWithSecret = watchDisk();
  const rows = Array.from({ length: 500 }, (_, n) => ({ id: `${n}`, title: SECRET }));
  const store = await (await stored((store) => cardsOf(store).insertMany(rows), keysWithSecret))();
  await cardsOf(store).deleteMany(rows.map(({ id }) => id));
  await expect.poll(keysWithSecret).toEqual([]);
});

it('deletes first pages with a row that has expired while the store was closed', async () => {
  const keysWithSecret = watchDisk();
  const open = await stored((store) => cardsOf(store).insert({ title: SECRET }, { ttl: 600_000 }), keysWithSecret);
  vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true, now: Date.now() + 86_400_000 });
  onTestFinished(() => void vi.useRealTimers());
  await (await open()).set('wake', 1);
  await expect.poll(keysWithSecret, { timeout: 50_000 }).toEqual([]);
});

describe('the text of a document for searches', () => {
  const notes = defineCollection(typed<object>(), { docs: { body: yjs }, search: ['body'] });
  const schema = defineSchema({ collections: { notes } });
  type Notes = Collection<typeof notes.$row>;

  /** Only the folded text has the secret as it is spelled. */
  async function searched() {
    const [directory, keysWithSecret] = [temporaryFolder(), watchDisk()];
    const open = () => member({ storage: { directory }, schema }, 'searched');
    const store = await open();
    const doc = new Doc();
    doc.getText().insert(0, SECRET.toUpperCase());
    await store.collection('notes').insert({ id: 'r', body: doc as never });
    expect(await store.collection('notes').count({ search: SECRET })).toBe(1);
    await expect.poll(keysWithSecret).toHaveLength(1);
    await store.close();
    return { open, keysWithSecret, directory };
  }

  const deleteText = async (rows: Notes) => {
    const { doc, close } = await ((await rows.get('r')) as typeof notes.$row).body.open();
    doc.getText().delete(0, 2);
    await close();
  };

  it.each([
    ['its row', (rows: Notes) => rows.delete('r')],
    ['a part of it', deleteText],
  ])('goes with %s, in a visit without a search', async (_, erase) => {
    const { open, keysWithSecret } = await searched();
    const store = await open();
    await erase(store.collection('notes') as never);
    await store.close();
    expect(keysWithSecret()).toEqual([]);
  });

  it('is built again if its record is damaged', async () => {
    const { open, keysWithSecret, directory } = await searched();
    const level = new ClassicLevel<Uint8Array, Uint8Array>(join(directory, 'searched'), {
      keyEncoding: 'view',
      valueEncoding: 'view',
    });
    const key = Uint8Array.from(keysWithSecret()[0] as number[]);
    await level.put(key, ((await level.get(key)) as Uint8Array).with(20, 0));
    await level.close();
    expect(await (await open()).collection('notes').count({ search: SECRET })).toBe(1);
  });

  it('is sealed in an encrypted account, and read in the next visit, like a mark', async () => {
    const relay = await new Relay().start();
    onTestFinished(() => relay.destroy());
    const keysWithSecret = watchDisk();
    const { account } = await Account.create({ ...relay.device(), encrypt: true });
    onTestFinished(() => account.close());
    const first = await open({ account, schema });
    const changedSince = await first.mark();
    const doc = new Doc();
    doc.getText().insert(0, SECRET);
    await first.collection('notes').insert({ body: doc as never });
    expect(await first.collection('notes').count({ search: SECRET })).toBe(1);
    await first.close();
    const again = await open({ account, schema }, first.name);
    const calls = vi.spyOn(engineOf(again), 'call');
    expect(await again.collection('notes').count({ search: SECRET, changedSince })).toBe(1);
    expect([keysWithSecret(), calls.mock.calls.filter(([{ call }]) => call === 'texts')]).toEqual([[], []]);
  });
});
