import { completionOf, resultOf, start } from './page.mjs';

export * from './page.mjs';

const request = indexedDB.open('bench', 1);
request.onupgradeneeded = () => request.result.createObjectStore('entries');
const database = await resultOf(request);

function setAll(entries) {
  // Strict like the transactions of GossipStore.
  const transaction = database.transaction('entries', 'readwrite', { durability: 'strict' });
  const store = transaction.objectStore('entries');
  for (const [key, value] of entries) store.put(value, key);
  return completionOf(transaction);
}

await start({
  get: (key) => resultOf(database.transaction('entries').objectStore('entries').get(key)),
  set: (key, value) => setAll([[key, value]]),
  setAll,
});
