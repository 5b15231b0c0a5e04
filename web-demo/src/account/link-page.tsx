// The page of a device that has scanned the code of `add-device.tsx`.
import { useAccount } from '@gossipstore/core/react';
import { useState } from 'react';
import type { Settings } from '../page/open.js';
import { currentAccount, isUnconfirmed, signIn } from './device.js';
import { Action, Step, TaskStatus, WordList } from './parts.js';
import { useTask } from './task.js';

const NEW_CODE = 'Show a new code there, and scan it.';

export function LinkPage({ settings }: { settings: Settings }) {
  const { data: account, loading } = useAccount(() => currentAccount(settings));
  const [words, setWords] = useState<readonly string[]>();
  const task = useTask({
    NotAllowed: `The other device has declined, or this one has another account. ${NEW_CODE}`,
    InvitationEnded: `This code has expired, or the other device has closed it. ${NEW_CODE}`,
    InvalidInvitation: `This link is incomplete. ${NEW_CODE}`,
  });
  // It needs a click, because the link may lead to a stranger's account.
  const start = () => task.run((signal) => signIn(settings, { link: location, onWords: setWords, signal }));
  const isStarted = task.isBusy || task.failure !== undefined || words !== undefined;
  const isTaken = account?.status === 'signed-in' && !isUnconfirmed(account);
  return (
    <main className="sheet">
      <h1>Add this device</h1>
      <Step key={String(isStarted)}>
        {!isStarted && isTaken && <p>This device is signed in already. To use another account, sign out first.</p>}
        {!isStarted && !isTaken && !loading && (
          <>
            <p>
              Go on only if you have just pressed <b>Add a device</b> yourself. If somebody has sent you this link, they
              could read the boards that you make here.
            </p>
            <Action kind="primary" onClick={start}>
              Sign in on this device
            </Action>
          </>
        )}
        {words && !task.failure && (
          <>
            <p role="status">Check that your other device shows these words, and confirm there.</p>
            <WordList words={words} label="The four words" />
          </>
        )}
        <TaskStatus task={task} busy="Waiting for your other device…" />
        <a className="button" href="./">
          {task.failure || isTaken ? 'Open your own board' : 'Cancel'}
        </a>
      </Step>
    </main>
  );
}
