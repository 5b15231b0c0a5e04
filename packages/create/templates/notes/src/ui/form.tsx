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
  onSubmit(fields: Record<string, string>): unknown;
  tone?: 'primary' | 'danger' | 'plain';
  children?: ReactNode;
}

export function Form({ submit, onSubmit, tone = 'primary', children }: FormProps) {
  const { isBusy, error, run } = useAction();
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        run(() => onSubmit(Object.fromEntries(new FormData(event.currentTarget)) as Record<string, string>));
      }}
    >
      {children}
      <Problem error={error} />
      <button type="submit" className={`button ${tone}`} aria-disabled={isBusy}>
        {isBusy ? 'One moment…' : submit}
      </button>
    </form>
  );
}

export function Field({ label, ...input }: { label: string } & ComponentProps<'input'>) {
  return (
    <label className="field">
      {label}
      <input required autoComplete="off" {...input} />
    </label>
  );
}

/** A spell checker could send the words to a server. */
export const PhraseField = () => (
  <Field label="Recovery phrase" name="phrase" placeholder="Twelve words" autoCapitalize="none" spellCheck={false} />
);
