/** The cards with GossipStore. */

import { GossipStore } from '@gossipstore/core';
import { useView } from '@gossipstore/core/react';
import { createRoot } from 'react-dom/client';
import { Card, COUNT, newCard } from './card.jsx';

export { timeDomEdit, timeToAllPainted, titlePainted } from './card.jsx';

const relays = new URLSearchParams(location.search).getAll('relay');
const store = await (location.hash ? GossipStore.join(location.hash) : GossipStore.open('cards', { relays }));
const cards = store.collection('cards');

function Board() {
  return useView(cards.view({ orderBy: 'order' })).data?.map((card) => <Card key={card.id} {...card} />);
}

createRoot(document.getElementById('root')).render(<Board />);

export function fill() {
  for (let n = 0; n < COUNT; n++) cards.insert(newCard(n));
  // Closing waits until everything is stored.
  return store.close();
}

export const invite = async () => new URL(await store.link()).hash.slice(1);

/** Changes the title of the first card. Returns the milliseconds since 1970. */
export function rename(title) {
  const [first] = cards.view({ orderBy: 'order' }).current;
  void cards.update(first.id, { title });
  return performance.timeOrigin + performance.now();
}
