/** 5,000 cards with this store. */

import { GossipStore } from '@gossipstore/core';
import { useRows } from '@gossipstore/core/react';
import { createRoot } from 'react-dom/client';
import { allPainted, Card, COUNT, newCard, retitle, titlePainted } from './card.jsx';

const relays = location.search ? [location.search.slice(1)] : [];
const store = await GossipStore.openLink(location, { name: 'cards', relays });
const cards = store.collection('cards');

function Board() {
  return useRows(cards, { orderBy: 'order' }).map((card) => <Card key={card.id} {...card} />);
}

createRoot(document.getElementById('root')).render(<Board />);

window.bench = {
  fill: () => {
    for (let n = 0; n < COUNT; n++) cards.insert(newCard(n));
    // Closing waits until everything is stored.
    return store.close();
  },
  link: () => store.link(),
  rename: (title) => {
    const [first] = cards.view({ orderBy: 'order' }).current;
    void cards.update(first.id, { title });
    return performance.timeOrigin + performance.now();
  },
  retitle,
  titlePainted,
};
window.opened = allPainted();
