import { GossipStore } from '@gossipstore/core';
import type { Account, AccountStore } from '@gossipstore/core/account';
import { type Notebook, schema } from './notebook';
import { relays } from './relays';

/** The scope keeps this account apart from those of other apps at the same origin. */
export const accountOptions = { relays, scope: 'notes' };

/** These errors have a place of their own on the screen. */
const SHOWN_ELSEWHERE = [
  'SignedOut',
  'LockedOut',
  'AwaitingApproval',
  'InvitationEnded',
  'InvalidRow',
  'Forgotten',
  'Removed',
];

/** Leaving hides a notebook, too, but what remains of it needs the person's attention. */
export const isArchived = ({ hidden, left }: AccountStore) => hidden && !left;

export async function openNotebook(account: Account, name: string): Promise<Notebook> {
  const notebook = await GossipStore.open(name, { account, relays, schema });
  notebook.addEventListener('error', ({ error }) => SHOWN_ELSEWHERE.includes(error.code) || reportError(error));
  return notebook;
}

/** Adds a notebook to the account, and returns its id. */
export async function createNotebook(account: Account, title: string, fill?: (notebook: Notebook) => Promise<void>) {
  const notebook = await openNotebook(account, crypto.randomUUID());
  const prepare = async () => {
    await fill?.(notebook);
    await notebook.setTitle(title);
  };
  await prepare().finally(() => notebook.close());
  return notebook.id;
}

/** Throws if a file is no complete export. A notebook cannot be taken out of the account again. */
export async function checkExport(file: Blob): Promise<void> {
  const trial = await GossipStore.open(crypto.randomUUID(), { storage: 'memory', relays: [] });
  await trial.import(file).finally(() => trial.forget({ discard: true }));
}

/** Adds the notebook of an invitation to the account, and returns its id. */
export async function joinNotebook(account: Account, link: string) {
  // With `relays`, a stranger's link cannot choose the server.
  const notebook = await GossipStore.join(link, { account, relays, schema });
  await notebook.close();
  return notebook.id;
}
