import type { Account } from '@gossipstore/core/account';
import type { Settings } from '../page/open.js';
import { CredentialsForm } from './credentials-form.js';
import { signIn } from './device.js';
import { Step, TaskStatus } from './parts.js';
import { useTask } from './task.js';

export function SignIn({ settings }: { settings: Settings }) {
  const task = useTask();
  return (
    <Step>
      <p>Your boards come to this device. Those that are here already stay as they are.</p>
      <CredentialsForm
        task={task}
        onSubmit={(credentials) => task.run((signal) => signIn(settings, { ...credentials, signal }))}
      />
      <TaskStatus task={task} busy="Signing in…" />
      <p className="hint">
        Is another device at hand? There, press <b>My boards</b> and <b>Add a device</b>.
      </p>
    </Step>
  );
}

interface AgainProps {
  readonly account: Account;
  readonly onDone: () => void;
  readonly onSignOut: () => void;
}

/** For a device that another one has signed out. */
export function SignInAgain({ account, onDone, onSignOut }: AgainProps) {
  const task = useTask();
  return (
    <Step>
      <p>Another device has signed this one out. Changes that are only here go out when you have signed in again.</p>
      <CredentialsForm
        task={task}
        onSubmit={(credentials) => task.run(() => account.unlock(credentials).then(onDone))}
      />
      <TaskStatus task={task} busy="Signing in…" />
      <p className="hint centred">
        <button type="button" className="link" onClick={onSignOut}>
          Remove the boards from this device
        </button>
      </p>
    </Step>
  );
}
