/** Dexie without an index. It only sorts by one field, because each step reads all rows alike. */
import { Dexie } from 'dexie';
import type { City, Contender } from './steps.ts';

export async function open(): Promise<Contender> {
  const database = new Dexie('bench');
  database.version(1).stores({ cities: 'id' });
  const cities = (await database.open()).table<City>('cities');
  return {
    insertAll: (all) => cities.bulkAdd(all as City[]),
    editAll: (all) =>
      cities.bulkPut(all.map((city, n) => ({ ...city, isVisited: true, population: city.population + (n % 2) }))),
    write: async () => {},
    async run({ query: { where, orderBy, limit } }) {
      if (typeof orderBy !== 'string' || !orderBy.startsWith('-')) return undefined;
      const { country } = (where ?? {}) as Partial<City>;
      const selected = cities.filter((city) => !country || city.country === country);
      const sorted = await (country ? selected : cities.toCollection()).sortBy(orderBy.slice(1));
      return sorted
        .reverse()
        .slice(0, limit)
        .map(({ id }) => id);
    },
  };
}
