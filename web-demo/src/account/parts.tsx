// Small parts that several steps of the dialog share.
import { LoaderCircle, TriangleAlert } from 'lucide-react';
import { type ReactNode, useEffect, useRef } from 'react';
import type { Progress } from './device.js';
import type { Task } from './task.js';

/** One screen. It takes the focus, because the button that has led here is gone. Give it a `key`. */
export function Step({ children }: { children: ReactNode }) {
  const step = useRef<HTMLDivElement>(null);
  useEffect(() => step.current?.focus({ preventScroll: true }), []);
  return (
    <div ref={step} className="step" tabIndex={-1}>
      {children}
    </div>
  );
}

/** Shows that a task is running, or why it has failed. */
export function TaskStatus({ task, busy, progress }: { task: Task; busy: string; progress?: Progress | undefined }) {
  const [done = 0, total = 0] = progress ?? [];
  if (task.failure) return <Fault>{task.failure.text}</Fault>;
  if (!task.isBusy) return null;
  return (
    <div className="busy" role="status">
      <LoaderCircle /> <span className="grow">{busy}</span>
      {total > 0 && `${done} of ${total}`}
      {total > 0 && <progress aria-label={busy} value={done} max={total} />}
    </div>
  );
}

export function Fault({ children }: { children: ReactNode }) {
  return (
    <p className="banner fault" role="alert">
      <TriangleAlert /> <span>{children}</span>
    </p>
  );
}

export function WordList({ words, label }: { words: readonly string[]; label: string }) {
  return (
    <ol className="words" aria-label={label} translate="no">
      {words.map((word, index) => (
        <li key={index}>{word}</li>
      ))}
    </ol>
  );
}

interface ActionProps {
  readonly kind?: 'primary' | 'danger';
  /** The button keeps the focus while this runs, which a disabled one would lose. */
  readonly task?: Task;
  readonly onClick: () => unknown;
  readonly children: ReactNode;
}

export function Action({ kind, task, onClick, children }: ActionProps) {
  return (
    <button type="button" className={`button ${kind ?? ''}`} aria-disabled={task?.isBusy} onClick={onClick}>
      {children}
    </button>
  );
}

/** Keeps browsers from storing, correcting or uploading the words of a phrase. */
export const SECRET_FIELD = { autoComplete: 'off', autoCapitalize: 'none', autoCorrect: 'off', spellCheck: false };
