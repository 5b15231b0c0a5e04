import type { Account } from '@gossipstore/core/account';
import { useState } from 'react';
import { Form, PhraseField } from '../ui/form';

/** Replaces the keys of all notebooks. With `resume`, only of those that were missed before. */
export function LockOut({ account, resume }: { account: Account; resume?: boolean }) {
  const [isDone, setDone] = useState(false);

  async function lockOut(phrase: string, skipSilentRelays: boolean) {
    const { failed } = await account.signOutOthers({ phrase, resume, skipSilentRelays });
    if (failed.length > 0) throw failed[0].error;
    setDone(true);
  }

  return isDone ? (
    <p className="success" role="alert">
      Your other devices are locked out. Now check your notebooks and their members: a thief may have added some.
    </p>
  ) : (
    <Form
      submit="Lock out other devices"
      tone="danger"
      onSubmit={({ phrase }, isForced) => lockOut(phrase, isForced)}
      force={{ after: 'MailboxUnreachable', label: 'Go on without the silent relays' }}
    >
      <p>Your other devices stop syncing until you enter the phrase there. They keep the notes that they have.</p>
      <PhraseField />
    </Form>
  );
}
