// Chooses the step that the account's dialog shows.
import type { Account } from '@gossipstore/core/account';
import { useAccount, useStatus } from '@gossipstore/core/react';
import { type ReactNode, useEffect, useState } from 'react';
import { useBoard } from '../board/context.js';
import { Dialog } from '../page/dialog.js';
import { type Settings, setHasAccount } from '../page/open.js';
import { reopen } from '../page/reopen.js';
import { describeError } from '../page/words.js';
import { AddDevice } from './add-device.js';
import { type Created, currentAccount, isUnconfirmed } from './device.js';
import { Phrase, Welcome } from './keep-boards.js';
import { type Choice, MyBoards } from './my-boards.js';
import { Fault } from './parts.js';
import { SignIn, SignInAgain } from './sign-in.js';
import { SignOut } from './sign-out.js';
import { SignOutOthers } from './sign-out-others.js';

type Screen = readonly [title: string, content: ReactNode];

interface Props {
  readonly settings: Settings;
  /** The account with which the page was opened. */
  readonly opened: Account | undefined;
  readonly onClose: () => void;
}

export function AccountDialog({ settings, opened, onClose }: Props) {
  const { data: account, loading, error } = useAccount(() => currentAccount(settings));
  const { access } = useStatus(useBoard().store);
  /** A screen that stays while its call changes the account. */
  const [chosen, setChosen] = useState<Screen>();
  const back = () => setChosen(undefined);

  const screenOf = (account: Account, choice: Choice): Screen => {
    if (choice === 'sign-out') return ['Sign out', <SignOut key={choice} account={account} onBack={back} />];
    if (choice === 'add-device')
      return ['Add a device', <AddDevice key={choice} account={account} page={settings.page} onDone={back} />];
    const resumes = choice === 'resume';
    return ['Sign out other devices', <SignOutOthers key={choice} account={account} resumes={resumes} onDone={back} />];
  };
  const firstScreen = (): Screen => {
    if (error) return ['My boards', <Fault key="error">{describeError(error)}</Fault>];
    if (!account || isUnconfirmed(account)) {
      const showPhrase = (created: Created) => setChosen(['Your 12 words', <Phrase key="phrase" created={created} />]);
      const signIn = () => setChosen(['Sign in', <SignIn key="sign-in" settings={settings} />]);
      return ['Keep my boards', <Welcome key="welcome" settings={settings} onCreated={showPhrase} onSignIn={signIn} />];
    }
    const choose = (choice: Choice) => setChosen(screenOf(account, choice));
    if (account.status === 'signed-out' || access === 'signed-out') {
      const signOut = () => choose('sign-out');
      return ['Sign in again', <SignInAgain key="again" account={account} onDone={onClose} onSignOut={signOut} />];
    }
    return ['My boards', <MyBoards key="list" account={account} onChoose={choose} />];
  };

  // Another tab has signed in, or the browser has lost the note of `hasAccount`.
  const isUnnoticed = !chosen && !opened && account !== undefined && !isUnconfirmed(account);
  useEffect(() => {
    if (!isUnnoticed) return;
    setHasAccount(true);
    reopen(location.href, { showsList: true });
  }, [isUnnoticed]);

  if (loading || isUnnoticed) return null;
  const [title, content] = chosen ?? firstScreen();
  return (
    <Dialog title={title} isSticky={chosen !== undefined} onClose={onClose}>
      {content}
    </Dialog>
  );
}
