import { GossipStore, type OpenOptions } from '@gossipstore/core';
import type { City, Contender } from './steps.ts';

export async function open(options: OpenOptions): Promise<Contender> {
  const store = await GossipStore.open('bench', { relays: [], ...options });
  const cities = store.collection<City>('cities');
  const changesOf = ({ population }: City, n: number) => ({
    isVisited: true,
    ...(n % 2 && { population: population + 1 }),
  });
  return {
    insertAll: (all) => cities.insertMany(all, { undoable: false }),
    editAll: (all) =>
      cities.updateMany(
        all.map((city, n) => [city.id, changesOf(city, n)] as never),
        { undoable: false },
      ),
    // It also voids the groups that the last visit has stored.
    write: () => cities.insert({ id: 'new' } as City).then(() => cities.delete('new')),
    async run({ result, query }) {
      if (result === 'rows') return (await cities.find(query)).map(({ id }) => id);
      return result === 'count' ? [await cities.count(query)] : [...(await cities.groups(result).ready)];
    },
  };
}
