/**
 * Transactions: they are atomic, read their own writes, and behave as if they ran one after the
 * other.
 */
import type { GossipStore, Transaction } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { skipTime } from './cards.js';
import { collect, conflict, failure, meet, member, open } from './store.js';

it('writes everything at once and resolves with the result of the callback', async () => {
  const store = await open();
  await store.set('old', 0);
  const changes = store.changes();
  const result = await store.transaction((tx) => {
    tx.set('a', 1);
    tx.set('b', 2);
    tx.set('a', 3);
    tx.delete('old');
    tx.delete('absent');
    return 'done';
  });
  expect(result).toBe('done');
  expect(await collect(store.entries())).toEqual([
    ['a', 3],
    ['b', 2],
  ]);
  await store.close();
  const received = await collect(changes);
  expect(received.map(({ key, value }) => [key, value]).sort()).toEqual([
    ['a', 3],
    ['b', 2],
    ['old', undefined],
  ]);
});

it('is not visible before it ends', async () => {
  const store = await open();
  await store.transaction(async (tx) => {
    tx.set('a', 1);
    expect(await store.get<number>('a')).toBeUndefined();
    tx.set('b', 1);
    expect(store.size).toBe(0);
  });
  expect(store.size).toBe(2);
});

it('reads its own writes, and other keys from the store', async () => {
  const store = await open();
  await store.setMany([
    ['a', 1],
    ['b', 2],
  ]);
  await store.transaction(async (tx) => {
    expect([await tx.get<number>('a'), await tx.has('a'), await tx.get('c')]).toEqual([1, true, undefined]);
    tx.set('a', 10);
    tx.delete('b');
    tx.set('c', 30);
    expect(await Promise.all(['a', 'b', 'c'].map((key) => tx.get(key)))).toEqual([10, undefined, 30]);
    expect(await tx.has('b')).toBe(false);
  });
});

it.each([
  ['throws', () => { throw new Error('no'); }], // biome-ignore format: one line a case
  ['rejects', () => Promise.reject(new Error('no'))],
])('writes nothing if the callback %s', async (_, fail) => {
  const store = await open();
  const attempt = store.transaction((tx) => {
    tx.set('a', 1);
    return fail();
  });
  await expect(attempt).rejects.toThrow('no');
  expect(await store.has('a')).toBe(false);
});

it('accepts a callback that writes nothing', async () => {
  const store = await open();
  expect(await store.transaction(() => 7)).toBe(7);
});

it('loses none of ten concurrent increments', async () => {
  const store = await open();
  const increment = () => store.transaction(async (tx) => tx.set('votes', ((await tx.get<number>('votes')) ?? 0) + 1));
  await Promise.all(Array.from({ length: 10 }, increment));
  expect((await store.getSiblings('votes')).values.map(({ value }) => value)).toEqual([10]);
});

it('loses none of hundreds of concurrent increments', async () => {
  const store = await open();
  const increment = () => store.transaction(async (tx) => tx.set('votes', ((await tx.get<number>('votes')) ?? 0) + 1));
  await Promise.all(Array.from({ length: 500 }, increment));
  expect(await store.get<number>('votes')).toBe(500);
});

it('rejects one of two concurrent transfers that together exceed the balance', async () => {
  const store = await open();
  await store.set('a', 100);
  const move = (amount: number) =>
    store.transaction(async (tx) => {
      const [a = 0, b = 0] = [await tx.get<number>('a'), await tx.get<number>('b')];
      if (a < amount) throw new Error('too little');
      tx.set('a', a - amount);
      tx.set('b', b + amount);
    });
  const results = await Promise.allSettled([move(80), move(80)]);
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
  expect(await store.getMany<number>(['a', 'b'])).toEqual([20, 80]);
});

it.each<[string, (store: GossipStore) => Promise<unknown>]>([
  ['set', (store) => store.set('read', 5)],
  ['set to the same value', (store) => store.set('read', 1)],
  ['deleted', (store) => store.delete('read')],
  ['cleared', (store) => store.clear({ everywhere: true })],
  ['written with others', (store) => store.setMany([['read', 5]])],
  ['written by a transaction', (store) => store.transaction((tx) => tx.set('read', 5))],
  ['no longer missing', (store) => store.set('missing', 5)],
  ['counted', (store) => store.increment('counter')],
])('runs again if a key that it has read is %s in the meantime', async (_, change) => {
  const store = await open();
  await store.set('read', 1);
  const reads: (number | undefined)[][] = [];
  await store.transaction(async (tx) => {
    reads.push([await tx.get('read'), await tx.get('missing'), await tx.get('counter')]);
    if (reads.length === 1) await change(store);
    tx.set('written', reads.length);
  });
  expect(reads.length).toBe(2);
  expect(reads[1]).toEqual(await store.getMany<number>(['read', 'missing', 'counter']));
  expect(await store.get('written')).toBe(2);
});

it('does not run again for keys that it has not read', async () => {
  const store = await open();
  let runs = 0;
  await store.transaction(async (tx) => {
    runs += 1;
    await tx.get<number>('a');
    await store.set('b', 1);
    tx.set('b', 2);
  });
  expect([runs, await store.get<number>('b')]).toEqual([1, 2]);
});

