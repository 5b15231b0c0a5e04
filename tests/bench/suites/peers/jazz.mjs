import { co, z } from 'jazz-tools';
import { JazzBrowserContextManager } from 'jazz-tools/browser';
import { LIMIT, start } from './page.mjs';

const fields = (type, names) => Object.fromEntries(names.map((name) => [name, type]));
const Place = co.map({
  ...fields(z.string(), ['name', 'altName', 'country', 'featureCode', 'adminCode', 'muni']),
  ...fields(z.number(), ['population', 'longitude', 'latitude']),
  isVisited: z.boolean(),
});
const Places = co.list(Place);
const WITHOUT_LIMIT = { timeout: 1e9 };

let account;
let places = [];
const first = (rows, compare) => rows.toSorted(compare).slice(0, LIMIT);

start({
  async open({ server, invitation }) {
    const manager = new JazzBrowserContextManager();
    await manager.createContext({ sync: server ? { peer: server } : { when: 'never' } });
    account = manager.getCurrentValue().me;
    const id = invitation ?? localStorage.places;
    // Jazz has no queries, so sorting needs all rows. A new device may have to ask again.
    while (id && !places.$isLoaded) places = await Places.load(id, { resolve: { $each: true } });
  },
  async insert(rows) {
    const owner = co.group().create().makePublic();
    places = Places.create([], owner);
    // One transaction may have 1 MiB.
    for (let at = 0; at < rows.length; at += 1_000)
      places.$jazz.push(...rows.slice(at, at + 1_000).map(({ id: _, ...row }) => Place.create(row, owner)));
    localStorage.places = places.$jazz.id;
    await account.$jazz.waitForAllCoValuesSync(WITHOUT_LIMIT);
  },
  edit(place, population) {
    place.$jazz.set('population', population);
    return place.$jazz.waitForSync();
  },
  byName: async () =>
    first(
      places.filter((place) => !place.isVisited),
      (a, b) => (a.name < b.name ? -1 : 1),
    ),
  largest: async () => first([...places], (a, b) => b.population - a.population),
  count: async () => places.length,
  invite: () => account.$jazz.waitForAllCoValuesSync(WITHOUT_LIMIT).then(() => places.$jazz.id),
});
