// The controls of an admin for the people and the links of a board.
import type { Member, MemberRole } from '@gossipstore/core';
import { useView } from '@gossipstore/core/react';
import { useState } from 'react';
import { Face, nameOf, useBoard } from '../board/context.js';
import { type Asked, type Change, Question } from './question.js';
import { Requests } from './requests.js';
import { describeError, describeLink, describeRole, ROLES } from './words.js';

export function MemberList({ present }: { present: readonly string[] }) {
  const { store } = useBoard();
  const { data: members = [] } = useView(store.members);
  const me = members.find(({ id }) => id === store.me);
  const [problem, setProblem] = useState('');
  const run: Change = (change) => {
    setProblem('');
    change.catch((error) => setProblem(describeError(error)));
  };
  return (
    <>
      <ul className="people">
        {members.map(
          (member) =>
            member !== me && <Person key={member.id} member={member} isHere={present.includes(member.id)} run={run} />,
        )}
      </ul>
      {me?.role === 'admin' && (
        <>
          <Requests run={run} />
          <Links run={run} />
        </>
      )}
      {me && !me.isOwner && <Leave run={run} />}
      {problem && (
        <p className="banner fault" role="alert">
          {problem}
        </p>
      )}
    </>
  );
}

function Person({ member, isHere, run }: { member: Member; isHere: boolean; run: Change }) {
  const { members, me } = useBoard().store;
  const [asked, setAsked] = useState<Asked>();
  const { id, role, invitation = '', canChange } = member;
  const isOwner = members.get(me)?.isOwner;
  // People choose their own names.
  const hasNamesake = members.current.some((other) => other !== member && nameOf(other) === nameOf(member));
  const name = hasNamesake ? `${nameOf(member)} (${id})` : nameOf(member);
  const byLink = members.current.filter((other) => other.invitation === invitation && other.role !== 'admin').length;
  const linksEnd = members.invitations.some((link) => link.public && !link.expired)
    ? 'All links to join end. The public link still shows the board.'
    : 'All links to join end, so they see nothing new.';
  const questions: Record<string, Asked> = {
    remove: {
      text: `Remove ${name}? They keep what they have. ${linksEnd}`,
      label: 'Remove',
      change: () => members.remove(id),
    },
    ban: {
      text: `Remove all ${byLink} people who came by the same link as ${name}? ${linksEnd}`,
      label: 'Remove all',
      change: () => members.revoke(invitation, { removeMembers: true }),
    },
    owner: {
      text: `Give this board to ${name}? You cannot take it back.`,
      label: 'Hand over',
      change: () => members.handOver(id),
    },
  };
  const choose = (value: string) =>
    questions[value] ? setAsked(questions[value]) : run(members.setRole(id, value as MemberRole));
  return (
    <li className="row">
      <Face by={id} isAway={!isHere} />
      {asked ? (
        <Question asked={asked} run={run} onEnd={() => setAsked(undefined)} />
      ) : (
        <>
          <span className="grow">
            {name} <span className="hint">{isHere ? 'here' : 'away'}</span>
          </span>
          {canChange ? (
            <select
              className="field"
              aria-label={`Role of ${name}`}
              value={role}
              onChange={({ target }) => choose(target.value)}
            >
              <option value="reader">{ROLES.reader}</option>
              <option value="writer">{ROLES.writer}</option>
              {isOwner && <option value="admin">{ROLES.admin}</option>}
              {isOwner && <option value="owner">Make owner…</option>}
              <option value="remove">Remove…</option>
              {byLink > 1 && role !== 'admin' && <option value="ban">Ban their link…</option>}
            </select>
          ) : (
            <span className="hint">{describeRole(member)}</span>
          )}
        </>
      )}
    </li>
  );
}

function Leave({ run }: { run: Change }) {
  const { members } = useBoard().store;
  const [isAsking, setAsking] = useState(false);
  const asked = {
    text: 'Leave this board? Only an admin can let you in again.',
    label: 'Leave',
    change: () => members.leave(),
  };
  return (
    <div className="row">
      {isAsking ? (
        <Question asked={asked} run={run} onEnd={() => setAsking(false)} />
      ) : (
        <button type="button" className="link" onClick={() => setAsking(true)}>
          Leave this board…
        </button>
      )}
    </div>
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
