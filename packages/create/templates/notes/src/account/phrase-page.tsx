import type { Account } from '@gossipstore/core/account';
import { useEffect, useState } from 'react';
import { createNotebook } from '../data/account';
import { addWelcomeNote, WELCOME_NOTE } from '../note/welcome';
import { Form } from '../ui/form';
import { hrefOf, useRoute } from '../ui/route';

const STORAGE_KEY = 'notes: unconfirmed phrase';

/** Keeps the only copy of a new phrase, also across a reload, until the person has saved it. */
export function useUnconfirmedPhrase() {
  const [phrase, setPhrase] = useState(() => localStorage.getItem(STORAGE_KEY));
  useEffect(
    () => (phrase ? localStorage.setItem(STORAGE_KEY, phrase) : localStorage.removeItem(STORAGE_KEY)),
    [phrase],
  );
  return [phrase, setPhrase] as const;
}

export function PhrasePage({
  account,
  phrase,
  onConfirmed,
}: {
  account: Account;
  phrase: string;
  onConfirmed(): void;
}) {
  const { isInvitation } = useRoute();

  async function start() {
    if (!isInvitation && account.stores.current.length === 0) {
      location.replace(hrefOf(await createNotebook(account, `${account.name}’s notes`, addWelcomeNote), WELCOME_NOTE));
    }
    onConfirmed();
  }

  return (
    <main className="sheet stack">
      <h1>Your recovery phrase</h1>
      <p>
        These words sign you in on other devices, and lock out a lost one. Nobody can reset them, and you will not see
        them again.
      </p>
      <p className="phrase" translate="no">
        {phrase}
      </p>
      <Form submit="Open my notes" onSubmit={start}>
        <label className="row">
          <input type="checkbox" required /> I have written them down
        </label>
      </Form>
    </main>
  );
}
