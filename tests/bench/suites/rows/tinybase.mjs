import { createIndexes, createStore } from 'tinybase';
import { createIndexedDbPersister } from 'tinybase/persisters/persister-indexed-db';
import { LIMIT, start } from './page.mjs';

export * from './page.mjs';

start(async () => {
  const store = createStore();
  const persister = await createIndexedDbPersister(store, 'bench').load();
  const indexes = createIndexes(store);
  indexes.setIndexDefinition('byCountry', 'cities', 'country', 'population', undefined, (a, b) => b - a);
  const find = (country) =>
    indexes
      .getSliceRowIds('byCountry', country)
      .slice(0, LIMIT)
      .map((id) => ({ id, ...store.getRow('cities', id) }));
  return {
    async insertAll(rows) {
      store.setTable('cities', Object.fromEntries(rows.map(({ id, ...fields }) => [id, fields])));
      await persister.save();
    },
    // Not saved, because that writes the whole table.
    update: (id, fields) => store.setPartialRow('cities', id, fields),
    find,
    subscribe(country, listener) {
      indexes.addSliceRowIdsListener('byCountry', country, () => listener(find(country)));
      listener(find(country));
    },
  };
});
