import { Dexie, liveQuery } from 'dexie';
import { LIMIT, start } from './page.mjs';

export * from './page.mjs';

start(async () => {
  const database = new Dexie('bench');
  database.version(1).stores({ cities: 'id, [country+population]' });
  const { cities } = await database.open();
  const find = (country) =>
    cities
      .where('[country+population]')
      .between([country, Dexie.minKey], [country, Dexie.maxKey])
      .reverse()
      .limit(LIMIT)
      .toArray();
  return {
    insertAll: (rows) => cities.bulkAdd(rows),
    update: (id, fields) => cities.update(id, fields),
    find,
    subscribe: (country, listener) => liveQuery(() => find(country)).subscribe(listener),
  };
});
