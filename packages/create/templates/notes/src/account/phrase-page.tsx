import type { Account } from '@gossipstore/core/account';
import { useEffect, useState } from 'react';
import { createNotebook } from '../data/account';
import { addWelcomeNote, WELCOME_NOTE } from '../note/welcome';
import { Form } from '../ui/form';
import { hrefOf, useRoute } from '../ui/route';

/** Only this mark is stored. The phrase never is, because deleted values stay in a browser's files. */
const UNCONFIRMED = 'notes: the phrase is unconfirmed';

/** Keeps the only copy of a new phrase in memory, until the person has written it down. */
export function useUnconfirmedPhrase() {
  // `null`: nothing is to be confirmed. Empty: the page was closed before that.
  const [phrase, setPhrase] = useState(() => localStorage.getItem(UNCONFIRMED));
  useEffect(
    () => (phrase === null ? localStorage.removeItem(UNCONFIRMED) : localStorage.setItem(UNCONFIRMED, '')),
    [phrase],
  );
  // Another tab may have the phrase, and confirm it.
  useEffect(() => {
    const follow = ({ key, newValue }: StorageEvent) => key === UNCONFIRMED && newValue === null && setPhrase(null);
    addEventListener('storage', follow);
    return () => removeEventListener('storage', follow);
  }, []);
  useEffect(() => {
    const warn = (event: Event) => phrase && event.preventDefault();
    addEventListener('beforeunload', warn);
    return () => removeEventListener('beforeunload', warn);
  }, [phrase]);
  return [phrase, setPhrase] as const;
}

/** The button that had the focus is gone, so a screen reader would not announce this page. */
function focus(heading: HTMLElement | null) {
  heading?.focus();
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
  const { invitation } = useRoute();

  async function start() {
    if (!invitation && account.stores.current.length === 0) {
      location.replace(hrefOf(await createNotebook(account, `${account.name}’s notes`, addWelcomeNote), WELCOME_NOTE));
    }
    onConfirmed();
  }

  if (!phrase) {
    return (
      <main className="sheet stack">
        <h1 tabIndex={-1} ref={focus}>
          Do you have your recovery phrase?
        </h1>
        <p>
          This page was closed while it showed the twelve words. They are stored nowhere, so it cannot show them again.
        </p>
        <Form submit="No, start again" onSubmit={() => account.signOut({ discard: true }).then(onConfirmed)} />
        <Form submit="Yes, open my notes" tone="plain" onSubmit={start} />
      </main>
    );
  }
  return (
    <main className="sheet stack">
      <h1 tabIndex={-1} ref={focus}>
        Your recovery phrase
      </h1>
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
