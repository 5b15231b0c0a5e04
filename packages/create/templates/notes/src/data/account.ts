import { GossipStore } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import { type Notebook, schema } from './notebook';
import { relays } from './relays';

/** The scope keeps this account apart from those of other apps at the same origin. */
export const accountOptions = { relays, scope: 'notes' };

export async function openNotebook(account: Account, name: string): Promise<Notebook> {
  const notebook = await GossipStore.open(name, { account, relays, schema });
  // A sign-out is no failure. The account's status shows it.
  notebook.addEventListener('error', ({ error }) => error.code === 'SignedOut' || reportError(error));
  return notebook;
}

/** Adds a notebook to the account, and returns its id. */
export async function createNotebook(account: Account, title: string, fill?: (notebook: Notebook) => Promise<void>) {
  const notebook = await openNotebook(account, `notebook ${Date.now()}`);
  try {
    await notebook.set('title', title);
    await fill?.(notebook);
    return notebook.id;
  } finally {
    await notebook.close();
  }
}

/** Adds the notebook of an invitation to the account, and returns its id. */
export async function joinNotebook(account: Account, link: string) {
  // With `relays`, a stranger's link cannot choose the server.
  const notebook = await GossipStore.join(link, { account, relays, schema });
  await notebook.close();
  return notebook.id;
}
