import { IndexeddbPersistence } from 'y-indexeddb';
import * as Y from 'yjs';
import { completionOf, start } from './page.mjs';

export * from './page.mjs';

const map = new Y.Doc().getMap('values');
const { db } = await new IndexeddbPersistence('bench', map.doc).whenSynced;

// y-indexeddb does not report when it has stored a change. It begins its transaction before `set`
// returns, so the latest transaction contains the change. A transaction of the benchmark's own
// would have to wait for that one, and add a round trip.
let stored;
const begin = db.transaction.bind(db);
db.transaction = (...args) => {
  const transaction = begin(...args);
  stored = completionOf(transaction);
  return transaction;
};

function setAll(entries) {
  map.doc.transact(() => {
    for (const [key, value] of entries) map.set(key, value);
  });
  return stored;
}

await start({
  get: (key) => map.get(key),
  set: (key, value) => setAll([[key, value]]),
  setAll,
  readAll: () => [...map.values()],
});
