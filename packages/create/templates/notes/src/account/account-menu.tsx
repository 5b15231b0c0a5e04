import type { Account } from '@gossipstore/core/account';
import { Avatar } from '../ui/avatar';
import { DialogButton } from '../ui/dialog';
import { Field, Form } from '../ui/form';
import { hrefOf } from '../ui/route';
import { AddDevice } from './add-device';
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
      {(close) => (
        <>
          <Form submit="Rename" tone="plain" onSubmit={({ name }) => account.setName(name).then(close)}>
            <Field label="Your name" name="name" defaultValue={account.name} maxLength={32} />
          </Form>
          <DialogButton label="Add a device" heading="Add a device">
            {() => <AddDevice account={account} />}
          </DialogButton>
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
  const signOut = (discard: boolean) => account.signOut({ discard }).then(() => location.replace(hrefOf()));
  return (
    <Form
      submit="Sign out"
      tone="plain"
      onSubmit={(_, isForced) => signOut(isForced)}
      force={{ after: 'UnsavedWrites', label: 'Sign out and lose these changes' }}
    >
      <p>Your notes are deleted from this device. Only your recovery phrase brings them back.</p>
    </Form>
  );
}
