import { GossipStore } from '@gossipstore/core';
import { LIMIT, start } from './page.mjs';

let store;
const places = () => store.collection('places');
/** Held, so that it stays alive as the view of a screen does. */
let firstScreen;

start({
  async open({ server, invitation }) {
    const options = { relays: server ? [server] : [] };
    store = await (invitation ? GossipStore.join(invitation, options) : GossipStore.open('bench', options));
    firstScreen = places().view({ where: { isVisited: false }, orderBy: 'name', limit: LIMIT });
  },
  insert: (rows) => places().insertMany(rows),
  edit: ({ id }, population) => places().update(id, { population }),
  byName: () => firstScreen.ready.then(() => firstScreen.current),
  largest: () => places().find({ orderBy: '-population', limit: LIMIT }),
  count: () => places().count(),
  async invite() {
    const invitation = await store.link({ uses: 2 });
    await store.synced();
    return invitation;
  },
});
