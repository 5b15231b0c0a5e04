import { GossipStore } from '@gossipstore/core';
import { expect, it, onTestFinished } from 'vitest';
import { Board, schema } from './board.js';
import { placeBetween } from './place.js';

it.each(['!!', '', 'a', 'a00'])('adds to a checklist whose last item has the order "%s"', async (order) => {
  const options = { storage: 'memory', relays: [] } as const;
  const [store, other] = [
    await GossipStore.open('own', { ...options, schema }),
    await GossipStore.open('other', options),
  ];
  onTestFinished(async () => void (await Promise.all([store.close(), other.close()])));
  await other.collection('items').insert({ card: 'trip', text: 'Forged', order });
  await store.import(await other.export());

  const board = new Board(store);
  await board.cards.insert({ id: 'trip', place: placeBetween(0, undefined, undefined) });
  const items = board.itemsOf('trip');
  await items.ready;
  await board.addItem('trip', 'Passport');
  expect(items.current.map(({ text }) => text)).toEqual(['Passport']);
});
