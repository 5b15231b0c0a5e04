import { type ErrorCode, GossipStoreError } from '@gossipstore/core';
import { type ComponentProps, type ReactNode, useState } from 'react';
import { Problem } from './problem';

/** Runs one action at a time, and keeps its error. */
export function useAction() {
  const [state, setState] = useState<{ isBusy?: boolean; error?: unknown }>({});
  async function run(action: () => unknown) {
    if (state.isBusy) return;
    setState({ isBusy: true });
    try {
      await action();
      setState({});
    } catch (error) {
      setState({ error });
    }
  }
  return { ...state, run };
}

interface FormProps {
  /** The label of the button. */
  submit: string;
  onSubmit(fields: Record<string, string>, isForced: boolean): unknown;
  /** A second button, which is offered after an error with this code. */
  force?: { after: ErrorCode; label: string };
  tone?: 'primary' | 'danger' | 'plain';
  children?: ReactNode;
}

export function Form({ submit, onSubmit, tone = 'primary', force, children }: FormProps) {
  const { isBusy, error, run } = useAction();
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        const data = new FormData(event.currentTarget, event.nativeEvent.submitter);
        run(() => onSubmit(Object.fromEntries(data) as Record<string, string>, data.has('force')));
      }}
    >
      {children}
      <Problem error={error} />
      <button type="submit" className={`button ${tone}`} aria-disabled={isBusy}>
        {isBusy ? 'One moment…' : submit}
      </button>
      {error instanceof GossipStoreError && error.code === force?.after && (
        <button type="submit" name="force" className="button danger">
          {force.label}
        </button>
      )}
    </form>
  );
}

export function Field({ label, ...input }: { label: string } & ComponentProps<'input'>) {
  return (
    <label className="field">
      {label}
      <input required pattern=".*\S.*" autoComplete="off" {...input} />
    </label>
  );
}

/** Without `autoComplete="off"` the browser stores the words, and a spell checker may upload them. */
export const PhraseField = () => (
  <Field label="Recovery phrase" name="phrase" placeholder="Twelve words" autoCapitalize="none" spellCheck={false} />
);
