import type { Account } from '@gossipstore/core/account';
import { useView } from '@gossipstore/core/react';
import { DialogButton } from '../ui/dialog';
import { Form, PhraseField } from '../ui/form';
import { LockOut } from './lock-out';

/** Warns while this device is locked out, or a lock-out of the others is incomplete. */
export function AccountBanner({ account }: { account: Account }) {
  const { data: stores = [] } = useView(account.stores);
  if (account.status === 'signed-out') {
    return (
      <div className="banner">
        <p role="alert">This device was locked out, and no longer syncs.</p>
        <DialogButton label="Sign in again" heading="Sign in again">
          {() => (
            <Form submit="Sign in" onSubmit={({ phrase }) => account.unlock({ phrase })}>
              <PhraseField />
            </Form>
          )}
        </DialogButton>
      </div>
    );
  }
  if (!stores.some(({ exposed }) => exposed)) return null;
  return (
    <div className="banner">
      <p role="alert">Your other devices can still use some notebooks.</p>
      <DialogButton label="Finish the lock-out" heading="Finish the lock-out">
        {() => <LockOut account={account} resume />}
      </DialogButton>
    </div>
  );
}
