import type { Account, SignOutOthersResult } from '@gossipstore/core/account';
import { type ReactNode, useState } from 'react';
import { Form, PhraseField } from '../ui/form';

/** Replaces the keys of all notebooks. With `resume`, only of those that were missed before. */
export function LockOut({ account, resume }: { account: Account; resume?: boolean }) {
  const [result, setResult] = useState<Pick<SignOutOthersResult, 'failed' | 'shared' | 'left'>>();

  async function lockOut(phrase: string, skipSilentRelays: boolean) {
    const { failed, shared, left } = await account.signOutOthers({
      phrase,
      resume: resume || result !== undefined,
      skipSilentRelays,
    });
    // A second attempt reports only the notebooks that the first has missed.
    setResult({ failed, shared: [...(result?.shared ?? []), ...shared], left: [...(result?.left ?? []), ...left] });
    if (failed.length > 0) throw failed[0].error;
  }

  const list = (heading: ReactNode, notebooks: readonly { name: string; error?: Error }[] = []) =>
    notebooks.length > 0 && (
      <div>
        <p>{heading}</p>
        <ul className="report">
          {notebooks.map(({ name, error }) => (
            <li key={name}>
              <b>{account.stores.current.find((store) => store.name === name)?.title || 'Untitled'}</b>
              {error && <small>{error.message}</small>}
            </li>
          ))}
        </ul>
      </div>
    );

  return result?.failed.length === 0 ? (
    <div className="success stack" role="alert">
      <p>Your other devices are locked out. Check your list of notebooks: a thief may have added one.</p>
      {list('Check who is in these notebooks, under Share, and remove anybody you do not know:', result.shared)}
      {list('You are no longer in these notebooks. If you did not leave, ask for a new link:', result.left)}
    </div>
  ) : (
    <Form
      submit={result ? 'Try again' : 'Lock out other devices'}
      tone="danger"
      onSubmit={({ phrase }, isForced) => lockOut(phrase, isForced)}
      force={{ after: 'MailboxUnreachable', label: 'Go on without the silent relays' }}
    >
      <p>
        Your other devices stop syncing until you enter the phrase there. They keep the notes that they have. Links that
        you have sent and nobody has used yet end, too.
      </p>
      <PhraseField />
      {list('Your other devices can still use these notebooks:', result?.failed)}
    </Form>
  );
}
