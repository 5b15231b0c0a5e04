// The cases that an admin has to decide: waiting newcomers, and members that have returned or left.
import type { ReactNode } from 'react';
import { nameOf, useBoard } from '../board/context.js';
import type { Change } from './question.js';
import { listOf } from './words.js';

export function Requests({ run }: { run: Change }) {
  const { members } = useBoard().store;
  const returned = members.returned.filter(({ canChange }) => canChange);
  const left = members.left.filter(({ id, canChange }) => canChange && !members.waiting.some((one) => one.id === id));
  const idsOf = (people: readonly { id: string }[]) => people.map(({ id }) => id);
  const button = (label: string, change: () => Promise<unknown>, className = 'button small') => (
    <button type="button" className={className} onClick={() => run(change())}>
      {label}
    </button>
  );
  if (members.waiting.length + returned.length + left.length === 0) return null;
  return (
    <>
      <h3>For you to decide</h3>
      <ul className="people">
        {returned.length > 0 && (
          <Case text={`${listOf(returned.map(nameOf))}: still here`} hint="A former admin took their rights too late.">
            {button('Keep', () => members.keepReturned(), 'link')}
            {button('Remove', () => members.remove(idsOf(returned)))}
          </Case>
        )}
        {members.waiting.map(({ id }) => (
          <Case key={id} text={`${id} asks to join`} hint="Their screen shows the same code.">
            {button('Decline', () => members.remove(id), 'link')}
            {button('Let view', () => members.setRole(id, 'reader'))}
            {button('Let edit', () => members.setRole(id, 'writer'))}
          </Case>
        ))}
        {left.length > 0 && (
          <Case
            text={`${listOf(left.map(nameOf))} left`}
            hint="Remove them to make that final. That ends the links to join."
          >
            {button('Remove', () => members.remove(idsOf(left)))}
          </Case>
        )}
      </ul>
    </>
  );
}

function Case({ text, hint, children }: { text: string; hint: string; children: ReactNode }) {
  return (
    <li className="row request">
      <span className="grow">
        {text}
        <br />
        <span className="hint">{hint}</span>
      </span>
      {children}
    </li>
  );
}
