/** Jobs whose time must grow in proportion to their input. Each returns its milliseconds. */
import { add, assign, type Collection, GossipStore } from '@gossipstore/core';

type Job = (rows: Collection, size: number) => Promise<() => Promise<unknown>>;

const range = (length: number) => Array.from({ length }, (_, n) => n);
const fill = (rows: Collection, count: number, groups = 1) =>
  rows.insertMany(
    range(count).map((n) => ({ id: `r${n}`, rank: (n * 7_919) % count, card: n % groups })),
    { undoable: false },
  );

async function subscribed<V extends { ready: Promise<unknown>; subscribe(listener: () => void): unknown }>(view: V) {
  view.subscribe(() => {});
  await view.ready;
  return view;
}

const operators =
  (changeOf: (n: number) => unknown, isShown = true): Job =>
  async (rows, size) => {
    await rows.insert({ id: 'r' });
    if (isShown) await subscribed(rows.row('r'));
    return () => Promise.all(range(size).map((n) => rows.update('r', { items: changeOf(n) })));
  };

const besideViews =
  (rowsForEach: number, count: boolean): Job =>
  async (rows, size) => {
    await fill(rows, size * rowsForEach, size);
    await Promise.all(range(size).map((card) => subscribed(rows.view({ where: { card }, limit: 1, count }))));
    return () => Promise.all(range(size).map((n) => rows.update(`r${n}`, { rank: -1 })));
  };

/** Its subscriber gets a new frozen object for each call, so this job itself is quadratic. */
export const SHOWN_OBJECT = '`assign` to a shown object, 200 calls';

/** Each job with the smaller of its two sizes. */
export const JOBS: Readonly<Record<string, readonly [size: number, job: Job]>> = {
  '`add` to a shown set, 200 calls': [200, operators((n) => add(`tag ${n}`))],
  '`assign` to an object, 200 calls': [200, operators((n) => assign({ [`name ${n}`]: n }), false)],
  [SHOWN_OBJECT]: [200, operators((n) => assign({ [`name ${n}`]: n }))],
  '`loadMore(50)` to the end of 2,000 rows': [
    2_000,
    async (rows, size) => {
      await fill(rows, size);
      const view = await subscribed(rows.view({ orderBy: 'rank', limit: 50 }));
      return async () => {
        while (view.hasMore) await view.loadMore(50);
      };
    },
  ],
  'an update for each of 200 views': [200, besideViews(2, false)],
  'an update for each of 200 views with a total': [200, besideViews(20, true)],
  'an edit and `unsent()`, 2,000 rows': [
    2_000,
    async (rows, size) => {
      await fill(rows, size);
      return () => rows.update('r0', { rank: -1 }).then(() => rows.unsent().ready);
    },
  ],
  '`conflicts()`, 2,000 rows': [2_000, (rows, size) => fill(rows, size).then(() => () => rows.conflicts())],
  '`updateMany` by a function, 2,000 rows': [
    2_000,
    async (rows, size) => {
      await fill(rows, size);
      return () => rows.updateMany(range(size).map((n) => [`r${n}`, ({ rank }) => ({ rank: Number(rank) + 1 })]));
    },
  ],
};

export async function timeOf(job: Job, size: number): Promise<number> {
  const store = await GossipStore.open('growth', { relays: [], storage: 'memory' });
  const work = await job(store.collection('rows'), size);
  const startedAt = performance.now();
  await work();
  const duration = performance.now() - startedAt;
  await store.close();
  return duration;
}
