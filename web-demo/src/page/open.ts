// Opens the board of the page's address.
import { GossipStore, GossipStoreError } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import { Board, canEdit, type Store, schema, TRIP } from '../data/board.js';
import { seed } from '../data/seed.js';
import { reopen } from './reopen.js';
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

export const relaysOf = ({ relays }: Settings) => (relays?.length ? relays : undefined);

export const addressOf = (name: string) => (name === OWN_BOARD ? './' : `#store=${encodeURIComponent(name)}`);

export const phoneNameOf = (storeId: string) => `phone of ${storeId}`;

/** Returns whether this device has signed in. Unlike `Account.current`, it needs no download. */
export const hasAccount = (): boolean => load('hasAccount', false);

export const setHasAccount = (value: boolean): void => save('hasAccount', value);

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

export async function openStore(link: string, settings: Settings, account: Account | undefined): Promise<Store> {
  const options = { name: OWN_BOARD, schema, relays: relaysOf(settings) };
  return GossipStore.openLink(link, account && !(await isOnlyHere(link, account)) ? { ...options, account } : options);
}

export async function openBoard(
  settings: Settings,
  account: Account | undefined,
  onError: (error: unknown) => void,
): Promise<Board> {
  // The cards of such a board may still be on their way from another device.
  const isOwnListed = account?.stores.current.some(({ name }) => name === OWN_BOARD);
  const store = await openStore(location.href, settings, account).catch((error) => {
    const code = error instanceof GossipStoreError && error.code;
    const [first] = account?.stores.current ?? [];
    if (code === 'NameTaken' && first && !location.hash) {
      // After a lock-out, the account does not choose between several own boards. The person does.
      reopen(addressOf(first.name), { showsList: true });
      return new Promise<never>(() => {});
    }
    if (code !== 'InvalidOptions') throw error;
    onError({ code: 'InvalidRelay' });
    return GossipStore.openLink(location, { name: OWN_BOARD, schema, relays: [] });
  });
  store.addEventListener('error', ({ error }) => {
    // The board has moved into the account, or this device signs out; perhaps in another tab.
    if (error.code === 'Forgotten' && hasAccount()) reopen(location.href);
    // The stored data is gone. A new visit fetches it from the mailbox and the others.
    else if (error.code === 'StorageLost' && store.signal.aborted) reopen(location.href);
    else if (error.code === 'SignedOut') reopen('./');
    else onError(error);
  });
  const board = new Board(store);
  if (store.name === OWN_BOARD) {
    const fill = async () => {
      // The board may have been handed over.
      if (!canEdit(store)) return;
      // After a loss of the storage the cards come back from the others.
      if (!store.status.storage.lost && !(await board.trips.get(TRIP))) await seed(board);
      await board.introduce({ colour: 0 });
    };
    if (isOwnListed) store.synced().then(fill).catch(console.warn);
    else await fill();
  } else {
    const introduce = async () => {
      // A visitor by a public link is no member.
      if (!store.members.get(store.me) || !(canEdit(store) || store.status.access === 'reader')) return;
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
  const name = phoneNameOf(store.id);
  const isStored = (await GossipStore.list()).some((stored) => stored.name === name);
  const hasJoined = isStored && load('phone', '') !== '';
  const board = new Board(
    await (hasJoined
      ? GossipStore.open(name, { schema, relays: [] })
      : GossipStore.join(await store.link({ uses: 1, withoutRelays: true }), { name, schema, relays: [] })),
  );
  save('phone', board.store.me);
  if (!hasJoined) await board.introduce({ colour: 1 });
  return board;
}

/** Lets the second replica join again after its removal. */
export function inviteSecondReplica(): void {
  save('phone', '');
  location.reload();
}

/** Returns whether a link leads to a board that this device has, and the account has not. */
async function isOnlyHere(link: string, account: Account): Promise<boolean> {
  if (link.includes('join=')) return false;
  const wanted = new URLSearchParams(new URL(link).hash.slice(1)).get('store') ?? OWN_BOARD;
  const isWanted = ({ name }: { name: string }) => name === wanted;
  return !account.stores.current.some(isWanted) && (await GossipStore.list()).some(isWanted);
}
