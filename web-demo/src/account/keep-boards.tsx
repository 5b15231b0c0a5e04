// Creates an account: a passkey, the phrase and its confirmation. Then the boards move in.
import { Check, Copy, KeyRound, Lock, MonitorSmartphone, RotateCcw } from 'lucide-react';
import { type FormEvent, useState } from 'react';
import { useBoard } from '../board/context.js';
import { NAMES } from '../data/sample.js';
import type { Settings } from '../page/open.js';
import { type Created, createAccount, keepAllBoards, type Progress } from './device.js';
import { Action, Fault, SECRET_FIELD, Step, TaskStatus, WordList } from './parts.js';
import { useTask } from './task.js';

/** The phrase is split into this many parts, and one word of each is asked for. */
const ASKED_WORDS = 3;

interface WelcomeProps {
  readonly settings: Settings;
  readonly onCreated: (created: Created) => void;
  readonly onSignIn: () => void;
}

export function Welcome({ settings, onCreated, onSignIn }: WelcomeProps) {
  const { store } = useBoard();
  const task = useTask();
  const name = store.members.get(store.me)?.name;
  // An account brings its name to each board, where a sample name may be taken.
  const chosen = NAMES.some((sample) => sample === name) ? undefined : name;
  const create = (passkey: boolean) => task.run(() => createAccount(settings, chosen, passkey).then(onCreated));
  return (
    <Step>
      <p>At present, only this browser has the keys to your boards. An account keeps them for you.</p>
      <ul className="benefits">
        <li>
          <MonitorSmartphone /> Your boards are on all your devices.
        </li>
        <li>
          <RotateCcw /> They come back if you lose every device.
        </li>
        <li>
          <Lock /> It needs no email and no password.
        </li>
      </ul>
      <Action kind="primary" task={task} onClick={() => create(true)}>
        <KeyRound /> Create a passkey
      </Action>
      <Action task={task} onClick={() => create(false)}>
        Use only 12 words
      </Action>
      <TaskStatus task={task} busy="Creating your account…" />
      <p className="hint centred">
        Have you kept boards before?{' '}
        <button type="button" className="link" onClick={onSignIn}>
          Sign in
        </button>
      </p>
    </Step>
  );
}

/** Shows the phrase, asks for some of its words, and then moves the boards. */
export function Phrase({ created: { account, phrase, hasPasskey } }: { created: Created }) {
  const { store } = useBoard();
  const [stage, setStage] = useState<'shown' | 'asked' | 'confirmed'>('shown');
  const [progress, setProgress] = useState<Progress>();
  const task = useTask();
  const words = phrase.split(' ');
  const keep = () => {
    setStage('confirmed');
    task.run(() => keepAllBoards(account, store, setProgress));
  };
  return (
    <Step key={stage}>
      {stage === 'shown' && <Shown words={words} hasPasskey={hasPasskey} onNext={() => setStage('asked')} />}
      {stage === 'asked' && <Asked words={words} onBack={() => setStage('shown')} onConfirmed={keep} />}
      {stage === 'confirmed' && <p>The words are right. This page opens again in a moment.</p>}
      <TaskStatus task={task} busy="Moving your boards…" progress={progress} />
    </Step>
  );
}

function Shown({ words, hasPasskey, onNext }: { words: string[]; hasPasskey: boolean; onNext(): void }) {
  const [isCopied, setCopied] = useState(false);
  // After a refusal, the label stays, and the words can be selected by hand.
  const copy = () => navigator.clipboard.writeText(words.join(' ')).then(() => setCopied(true), console.warn);
  return (
    <>
      <p>
        {hasPasskey
          ? 'Your passkey is ready. If you ever lose it, these words bring your boards back.'
          : 'You have no passkey that can keep boards, so these words are your only key.'}{' '}
        <b>Write them down: they are not shown again.</b>
      </p>
      <WordList words={words} label="Your 12 words" />
      <p className="hint">Anybody who knows them has your boards, for good.</p>
      <div className="actions">
        <Action onClick={copy}>
          {isCopied ? <Check /> : <Copy />} {isCopied ? 'Copied' : 'Copy'}
        </Action>
        <Action kind="primary" onClick={onNext}>
          I have saved them
        </Action>
      </div>
    </>
  );
}

function Asked({ words, onBack, onConfirmed }: { words: string[]; onBack(): void; onConfirmed(): void }) {
  const part = words.length / ASKED_WORDS;
  const [asked] = useState(() => Array.from({ length: ASKED_WORDS }, (_, i) => Math.floor((i + Math.random()) * part)));
  const [wrong, setWrong] = useState<number>();
  const check = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const typed = new FormData(event.currentTarget).getAll('word');
    const wrong = asked.find((index, i) => String(typed[i]).trim().toLowerCase() !== words[index]);
    if (wrong === undefined) onConfirmed();
    else setWrong(wrong);
  };
  return (
    <form className="step" onSubmit={check}>
      <p>Please type three words from your copy.</p>
      <div className="asked">
        {asked.map((index) => (
          <label key={index}>
            Word {index + 1}
            <input className="field" name="word" required aria-invalid={index === wrong} {...SECRET_FIELD} />
          </label>
        ))}
      </div>
      {wrong !== undefined && <Fault>Word {wrong + 1} is not right. Check your copy.</Fault>}
      <div className="actions">
        <Action onClick={onBack}>Back</Action>
        <button type="submit" className="button primary">
          Confirm
        </button>
      </div>
    </form>
  );
}
