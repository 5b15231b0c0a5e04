// The parts of the page around the app. They need no framework.
import { GossipStore } from '@gossipstore/core';

/** Leaves the frame of `index.html` on the screen until a store has opened, or shows why not. */
export async function whileOpening<Store>(opening: Promise<Store>): Promise<Store> {
  const frame = document.getElementById('frame');
  try {
    const store = await opening;
    frame?.remove();
    return store;
  } catch (error) {
    frame?.querySelector('p')?.replaceChildren(`The list did not open: ${(error as Error).message}`);
    throw error;
  }
}

/** Links to the other lists of this browser. The plain address always opens the visitor's own. */
export async function showOtherLists(current: string, own: string): Promise<void> {
  const joined = (await GossipStore.list()).map(({ name }) => name).filter((name) => name.startsWith(`${own} (`));
  const links = [own, ...joined]
    .filter((name) => name !== current)
    .map((name) =>
      Object.assign(document.createElement('a'), {
        href: `#store=${encodeURIComponent(name)}`,
        textContent: name === own ? 'Your own list' : `Shared ${name}`,
      }),
    );
  if (links.length > 0) document.body.appendChild(document.createElement('nav')).append(...links);
}
