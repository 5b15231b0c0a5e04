// Signs another device in by a QR code. `device-page.tsx` is the other side.
import type { Account } from '@gossipstore/core/account';
import { type ReactNode, useEffect, useState } from 'react';
import { encode } from 'uqr';
import { Field } from '../ui/form';
import { Problem } from '../ui/problem';

export function AddDevice({ account }: { account: Account }) {
  const [step, setStep] = useState<ReactNode>(<p>One moment…</p>);
  useEffect(() => {
    const closed = new AbortController();
    const { signal } = closed;
    const show = (step: ReactNode) => void (signal.aborted || setStep(step));
    const onLink = (link: string) => show(<Code link={link} />);
    const confirm = (words: readonly string[]) =>
      new Promise<boolean>((answer) => show(<Compare words={words} answer={answer} />));
    account.linkDevice({ page: location.pathname, signal, onLink, confirm }).then(
      (isAdded) => show(<p role="alert">{isAdded ? 'Your other device is signed in.' : 'That device got nothing.'}</p>),
      (error) => show(<Problem error={error} />),
    );
    return () => closed.abort();
  }, [account]);
  return step;
}

function Code({ link }: { link: string }) {
  const { size, data } = encode(link, { border: 3 });
  const squares = data.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : '')));
  return (
    <>
      <svg className="qr" viewBox={`0 0 ${size} ${size}`} role="img" aria-label="The link as a QR code">
        <path d={squares.join('')} />
      </svg>
      <p>Scan this with your other device. It works once, for ten minutes. Never send it to anybody.</p>
      <Field label="The same as a link" value={link} readOnly onFocus={({ target }) => target.select()} />
    </>
  );
}

function Compare({ words, answer }: { words: readonly string[]; answer(isSame: boolean): void }) {
  return (
    <>
      <p>Does your other device show these words? It gets all your notebooks.</p>
      <p className="phrase" translate="no">
        {words.join(' ')}
      </p>
      <button type="button" className="button primary" onClick={() => answer(true)}>
        Yes, the same words
      </button>
      <button type="button" className="button" onClick={() => answer(false)}>
        No
      </button>
    </>
  );
}
