// Every change of this device's account: creating it, signing in and out, and keeping boards in it.
import { GossipStore, GossipStoreError, StoredFile } from '@gossipstore/core';
import { Account, type SignInOptions, type SignOutOptions } from '@gossipstore/core/account';
import { connect } from '@gossipstore/core/testing';
import { addressOf, hasAccount, OWN_BOARD, phoneNameOf, relaysOf, type Settings, setHasAccount } from '../page/open.js';
import { reopen, reopenAfter } from '../page/reopen.js';
import { forgetTitles } from '../page/titles.js';

export interface Created {
  readonly account: Account;
  readonly phrase: string;
  readonly hasPasskey: boolean;
}

export type Progress = readonly [done: number, total: number];

export const currentAccount = (settings: Settings) => Account.current({ relays: relaysOf(settings) });

/** Returns whether the person has yet to confirm the phrase. Such an account has no boards. */
export const isUnconfirmed = (account: Account): boolean => !hasAccount() && account.stores.current.length === 0;

/** Creates an account. Without a passkey that fits, the phrase is its only key. */
export async function createAccount(settings: Settings, name: string | undefined, passkey: boolean): Promise<Created> {
  await discardUnconfirmed(settings);
  const options = { relays: relaysOf(settings), name };
  try {
    return { ...(await Account.create({ ...options, passkey })), hasPasskey: passkey };
  } catch (error) {
    if (!(error instanceof GossipStoreError) || error.code !== 'PasskeyUnsupported') throw error;
    return { ...(await Account.create(options)), hasPasskey: false };
  }
}

/** Signs in, and reopens the page with the list of boards. */
export async function signIn(settings: Settings, options: SignInOptions): Promise<void> {
  await discardUnconfirmed(settings);
  await Account.signIn({ ...options, relays: relaysOf(settings) });
  setHasAccount(true);
  reopen(location.href, { showsList: true });
}

/** Returns the names of the boards that this device keeps outside the account. */
export async function listLocalBoards(): Promise<string[]> {
  const names = (await GossipStore.list()).map(({ name }) => name);
  return names.filter((name) => name === OWN_BOARD || name.startsWith(`${OWN_BOARD} (`));
}

/**
 * Moves all boards of this device into a new account, and reopens the page.
 * @param shown the open board
 */
export function keepAllBoards(account: Account, shown: Shown, onProgress: (progress: Progress) => void): Promise<void> {
  setHasAccount(true);
  const work = async () => {
    const names = await listLocalBoards();
    for (const [index, name] of names.entries()) {
      onProgress([index, names.length]);
      // The board then stays on this device, and the list offers it again.
      await adopt(account, name).catch(console.warn);
    }
    return addressIn(account, shown);
  };
  return reopenAfter(work, { showsList: true });
}

/** Moves one board into the account, and reopens the page. */
export function keepBoard(account: Account, shown: Shown, name: string): Promise<void> {
  return reopenAfter(() => adopt(account, name).then(() => addressIn(account, shown)), { showsList: true });
}

/** Deletes the account's boards from this device, with all that the page has noted about them. */
export function signOut(account: Account, options: SignOutOptions): Promise<void> {
  return reopenAfter(async () => {
    const stores = account.stores.current;
    await account.signOut(options);
    setHasAccount(false);
    forgetTitles(stores.map(({ name }) => name));
    return './';
  });
}

type Shown = Pick<GossipStore, 'id' | 'name'>;

async function adopt(account: Account, name: string): Promise<void> {
  await mergePhone(name);
  const { id } = await account.adopt(name);
  // Ben's phone is a member outside the account. It would keep a copy after signing out, and its
  // key after a lock-out.
  await GossipStore.forget(phoneNameOf(id), { discard: true });
}

/** Gives a board the edits that Ben's phone has made in flight mode. */
async function mergePhone(name: string): Promise<void> {
  await using board = await GossipStore.open(name);
  if (!(await GossipStore.list()).some((stored) => stored.name === phoneNameOf(board.id))) return;
  await using phone = await GossipStore.open(phoneNameOf(board.id));
  if (!['writer', 'admin'].includes(phone.status.access)) return;
  await phone.reconnect();
  const separate = await connect(board, phone);
  try {
    await phone.synced({ peers: 1, signal: AbortSignal.timeout(10_000) });
    if (phone.status.files.pending > 0) await fetchPhotos(board);
    // Beside a linked writer, the board would leave the upload of those photos to it for a minute.
    await phone.disconnect();
  } finally {
    separate();
  }
}

/** The bytes of a photo move only when it is read. */
async function fetchPhotos(board: GossipStore): Promise<void> {
  const cards = await board.collection<{ cover?: unknown }>('cards').find();
  const covers = cards.flatMap(({ cover, conflicts }) => conflicts.cover?.map(({ value }) => value) ?? [cover]);
  const unlessLost = (error: GossipStoreError) => error.code === 'FileUnavailable' || Promise.reject(error);
  await Promise.all(covers.map((cover) => cover instanceof StoredFile && cover.blob().catch(unlessLost)));
}

/** A board gets another name if the account has one with its name already. */
function addressIn(account: Account, { id, name }: Shown): string {
  return addressOf(account.stores.current.find((store) => store.id === id)?.name ?? name);
}

/** Nobody may know the phrase of an account whose creation was abandoned. */
async function discardUnconfirmed(settings: Settings): Promise<void> {
  const account = await currentAccount(settings);
  if (account && isUnconfirmed(account)) await account.signOut({ discard: true });
}
