import type { GossipStoreError } from '@gossipstore/core';
import type { Account, Credentials, SignOutOthersResult } from '@gossipstore/core/account';
import { Check, ShieldAlert } from 'lucide-react';
import { useState } from 'react';
import { plural } from '../page/words.js';
import { BoardRow } from './board-row.js';
import { CredentialsForm } from './credentials-form.js';
import type { Progress } from './device.js';
import { Action, Step, TaskStatus } from './parts.js';
import { useTask } from './task.js';

interface Props {
  readonly account: Account;
  /** Whether to finish an earlier lock-out. */
  readonly resumes: boolean;
  readonly onDone: () => void;
}

type Attempt = Pick<SignOutOthersResult, 'failed' | 'shared' | 'left'> & { credentials: Credentials };

export function SignOutOthers({ account, resumes, onDone }: Props) {
  const [progress, setProgress] = useState<Progress>();
  const [attempt, setAttempt] = useState<Attempt>();
  const task = useTask();
  // It has no signal: a lock-out should go on when the dialog is closed.
  const start = (credentials: Credentials, options: { resume: boolean; skipSilentRelays?: boolean }) =>
    task.run(async () => {
      setProgress(undefined);
      const onProgress = (...progress: Progress) => setProgress(progress);
      const { failed, shared, left } = await account.signOutOthers({ ...credentials, ...options, onProgress });
      // A second attempt reports only the boards that the first has missed.
      setAttempt((first) => ({
        failed,
        shared: [...(first?.shared ?? []), ...shared],
        left: [...(first?.left ?? []), ...left],
        credentials,
      }));
    });
  const status = <TaskStatus task={task} busy="Changing the keys of your boards…" progress={progress} />;
  const list = (label: string, boards: readonly { name: string; error?: GossipStoreError }[]) =>
    boards.length > 0 && (
      <ul className="boards" aria-label={label}>
        {boards.map(({ name, error }) => (
          <BoardRow key={name} name={name} account={account} problem={error && reasonOf(error)} />
        ))}
      </ul>
    );
  if (!attempt && progress && task.isBusy) {
    return (
      <Step key="busy">
        <p>Please keep this page open.</p>
        {status}
      </Step>
    );
  }
  if (!attempt) {
    return (
      <Step key="asked">
        <p>
          Do this if you have lost a device. Your other devices keep the cards that they have, but cannot change your
          boards or see anything new.
        </p>
        <CredentialsForm task={task} onSubmit={(credentials) => start(credentials, { resume: resumes })} />
        {status}
        <p className="hint centred">
          <button type="button" className="link" onClick={onDone}>
            Back to my boards
          </button>
        </p>
      </Step>
    );
  }
  if (attempt.failed.length === 0) {
    return (
      <Step key="done">
        <p className="banner done">
          <Check /> <span>All other devices are signed out.</span>
        </p>
        <p>Sign in again on those that you still have.</p>
        {attempt.shared.length > 0 && <p>If one was stolen, open People on these boards, and remove any stranger.</p>}
        {list('Shared', attempt.shared)}
        {attempt.left.length > 0 && <p>You are no longer on these boards. If you did not leave, ask for a new link.</p>}
        {list('Left', attempt.left)}
        <Action onClick={onDone}>Done</Action>
      </Step>
    );
  }
  return (
    <Step key="failed">
      <p className="banner">
        <ShieldAlert />
        <span>
          <b>{plural(attempt.failed.length, 'board')} could not be reached.</b> There, your other devices are still
          signed in.
        </span>
      </p>
      {list('Not reached', attempt.failed)}
      {status}
      <div className="actions">
        <Action onClick={onDone}>Later</Action>
        <Action kind="primary" task={task} onClick={() => start(attempt.credentials, { resume: true })}>
          Try again
        </Action>
      </div>
      <p className="hint centred">
        If this keeps failing, you can{' '}
        <button
          type="button"
          className="link"
          disabled={task.isBusy}
          onClick={() => start(attempt.credentials, { resume: true, skipSilentRelays: true })}
        >
          sign them out anyway
        </button>
        . Recent changes and invitations may then be lost.
      </p>
    </Step>
  );
}

/** Returns the first clause of an error. The remedy after it is for developers. */
function reasonOf({ message }: GossipStoreError): string {
  const reason = (/\((.*)\);/.exec(message)?.[1] ?? message).split(/;| \(/)[0] ?? '';
  return reason.charAt(0).toUpperCase() + reason.slice(1);
}
