import { Dexie } from 'dexie';
import { LIMIT, start } from './page.mjs';

const database = new Dexie('bench');
database.version(1).stores({ places: 'id, name', settings: '' });
const { places, settings } = database;

start({
  async open({ source, writesFirst }, show) {
    if (source) await places.bulkAdd(await (await fetch(`${source}/rows.json`)).json());
    if (writesFirst) void settings.put(Date.now(), 'last opened');
    show(
      await places
        .orderBy('name')
        .filter((row) => !row.isVisited)
        .limit(LIMIT)
        .toArray(),
    );
  },
  count: () => places.count(),
  update: (id, fields) => places.update(id, fields),
});
