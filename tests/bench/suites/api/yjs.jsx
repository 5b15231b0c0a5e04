/** The cards with Yjs, y-indexeddb and SyncedStore. */

import { getYjsDoc, syncedStore } from '@syncedstore/core';
import { useSyncedStore } from '@syncedstore/react';
import { createRoot } from 'react-dom/client';
import { IndexeddbPersistence } from 'y-indexeddb';
import { Card, COUNT, newCard } from './card.jsx';

export { timeToAllPainted } from './card.jsx';

const store = syncedStore({ cards: [] });
const persistence = new IndexeddbPersistence('cards', getYjsDoc(store));

function Board() {
  return useSyncedStore(store).cards.map(({ title, notes, assignee, done, order }) => (
    <Card key={order} title={title} notes={notes} assignee={assignee} done={done} />
  ));
}

createRoot(document.getElementById('root')).render(<Board />);

export async function fill() {
  await persistence.whenSynced;
  store.cards.push(...Array.from({ length: COUNT }, (_, n) => newCard(n)));
  // Transactions complete in order, so the cards are stored before this value.
  await persistence.set('filled', true);
}
