// The address is `#/notebook/note`, so reloading and the back button work.
import { useSyncExternalStore } from 'react';

export const hrefOf = (notebook = '', note = '') => `#/${notebook}/${note}`;

export function useRoute(): { notebook?: string; note?: string; isInvitation: boolean } {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  const [, notebook, note] = hash.split('/');
  return { notebook, note, isInvitation: hash.startsWith('#join=') };
}

function subscribe(listener: () => void) {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}
