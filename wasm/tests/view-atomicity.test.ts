/** Views show only states that the store has had. */
import { expect, it } from 'vitest';
import { lastingStorage, meet, member } from './store.js';

it.each(['this', 'another'])(
  'updates all views before it notifies one, for a transaction of %s member',
  async (who) => {
    const [ada, ben] = [await member(), await member()];
    const writer = who === 'this' ? ben : ada;
    const move = async (amount: number) => {
      await writer.transaction((tx) => {
        tx.set('from', 10 - amount);
        tx.set('to', amount);
      });
      await meet(ada, ben);
    };
    await move(0);
    const views = [ben.view('from'), ben.view('to')];
    await Promise.all(views.map(({ ready }) => ready));
    const sums = new Set<number>();
    for (const view of views) view.subscribe(() => sums.add(Number(views[0]?.current) + Number(views[1]?.current)));
    await move(3);
    expect([views[1]?.current, ...sums]).toEqual([3, 10]);
  },
);

it('shows a transaction as a whole in a first sync whose values arrive later', async () => {
  const [ada, ben] = [await member(), await member({ storage: lastingStorage() })];
  for (let n = 0; n < 66; n += 1) await ada.set(`big/${n}`, new Uint8Array(2 ** 20).fill(n));
  await ada.transaction((tx) => {
    tx.set('k/head', 1);
    tx.set('k/body', 'x'.repeat(100));
  });
  const view = ben.view({ prefix: 'k/' });
  await view.ready;
  const sizes = new Set<number>();
  view.subscribe(({ size }) => sizes.add(size));
  await meet(ada, ben);
  await expect.poll(() => view.current.size).toBe(2);
  expect(sizes).not.toContain(1);
});

it('never shows the write of a transaction that is repeated without it', async () => {
  const store = await member();
  await store.set('stock', 1);
  const order = store.view('order');
  await order.ready;
  const shown = new Set<unknown>();
  order.subscribe((value) => shown.add(value));
  const ordered = store.transaction(async (tx) => {
    if (await tx.get('stock')) tx.set('order', 1);
  });
  await Promise.all([ordered, store.set('stock', 0)]);
  expect([await store.has('order'), shown.has(1)]).toEqual([false, false]);
});

it('withdraws a transaction that has failed from all views at once', async () => {
  const store = await member();
  const views = [store.view('a'), store.view('b')];
  await Promise.all(views.map(({ ready }) => ready));
  const shown = new Set<string>();
  for (const view of views) view.subscribe(() => shown.add(views.map(({ current }) => current).join()));
  const failed = store.transaction((tx) => {
    tx.set('a', 1);
    tx.set('b', 1, { context: Uint8Array.of(255) });
  });
  await expect(failed).rejects.toMatchObject({ code: 'InvalidOptions' });
  await expect.poll(() => views[1]?.current).toBeUndefined();
  expect(shown).toEqual(new Set([',', '1,1']));
});

it('shows no part of a transaction that upserts a row which no view knows', async () => {
  const store = await member();
  const [key, rows] = [store.view('key'), store.collection('rows').view({ where: { n: 1 } })];
  await Promise.all([key.ready, rows.ready]);
  const shown = new Set<string>();
  for (const view of [key, rows]) view.subscribe(() => shown.add(`${key.current},${rows.current.length}`));
  const committed = store.transaction((tx) => {
    tx.set('key', 1);
    void tx.collection('rows').upsert('r', { n: 1 });
  });
  expect(key.current).toBeUndefined();
  await committed;
  shown.delete('undefined,0');
  expect([...shown]).toEqual(['1,1']);
});

it('shows no part of a transaction that inserts a row which may exist', async () => {
  const store = await member();
  const [key, rows] = [store.view('key'), store.collection('rows').view({ where: { n: 1 } })];
  await Promise.all([key.ready, rows.ready]);
  const committed = store.transaction((tx) => {
    tx.set('key', 1);
    void tx.collection('rows').insert({ id: 'r', n: 1 }, { ifMissing: true });
  });
  expect([key.current, rows.current.length]).toEqual([undefined, 0]);
  await committed;
  expect([key.current, rows.current.length]).toEqual([1, 1]);
});
