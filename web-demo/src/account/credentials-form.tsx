import type { Credentials } from '@gossipstore/core/account';
import { KeyRound } from 'lucide-react';
import { type FormEvent, useState } from 'react';
import { Action, SECRET_FIELD } from './parts.js';
import type { Task } from './task.js';

/** Asks for the passkey or the phrase. */
export function CredentialsForm({ task, onSubmit }: { task: Task; onSubmit(credentials: Credentials): void }) {
  const [phrase, setPhrase] = useState('');
  const submit = (event: FormEvent) => {
    event.preventDefault();
    onSubmit({ phrase });
  };
  return (
    <>
      <Action kind="primary" task={task} onClick={() => onSubmit({ passkey: true })}>
        <KeyRound /> Use my passkey
      </Action>
      <form className="step" onSubmit={submit}>
        <p className="or">or</p>
        <textarea
          className="field"
          aria-label="Your 12 words"
          placeholder="Your 12 words, with spaces between"
          rows={3}
          required
          {...SECRET_FIELD}
          value={phrase}
          onChange={({ target }) => setPhrase(target.value)}
        />
        <button type="submit" className="button" aria-disabled={task.isBusy}>
          Use these words
        </button>
      </form>
    </>
  );
}
