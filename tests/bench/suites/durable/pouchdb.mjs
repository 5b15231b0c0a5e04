import PouchDB from 'pouchdb-browser';
import { start } from './page.mjs';

export * from './page.mjs';

const database = new PouchDB('bench');

await start({
  get: (key) =>
    database.get(key).catch((error) => {
      if (error.status !== 404) throw error;
    }),
  // Only for new keys. To overwrite a key, its revision would have to be read first.
  set: (key, value) => database.put({ _id: key, ...value }),
  async setAll(entries) {
    const results = await database.bulkDocs(entries.map(([key, value]) => ({ _id: key, ...value })));
    const failed = results.find(({ ok }) => !ok);
    if (failed) throw new Error(`PouchDB did not write ${failed.id}: ${failed.message}`);
  },
});
