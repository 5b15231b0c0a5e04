// Opens the board of the page's address.
import { GossipStore, GossipStoreError } from '@gossipstore/core';
import { Board, canEdit, type Store, schema, TRIP } from '../data/board.js';
import { seed } from '../data/seed.js';
import { load, save } from './saved.js';

/** The name of the visitor's own store. */
export const OWN_BOARD = 'board';

/** How long a returning visitor waits for the settings. The store remembers its relays. */
const SETTINGS_TIMEOUT_MS = 1_000;

/** The file `settings.json` beside the page. */
export interface Settings {
  /** They replace those of an invitation, so that a stranger's link cannot choose a server. */
  readonly relays?: readonly string[];
  /** The page's address for other devices, if it differs from the one in the address bar. */
  readonly page?: string;
}

export async function loadSettings(): Promise<Settings> {
  const canSkip = navigator.serviceWorker?.controller && !location.hash.includes('join=');
  try {
    const response = await fetch('settings.json', {
      signal: canSkip ? AbortSignal.timeout(SETTINGS_TIMEOUT_MS) : null,
    });
    return await response.json();
  } catch {
    return {};
  }
}

export function openStore(link: string, { relays }: Settings): Promise<Store> {
  return GossipStore.openLink(link, { name: OWN_BOARD, schema, relays: relays?.length ? relays : undefined });
}

export async function openBoard(settings: Settings, onError: (error: unknown) => void): Promise<Board> {
  const store = await openStore(location.href, settings).catch((error) => {
    if (!(error instanceof GossipStoreError) || error.code !== 'InvalidOptions') throw error;
    onError({ code: 'InvalidRelay' });
    return GossipStore.openLink(location, { name: OWN_BOARD, schema, relays: [] });
  });
  store.addEventListener('error', ({ error }) => onError(error));
  const board = new Board(store);
  if (store.name === OWN_BOARD) {
    // After a loss of the storage the cards come back from the others.
    if (!store.status.storage.lost && !(await board.trips.get(TRIP))) await seed(board);
    await board.introduce({ colour: 0 });
  } else {
    const introduce = async () => {
      if (!canEdit(store)) return;
      store.removeEventListener('status', introduce);
      // Which name is free is known after the first sync.
      await store.synced();

      // A browser that stores nothing is a new device after each reload, but the same person.
      await board.introduce(await board.people.get(load(`me ${store.name}`, store.me)));
      save(`me ${store.name}`, store.me);
    };
    store.addEventListener('status', introduce);
    void introduce();
  }
  return board;
}

/** Opens a second replica of a board. It has no relay: its only link is to the first. */
export async function openSecondReplica({ store }: Board): Promise<Board> {
  const name = `phone of ${store.id}`;
  const isStored = (await GossipStore.list()).some((stored) => stored.name === name);
  const isMember = isStored && store.members.current.some(({ id }) => id === load('phone', ''));
  const board = new Board(
    await (isMember
      ? GossipStore.open(name, { schema, relays: [] })
      : GossipStore.join(await store.link({ uses: 1, withoutRelays: true }), { name, schema, relays: [] })),
  );
  save('phone', board.store.me);
  if (!isMember) await board.introduce({ colour: 1 });
  return board;
}
