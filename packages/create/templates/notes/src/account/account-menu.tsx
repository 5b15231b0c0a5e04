import { GossipStoreError } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import { useState } from 'react';
import { Avatar } from '../ui/avatar';
import { DialogButton } from '../ui/dialog';
import { Form } from '../ui/form';
import { hrefOf } from '../ui/route';
import { LockOut } from './lock-out';

export function AccountMenu({ account }: { account: Account }) {
  const label = (
    <>
      <Avatar name={account.name} /> <span className="name">{account.name}</span>
    </>
  );
  return (
    <DialogButton
      className="item account"
      aria-label={`Account of ${account.name}`}
      label={label}
      heading="Your account"
    >
      {() => (
        <>
          <p>To add a device, open this app there and sign in with your recovery phrase.</p>
          <h3>Lost a device?</h3>
          <LockOut account={account} />
          <h3>Leaving this device?</h3>
          <SignOut account={account} />
        </>
      )}
    </DialogButton>
  );
}

function SignOut({ account }: { account: Account }) {
  const [hasUnsaved, setHasUnsaved] = useState(false);

  async function signOut(options?: { discard: true }) {
    try {
      await account.signOut(options);
      location.replace(hrefOf());
    } catch (error) {
      setHasUnsaved(error instanceof GossipStoreError && error.code === 'UnsavedWrites');
      throw error;
    }
  }

  return (
    <>
      <Form submit="Sign out" tone="plain" onSubmit={() => signOut()}>
        <p>Your notes are deleted from this device. Only your recovery phrase brings them back.</p>
      </Form>
      {hasUnsaved && (
        <Form submit="Sign out and lose these changes" tone="danger" onSubmit={() => signOut({ discard: true })} />
      )}
    </>
  );
}
