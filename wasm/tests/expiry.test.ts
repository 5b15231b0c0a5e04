/** Keys and rows with a time to live. Wrong clocks are tested in the simulation of `core`. */
import { KeyvGossip } from '@gossipstore/core/keyv';
import Keyv from 'keyv';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { failure, lastingStorage, meet, member, open } from './store.js';

const HOUR_MS = 3_600_000;

const skip = (ms: number) => vi.spyOn(Date, 'now').mockReturnValue(Date.now() + ms);
afterEach(() => void vi.restoreAllMocks());

it('hides values of every kind of write, on all members, unless they are renewed', async () => {
  const [ada, ben] = [await member(), await member()];
  const ttl = HOUR_MS;
  await ada.set('set', 1, { ttl });
  await ada.set('file', new Blob(['x']), { ttl });
  await ada.setMany(
    Array.from({ length: 12_000 }, (_, n) => [`many/${n}`, n]),
    { ttl },
  );
  await ada.update('updated', () => 1, { ttl });
  await ada.transaction((tx) => [tx.set('in transaction', 1, { ttl }), tx.set('lasting', 1)]);
  await new Keyv({ store: new KeyvGossip(ada) }).set('keyv', 1, ttl);
  await ada.set('renewed', 1, { ttl });
  await meet(ada, ben);
  await ben.set('renewed', 2);
  expect(((await ben.expiresAt('set')) ?? 0) - Date.now()).toBeCloseTo(ttl, -6);
  expect([await ben.expiresAt('renewed'), ben.size]).toEqual([undefined, 12_007]);
  skip(2 * HOUR_MS);
  expect([await ada.has('many/11999'), await ada.toArray()]).toEqual([false, [['lasting', 1]]]);
  await meet(ada, ben);
  for (const store of [ada, ben])
    expect(await store.toArray()).toEqual([
      ['lasting', 1],
      ['renewed', 2],
    ]);
});

it('lets a row expire as a whole, and frees its id', async () => {
  const cards = (await open()).collection('cards');
  cards.insert({ id: 'r', title: 'a', long: 'x'.repeat(300) }, { ttl: HOUR_MS });
  await cards.insertMany([{ id: 's' }], { ttl: HOUR_MS });
  await cards.update('r', { done: true });
  expect(await cards.expiresAt('r')).toBeGreaterThan(Date.now());
  skip(2 * HOUR_MS);
  expect([await cards.find(), await cards.count(), await cards.conflicts()]).toEqual([[], 0, []]);
  await failure('NoSuchRow', () => cards.update('r', { done: false }));
  cards.insert({ id: 'r', title: 'b' });
  expect(Object.keys((await cards.get('r')) ?? {})).toEqual(['title', 'id', 'updatedAt', 'updatedBy', 'conflicts']);
});

it('tells views and `changes` without another call', async () => {
  const store = await open();
  const [view, changes] = [store.collection('cards').view(), store.changes()];
  await view.ready;
  store.collection('cards').insert({}, { ttl: 20 });
  await new Promise((resolve) => view.subscribe((rows) => rows.length === 0 && resolve(rows)));
  // Read first: a value that has expired before it is read is no change.
  const both = Promise.all([changes.next(), changes.next()]);
  await store.set('a', 1, { ttl: 20 });
  expect((await both).map((change) => change.value?.value)).toEqual([1, undefined]);
});

/** Opens a store whose key `a` expired while it was closed. It has `lasting` other keys. */
async function reopenAfterExpiry(lasting: number) {
  const options = { storage: lastingStorage(), relays: [] };
  const before = await open(options, 'codes');
  await before.setMany([['a', 1]], { ttl: HOUR_MS });
  for (let n = 0; n < lasting; n += 1) await before.set(`lasting/${n}`, 'x'.repeat(2_000));
  await before.view({ prefix: 'a' }).ready;
  await before.close();
  skip(2 * HOUR_MS);
  return open(options, 'codes');
}

// Only a store that has had a checkpoint is still loading when it is open.
describe.each([0, 1_000])('a key that expired in a closed store of %i others', (lasting) => {
  it('is not shown by the first reads', async () => {
    const store = await reopenAfterExpiry(lasting);
    expect(await Promise.all([store.get('a'), store.view({ prefix: 'a' }).ready])).toEqual([undefined, new Map()]);
  });

  it('does not count once the store is loaded', async () => {
    const store = await reopenAfterExpiry(lasting);
    expect([(await store.toArray()).length, store.size]).toEqual([lasting, lasting]);
  });
});

it.each([0, -1, Number.NaN, '5', null])('refuses the ttl %s', async (ttl) => {
  const store = await open();
  await failure('InvalidOptions', () => store.set('a', 1, { ttl: ttl as number }));
  await failure('InvalidOptions', () => store.collection('cards').insert({}, { ttl: ttl as number }));
});
