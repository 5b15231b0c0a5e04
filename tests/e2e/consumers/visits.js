// The scenario for each project: it counts its visits in a store, and shows the number as the
// title.
import { GossipStore } from '@gossipstore/core';

/** Counts one visit. Resolves to the number of visits when that is stored. */
export async function visit(options) {
  const store = await GossipStore.open('visits', { relays: [], ...options });
  const visits = ((await store.get('visits')) ?? 0) + 1;
  await store.set('visits', visits);
  await store.close();
  return visits;
}

/** Shows the number of visits, or the error. */
export async function show(options) {
  document.title = await visit(options).then((visits) => `visit ${visits}`, String);
}

/** Counts one visit. Resolves to a live view of the number of visits. */
export async function openVisits() {
  const store = await GossipStore.open('visits', { relays: [] });
  const view = store.view('visits');
  await store.update('visits', (visits = 0) => visits + 1);
  return view;
}
