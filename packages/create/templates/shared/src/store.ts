import { GossipStore } from '@gossipstore/core';
import { showOtherLists, whileOpening } from './frame';
import { listOf, schema } from './list';

// `npm run dev` starts a relay and sets this variable.
const relay: string | undefined = import.meta.env.VITE_RELAY;

/** The store of the invitation in the page's address, or else the visitor's own. */
export const store = await whileOpening(
  GossipStore.openLink(location, { name: 'list', relays: relay ? [relay] : [], schema }),
);
export const list = listOf(store);
void showOtherLists(store.name, 'list');

export async function invite() {
  if (relay) prompt('Open this link in another browser, or in a private window:', await store.link());
  else alert('This app was built without a relay. Set VITE_RELAY, and build it again.');
}

export function addItem(event: { preventDefault(): void; currentTarget: EventTarget | null }) {
  event.preventDefault();
  const form = event.currentTarget as HTMLFormElement;
  const text = String(new FormData(form).get('text')).trim();
  if (text) list.add(text);
  form.reset();
}

if (import.meta.env.DEV) void import('@gossipstore/inspector').then(({ inspect }) => inspect(store));
