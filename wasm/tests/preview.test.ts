/** The stored first pages of views: shown before the store is loaded, and never out of date. */
import { cpSync } from 'node:fs';
import { GossipStore } from '@gossipstore/core';
import { ClassicLevel } from 'classic-level';
import { expect, it, onTestFinished, vi } from 'vitest';
import { member, temporaryFolder } from './store.js';

type Store = Awaited<ReturnType<typeof member>>;
type Row = { likes: number; notes?: string };

const QUERY = { orderBy: '-likes', limit: 5 } as const;
const cardsOf = (store: Store) => store.collection<Row>('cards');
const open = (directory: string) => member({ storage: { directory } }, 'large');

/** Returns the folder of a large store whose views were shown, and its likes by id. */
async function filled() {
  const directory = temporaryFolder();
  await using store = await open(directory);
  const rows = Array.from({ length: 30_000 }, (_, likes) => ({ id: `${likes}`, likes, notes: 'x'.repeat(120) }));
  await cardsOf(store).insertMany(rows);
  await Promise.all([cardsOf(store).view(QUERY).ready, store.view({ prefix: 'setting' }).ready]);
  return { directory, model: new Map(rows.map(({ id, likes }) => [id, likes])) };
}

/** Returns the likes in the view, unless a call that needs the loaded store ends first. */
function shownWhileLoading(store: Store) {
  const shown = cardsOf(store).view(QUERY).ready;
  return Promise.race([store.collection('others').count(), shown.then((rows) => rows.map(({ likes }) => likes))]);
}

/**
 * Holds back the disk's pages of entries. `release` returns how many the engine has got until then.
 * So that a test fails and does not hang, the pages come after some seconds anyway.
 */
function holdBackPages() {
  const PAGE_KIND = 3;
  let [count, open] = [0, () => {}];
  const opened = new Promise<void>((resolve) => (open = resolve));
  const timer = setTimeout(open, 10_000);
  const { iterator } = ClassicLevel.prototype;
  const spy = vi.spyOn(ClassicLevel.prototype, 'iterator').mockImplementation(function (this: never, range) {
    const records = iterator.call(this, range);
    // The search for another record that is absent ends at its neighbour, which may be a page.
    if (range.reverse && (range.lte as Uint8Array)[0] !== PAGE_KIND) return records;
    const next = records.next.bind(records) as () => Promise<[Uint8Array, Uint8Array] | undefined>;
    const held = async () => {
      const record = await next();
      if (record?.[0][0] === PAGE_KIND) await opened.then(() => (count += 1));
      return record;
    };
    return Object.assign(records, { next: held });
  });
  const release = () => {
    spy.mockRestore();
    clearTimeout(timer);
    open();
    return count;
  };
  return { release };
}

const top = (model: Map<string, number>) => [...model.values()].sort((a, b) => b - a).slice(0, QUERY.limit);

it('is current after a crash right after any write, and passes writes to other data', { timeout: 60_000 }, async () => {
  let { directory, model } = await filled();
  const edits = [
    ['ü new', 1e6],
    ['29999', undefined],
    ['7', 1e5],
    ['29998', -1],
    ['ü new', undefined],
    ['8', 9],
  ] as const;
  for (const [step, [id, likes]] of edits.entries()) {
    await using store = await open(directory);
    void store.set('last opened', step);
    const settings = store.view({ prefix: 'setting' }).ready;
    // Some openings do not show the view.
    if (step !== 2) expect(await shownWhileLoading(store), `step ${step}`).toEqual(top(model));
    expect((await settings).get('setting') ?? -1).toBe(step - 1);
    await store.set('setting', step);
    await (likes === undefined ? cardsOf(store).delete(id) : cardsOf(store).upsert(id, { likes }));
    if (likes === undefined) model.delete(id);
    else model.set(id, likes);
    const crashed = temporaryFolder();
    cpSync(directory, crashed, { recursive: true });
    directory = crashed;
  }
});

it.for([1, 18, 30, 1_000])('shows no row of %i that were deleted without a view', async (count) => {
  const { directory, model } = await filled();
  const ids = [...model.keys()].slice(-count);
  {
    await using store = await open(directory);
    await Promise.all(ids.map((id) => model.delete(id) && cardsOf(store).delete(id)));
  }
  const view = cardsOf(await open(directory)).view(QUERY);
  expect((await view.ready).map(({ likes }) => likes)).toEqual(top(model));
});

it('includes an earlier write to its collection, and follows later ones', async () => {
  const cards = cardsOf(await open((await filled()).directory));
  void cards.update('3', { likes: 1e5 });
  const view = cards.view(QUERY);
  expect((await view.ready)[0]?.id).toBe('3');
  await cards.upsert('top', { likes: 1e6 });
  expect(view.current.slice(0, 3).map(({ id }) => id)).toEqual(['top', '3', '29999']);
});

it('is stored for a view that the disk has answered, without a write or a close', { timeout: 60_000 }, async () => {
  const { directory } = await filled();
  const query = { orderBy: 'likes', limit: 5 } as const;
  const batch = vi.spyOn(ClassicLevel.prototype, 'batch');
  onTestFinished(() => batch.mockRestore());
  await using store = await GossipStore.open('large', { relays: [], storage: { directory } });
  await cardsOf(store).view(query).ready;
  const hasPage = ({ key, value }: { key: Uint8Array; value?: Uint8Array }) =>
    key.join() === '0,1' && !Buffer.from(value ?? []).includes('29999');
  await expect
    .poll(() => batch.mock.calls.flatMap((call: unknown[]) => call[0]).some((write) => hasPage(write as never)), {
      timeout: 30_000,
    })
    .toBe(true);
});

it('is kept with a view for each of many cards and a key that expires, until a shown row expires', {
  timeout: 60_000,
}, async () => {
  const { directory, model } = await filled();
  const DAY = 86_400_000;
  const commentsOf = (store: Store, card: number) => store.collection('comments').view({ where: { card } }).ready;
  {
    await using store = await open(directory);
    await cardsOf(store).view(QUERY).ready;
    await Promise.all(Array.from({ length: 100 }, (_, card) => commentsOf(store, card)));
    // Closing stores only pages that it can read at once. Repeated queries build the index.
    for (const limit of [100, 101, 102, 103]) await cardsOf(store).find({ ...QUERY, limit });
    await store.set('draft', 'x', { ttl: DAY });
    await cardsOf(store).insert({ likes: 1e6 }, { ttl: 3 * DAY });
  }
  vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  for (const wait of [0, 2 * DAY, 0]) {
    vi.setSystemTime(Date.now() + wait);
    const pages = holdBackPages();
    await using store = await GossipStore.open('large', { relays: [], storage: { directory } });
    const list = await cardsOf(store).view(QUERY).ready;
    const comments = await Promise.all(Array.from({ length: 20 }, (_, card) => commentsOf(store, card)));
    expect(pages.release(), `after ${wait} ms`).toBe(0);
    expect(list.map(({ likes }) => likes)).toEqual([1e6, ...top(model).slice(0, -1)]);
    expect(comments).toEqual(Array(20).fill([]));
    // The opening stores the first pages again when it has loaded.
    await store.collection('others').count();
  }
  vi.setSystemTime(Date.now() + 2 * DAY);
  const view = cardsOf(await open(directory)).view(QUERY);
  expect((await view.ready).map(({ likes }) => likes)).toEqual(top(model));
});
