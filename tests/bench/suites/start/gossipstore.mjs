import { GossipStore } from '@gossipstore/core';
import { wasmBytes } from '../../harness/wasm-memory.mjs';
import { LIMIT, start } from './page.mjs';

const CARDS = 20;
const DAY_MS = 86_400_000;

let store;
const placesOf = (store) => store.collection('places');

start({
  /** Writes the rows in so many steps, and returns an invitation. */
  async publish(url, steps, options) {
    const rows = await (await fetch(url)).json();
    store = await GossipStore.open('bench', options);
    await store.setTitle('Places');
    for (const size = rows.length / steps; rows.length > 0;) {
      await placesOf(store).insertMany(rows.splice(0, size));
      if (options.mailbox !== false) await store.synced();
    }
    const invitation = await store.link({ uses: 100 });
    if (options.mailbox !== false) await store.synced().then(() => store.close());
    return invitation;
  },
  async open({ source, relays, writesFirst, hasCards }, show, showTitle) {
    if (source && GossipStore.previewLink(source)?.title) showTitle();
    store = await (source
      ? GossipStore.join(source, { name: 'bench', relays })
      : GossipStore.open('bench', { relays }));
    if (writesFirst) void store.set('last opened', Date.now());
    const list = placesOf(store).view({ where: { isVisited: false }, orderBy: 'name', limit: LIMIT });
    list.subscribe(show);
    if (!hasCards) return;
    if (source) await store.synced().then(() => store.set('draft', 'x', { ttl: DAY_MS }));
    await list.ready;
    for (const { id } of list.current.slice(0, CARDS)) {
      const comments = store.collection('comments').view({ where: { place: id } });
      comments.subscribe(() => {});
    }
  },
  async count() {
    await store.synced();
    return placesOf(store).count();
  },
  update: (id, fields) => placesOf(store).update(id, fields),
  wasmBytes,
});
