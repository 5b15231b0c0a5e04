// Signs another device in by a QR code. `link-page.tsx` is the other side.
import type { Account } from '@gossipstore/core/account';
import { Check } from 'lucide-react';
import { useEffect, useEffectEvent, useState } from 'react';
import { Link } from '../page/invite.js';
import { Action, Step, TaskStatus, WordList } from './parts.js';
import { useTask } from './task.js';

type Stage =
  | { readonly is: 'waiting' | 'added' | 'declined' }
  | { readonly is: 'offered'; readonly link: string }
  | { readonly is: 'asked'; readonly words: readonly string[]; answer(isSame: boolean): void };

const OFFER = 'Scan this with your other device. It works once, for ten minutes.';

/** @param page the address of this page for other devices */
export function AddDevice({ account, page, onDone }: { account: Account; page: string | undefined; onDone(): void }) {
  const [stage, setStage] = useState<Stage>({ is: 'waiting' });
  const task = useTask({ InvitationEnded: 'This code has expired.' });
  const confirm = async (words: readonly string[]) => {
    const isSame = await new Promise<boolean>((answer) => setStage({ is: 'asked', words, answer }));
    setStage({ is: 'waiting' });
    return isSame;
  };
  const offer = () =>
    task.run(async (signal) => {
      setStage({ is: 'waiting' });
      const onLink = (link: string) => setStage({ is: 'offered', link });
      setStage({ is: (await account.linkDevice({ page, signal, onLink, confirm })) ? 'added' : 'declined' });
    });
  const start = useEffectEvent(offer);
  useEffect(() => void start(), []);
  if (task.failure || stage.is === 'declined') {
    return (
      <Step key="ended">
        <TaskStatus task={task} busy="" />
        {stage.is === 'declined' && <p>That device got nothing. Somebody else may have scanned the code.</p>}
        <div className="actions">
          <Action onClick={onDone}>Back</Action>
          <Action kind="primary" onClick={offer}>
            Show a new code
          </Action>
        </div>
      </Step>
    );
  }
  return (
    <Step key={stage.is}>
      {stage.is === 'waiting' && <TaskStatus task={task} busy="One moment…" />}
      {stage.is === 'offered' && <Link link={stage.link} text={OFFER} />}
      {stage.is === 'asked' && (
        <>
          <p>
            <b>Does your other device show these words?</b> It gets all your boards.
          </p>
          <WordList words={stage.words} label="The four words" />
          <div className="actions">
            <Action onClick={() => stage.answer(false)}>No</Action>
            <Action kind="primary" onClick={() => stage.answer(true)}>
              Yes, the same words
            </Action>
          </div>
        </>
      )}
      {stage.is === 'added' && (
        <>
          <p className="banner done">
            <Check /> <span>Your other device has your boards now.</span>
          </p>
          <Action onClick={onDone}>Done</Action>
        </>
      )}
    </Step>
  );
}