it('ends with a consistent snapshot, even if the callback only reads or fails', async () => {
  const store = await open();
  const move = async () => {
    const [a = 0, b = 0] = await store.getMany<number>(['a', 'b']);
    await store.setMany([
      ['a', a - 1],
      ['b', b + 1],
    ]);
  };
  await store.setMany([
    ['a', 100],
    ['b', 0],
  ]);
  let runs = 0;
  const sum = async (tx: Transaction) => {
    runs += 1;
    const a = (await tx.get<number>('a')) ?? 0;
    if (runs % 2 === 1) await move();
    return a + ((await tx.get<number>('b')) ?? 0);
  };
  expect(await store.transaction(sum)).toBe(100);
  const fail = async (tx: Transaction) => {
    throw new Error(`the sum is ${await sum(tx)}`);
  };
  await expect(store.transaction(fail)).rejects.toThrow('the sum is 100');
  expect(runs).toBe(4);
});

it('fails and writes nothing if the callback changes a key that it has read through the store', async () => {
  const store = await open();
  let runs = 0;
  const error = await failure('TransactionConflict', () =>
    store.transaction(async (tx) => {
      runs += 1;
      await store.set('count', ((await tx.get<number>('count')) ?? 0) + 1);
      tx.set('other', 1);
    }),
  );
  expect(error.message).toContain('write through `tx`');
  expect([runs, await store.has('other')]).toEqual([100, false]);
});

it('may contain another transaction or a slow call without blocking others', async () => {
  const store = await open();
  const increment = async (tx: Transaction) => tx.set('n', ((await tx.get<number>('n')) ?? 0) + 1);
  let go = () => {};
  const slow = new Promise<void>((resolve) => {
    go = resolve;
  });
  const outer = store.transaction(async (tx) => {
    await tx.get('outer');
    await Promise.all([store.transaction(increment), store.transaction(increment)]);
    await slow;
    tx.set('outer', 1);
  });
  await Promise.all([store.transaction(increment), store.transaction(increment), store.set('m', 1)]);
  go();
  await outer;
  expect(await store.getMany<number>(['n', 'outer'])).toEqual([4, 1]);
});

it('commits at once if the callback is synchronous', async () => {
  const store = await open();
  const written = store.transaction((tx) => tx.set('a', 1));
  expect(await store.get<number>('a')).toBe(1);
  await written;
});

it('supersedes the current values of a key that it has not read', async () => {
  const store = await open();
  await store.set('count', 1);
  await store.transaction(async (tx) => {
    await undefined;
    await store.set('count', 100);
    tx.set('count', 2);
  });
  expect((await store.getSiblings('count')).values.map(({ value }) => value)).toEqual([2]);
});

it('reads and deletes a key that has siblings', async () => {
  const store = await open();
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) {
    await conflict(store, key, 1, 2);
    let runs = 0;
    await store.transaction(async (tx) => {
      runs++;
      if ((await tx.get(key)) !== undefined) tx.delete(key);
    });
    expect(runs).toBe(1);
  }
  expect(store.size).toBe(0);
});

it('fails if it is used after its callback has ended', async () => {
  const store = await open();
  const late = await store.transaction((tx) => ({ tx }));
  await failure('InvalidOptions', () => late.tx.set('a', 1));
  await failure('InvalidOptions', () => late.tx.delete('a'));
  await failure('InvalidOptions', () => late.tx.get<number>('a'));
  await failure('InvalidOptions', () => late.tx.has('a'));
});

it('rejects too many writes in one transaction, and stores none of them', async () => {
  const store = await open();
  const attempt = () =>
    store.transaction((tx) => {
      for (let n = 0; n <= 65_536; n++) tx.set(String(n), n);
    });
  await failure('TooLarge', attempt);
  expect(store.size).toBe(0);
});

it.each([undefined, null, {}, 'work'])('rejects %j as the callback', async (work) => {
  const store = await open();
  const error = await failure('InvalidOptions', () => store.transaction(work as never));
  expect(error.message).toMatch(/transaction: `work` is .*; pass a function/);
});

it('refuses every write through the store inside the callback', async () => {
  const store = await open();
  const calls = [
    () => store.set('a', 1),
    () => store.delete('a'),
    () => store.increment('a'),
    () => store.update('a', () => 1),
    () => store.setMany([['a', 1]]),
    () => store.deleteMany(['a']),
    () => store.clear({ everywhere: true }),
    () => store.transaction((tx) => tx.set('a', 1)),
    () => store.collection('rows').insert({}),
  ];
  for (const call of calls) await failure('InvalidOptions', () => store.transaction(call as () => unknown));
  expect(store.size).toBe(0);
});

it('keeps a write through the store after an `await`, although the callback throws', async () => {
  const store = await open();
  const failed = store.transaction(async (tx) => {
    await tx.get('inside');
    tx.set('inside', 1);
    await store.set('outside', 1);
    throw new Error('cancelled');
  });
  await expect(failed).rejects.toThrow('cancelled');
  expect(await store.getMany(['inside', 'outside'])).toEqual([undefined, 1]);
});

it.each<[string, (tx: Transaction, context: Uint8Array) => void, unknown[]]>([
  ['nothing', () => {}, ['last', 'loser']],
  ['a delete', (tx) => tx.delete('k'), ['last']],
  ['a delete and a set', (tx) => [tx.delete('k'), tx.set('k', 'first')], ['last']],
  ['a delete with a context', (tx, context) => tx.delete('k', { context }), ['last']],
  ['a set with a context', (tx, context) => tx.set('k', 'first', { context }), ['last']],
])('removes the values that single calls would, if a set follows %s', async (_, first, expected) => {
  const [ada, ben] = [await member(), await member()];
  await ben.set('k', 'loser');
  await skipTime();
  await ada.set('k', 'winner');
  await meet(ada, ben);
  const { context } = await ada.getSiblings('k');
  await ada.transaction((tx) => {
    first(tx, context);
    tx.set('k', 'last');
  });
  expect((await ada.getSiblings('k')).values.map(({ value }) => value)).toEqual(expected);
});
