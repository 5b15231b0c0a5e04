import { IndexeddbPersistence } from 'y-indexeddb';
import * as Y from 'yjs';
import { LIMIT, start } from './page.mjs';

const doc = new Y.Doc();
const places = doc.getMap('places');
let persistence;

start({
  async open({ source }, show) {
    persistence = new IndexeddbPersistence('bench', doc);
    const [response] = await Promise.all([source && fetch(`${source}/rows.yjs`), persistence.whenSynced]);
    if (response) Y.applyUpdate(doc, new Uint8Array(await response.arrayBuffer()));
    const rows = [...places.values()].filter((row) => !row.isVisited);
    show(rows.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, LIMIT));
  },
  count: () => persistence.set('flush', 1).then(() => places.size),
  update(id, fields) {
    places.set(id, { ...places.get(id), ...fields });
    return persistence.set('flush', 1);
  },
});
