// Helpers of all examples: their messages, the person's name and the offline start.
import type { GossipStore } from '@gossipstore/core';

/** Shows why a store did not open, such as a link that is cut off. */
export function showFailure(error: Error): never {
  document.body.inert = false;
  document.body.replaceChildren(message('alert', `This page did not open: ${error.message}`));
  throw error;
}

/** Says that the page only seems empty, until an invited device has its data. */
export function showArrival(store: Pick<GossipStore, 'status' | 'addEventListener'>): void {
  if (store.status.arrived) return;
  const waiting = message('status', 'Waiting for the data, from the relay or from somebody who has it.');
  document.body.prepend(waiting);
  store.addEventListener('status', ({ status }) => status.arrived && waiting.remove());
}

/** Copies a link to the store, and says so on the pressed button. */
export async function copyLink(store: Pick<GossipStore, 'link'>, button: EventTarget | null): Promise<void> {
  await navigator.clipboard.writeText(await store.link());
  if (!(button instanceof HTMLElement)) return;
  button.classList.add('copied');
  setTimeout(() => button.classList.remove('copied'), 2_000);
}

/** Keeps the text of a field for the next load of this tab. */
export function remember(input: HTMLInputElement): HTMLInputElement {
  // The two frames of the gallery share one storage.
  const key = `${input.id} ${location.href}`;
  input.value = sessionStorage.getItem(key) ?? input.value;
  input.addEventListener('input', () => sessionStorage.setItem(key, input.value));
  return input;
}

/** Lets the page open offline: gives the service worker the files that it has missed. */
export async function keepPage(): Promise<void> {
  const workers = navigator.serviceWorker;
  if (import.meta.env.DEV || !workers) return;
  const { installing, active } = await workers.register('../sw.js');
  const urlsToCache = [
    location.href.replace(/#.*/, ''),
    ...performance.getEntriesByType('resource').map(({ name }) => name),
  ];
  (active ?? installing)?.postMessage({ type: 'CACHE_URLS', payload: { urlsToCache } });
}

function message(role: string, textContent: string): HTMLElement {
  return Object.assign(document.createElement('p'), { role, textContent, className: 'message' });
}
