// What an admin can do with the other people of a board, and with its links.
import type { MemberRole } from '@gossipstore/core';
import { useMembers } from '@gossipstore/core/react';
import { useState } from 'react';
import { Face, useBoard, useNameOf } from '../board/context.js';
import { describeError, describeLink, ROLES } from './words.js';

/** Runs a change, and says why it has failed. */
type Change = (change: Promise<unknown>) => void;

export function MemberList({ present }: { present: readonly string[] }) {
  const { store } = useBoard();
  const others = useMembers(store).filter(({ id }) => id !== store.me);
  const nameOf = useNameOf();
  const [problem, setProblem] = useState('');
  const [leaving, setLeaving] = useState<string>();
  const run: Change = (change) => {
    setProblem('');
    change.catch((error) => setProblem(describeError(error)));
  };
  const choose = (id: string, value: string) =>
    value === 'remove' ? setLeaving(id) : run(store.members.setRole(id, value as MemberRole));
  return (
    <>
      <ul className="people">
        {others.map(({ id, role, canChange }) => (
          <li key={id} className="row">
            <Face by={id} isAway={!present.includes(id)} />
            {leaving === id ? (
              <>
                <span className="grow">Remove {nameOf(id)}? They keep what they have, and see nothing new.</span>
                <button type="button" className="link" onClick={() => setLeaving(undefined)}>
                  Cancel
                </button>
                <button type="button" className="button small" onClick={() => run(store.members.remove(id))}>
                  Remove
                </button>
              </>
            ) : (
              <>
                <span className="grow">
                  {nameOf(id)} <span className="hint">{present.includes(id) ? 'here' : 'away'}</span>
                </span>
                {canChange ? (
                  <select
                    className="field"
                    aria-label={`Role of ${nameOf(id)}`}
                    value={role}
                    onChange={({ target }) => choose(id, target.value)}
                  >
                    {Object.entries(ROLES).map(([value, label]) => (
                      <option key={value} value={value}>
                        {label}
                      </option>
                    ))}
                    <option value="remove">Remove…</option>
                  </select>
                ) : (
                  <span className="hint">{ROLES[role as MemberRole]}</span>
                )}
              </>
            )}
          </li>
        ))}
      </ul>
      {store.status.access === 'admin' && <Links run={run} />}
      {problem && (
        <p className="banner fault" role="alert">
          {problem}
        </p>
      )}
    </>
  );
}

function Links({ run }: { run: Change }) {
  const { members } = useBoard().store;
  if (members.invitations.length === 0) return null;
  return (
    <>
      <h3>Open links</h3>
      <ul className="people">
        {members.invitations.map((invitation) => (
          <li key={invitation.id} className="row">
            <span className="grow">{describeLink(invitation)}</span>
            <button
              type="button"
              className="button small"
              aria-label={`End the link: ${describeLink(invitation)}`}
              onClick={() => run(members.revoke(invitation.id))}
            >
              End
            </button>
          </li>
        ))}
      </ul>
    </>
  );
}
