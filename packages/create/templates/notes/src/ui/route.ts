// The address is `#/notebook/note`, so reloading and the back button work.
import { GossipStore } from '@gossipstore/core';
import { useSyncExternalStore } from 'react';

export const hrefOf = (notebook = '', note = '') => `#/${notebook}/${note}`;

export function useRoute() {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  const [, notebook, note]: (string | undefined)[] = hash.split('/');
  return { notebook, note, invitation: GossipStore.previewLink(hash), isDeviceLink: hash.startsWith('#device=') };
}

function subscribe(listener: () => void) {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}
