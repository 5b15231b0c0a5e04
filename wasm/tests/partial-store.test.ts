/** A store that has the keys of a transaction, but has lost the source of its values. */
import { setImmediate } from 'node:timers/promises';
import { connect } from '@gossipstore/core/testing';
import { expect, it } from 'vitest';
import { errorsOf, failure, meet, member, temporaryFolder } from './store.js';

const ROWS = 400;
const KEYS = 'abcdefghijklmnopqrstuvwxyz';
const SORTED = { orderBy: 'rank' } as const;

type Note = { rank: number; text: string };

async function interrupt() {
  const ada = await member();
  const ben = await member({ storage: { directory: temporaryFolder() }, cache: { maxMemoryBytes: 2 ** 20 } });
  const errors = errorsOf(ben);
  const notes = ben.collection<Note>('notes');
  const view = notes.view(SORTED);
  await view.ready;
  const lengths = new Set<number>();
  view.subscribe(({ length }) => lengths.add(length));
  await ada.transaction((tx) => {
    for (const key of KEYS) tx.set(key, 'y'.repeat(100_000));
    const rows = tx.collection<Note>('notes');
    for (let rank = 0; rank < ROWS; rank += 1) rows.insert({ rank, text: 'x'.repeat(10_000) });
  });
  const separate = await connect(ada, ben);
  // Events come too late for this.
  while (!(await ben.has('z'))) await setImmediate();
  separate();
  await expect.poll(() => view.loaded).toBe(false);
  return { ada, ben, notes, view, lengths, errors };
}

it('shows no part of the transaction, and all of it when the source is back', async () => {
  const { ada, ben, notes, view, lengths, errors } = await interrupt();
  for (const query of [{}, SORTED]) await failure('StorePartial', () => notes.find(query));
  await failure('StorePartial', () => notes.count({ where: { text: '' } }));
  await failure('StorePartial', () => ben.export({ allowPartial: true }));
  expect(await notes.count()).toBe(ROWS);
  await meet(ada, ben);
  await view.ready;
  expect([[...lengths], errors]).toEqual([[0, ROWS], []]);
});

it('goes on with writes and with other views', async () => {
  const { ben, notes, view } = await interrupt();
  notes.insert({ rank: -1, text: 'own' });
  await ben.set('key', 1);
  expect([await ben.view('key').ready, view.current.length]).toEqual([1, 1]);
});

it('computes no write from a missing value', async () => {
  const { ben } = await interrupt();
  await failure('ValueLost', () => ben.update('z', (value) => `${value}!`));
  await failure('ValueLost', () => ben.transaction(async (tx) => tx.set('z', `${await tx.get('z')}!`)));
});

it('takes the values from a backup', async () => {
  const { ada, ben, view } = await interrupt();
  await ben.restore(await ada.export(), { allowPartial: true });
  expect(await view.ready).toHaveLength(ROWS);
  await expect.poll(() => ben.status.partial).toBeUndefined();
});

it('rejects a waiting view when it is closed', async () => {
  const { ben, view } = await interrupt();
  await Promise.all([failure('Closed', () => view.ready), ben.close()]);
});
