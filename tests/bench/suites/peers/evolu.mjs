import * as E from '@evolu/common';
import { evoluWebDeps } from '@evolu/web';
import { LIMIT, start } from './page.mjs';

const columns = (type, names) => Object.fromEntries(names.map((name) => [name, type]));
const SCHEMA = {
  place: {
    id: E.id('Place'),
    ...columns(E.String, ['name', 'altName', 'country', 'featureCode', 'adminCode', 'muni']),
    ...columns(E.FiniteNumber, ['population', 'longitude', 'latitude']),
    isVisited: E.SqliteBoolean,
  },
};

let evolu;
const load = (query) => evolu.loadQuery(evolu.createQuery((db) => query(db.selectFrom('place'))));
const write = (method, row) => new Promise((onComplete) => E.getOrThrow(evolu[method]('place', row, { onComplete })));

start({
  async open({ server, invitation }) {
    evolu = E.createEvolu(evoluWebDeps)(SCHEMA, {
      transports: server ? [{ type: 'WebSocket', url: server }] : [],
      indexes: (create) => [create('byName').on('place').columns(['isVisited', 'name'])],
      ...(invitation && { externalAppOwner: E.createAppOwner(E.mnemonicToOwnerSecret(invitation)) }),
    });
  },
  // The writes of one turn are one transaction.
  insert: (rows) =>
    Promise.all(
      rows.map((row) =>
        write('upsert', { ...row, id: E.createIdFromString(row.id), isVisited: Number(row.isVisited) }),
      ),
    ),
  edit: ({ id }, population) => write('update', { id, population }),
  byName: () => load((places) => places.selectAll().where('isVisited', '=', 0).orderBy('name').limit(LIMIT)),
  largest: () => load((places) => places.selectAll().orderBy('population', 'desc').limit(LIMIT)),
  count: async () => (await load((places) => places.select(({ fn }) => fn.countAll().as('count'))))[0].count,
  invite: async () => (await evolu.appOwner).mnemonic,
});
