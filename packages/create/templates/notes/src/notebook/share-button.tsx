import type { Member, MemberRole } from '@gossipstore/core';
import { useStatus, useView } from '@gossipstore/core/react';
import { UserMinus, Users } from 'lucide-react';
import { useState } from 'react';
import { type Notebook, nameOf } from '../data/notebook';
import { Avatar } from '../ui/avatar';
import { DialogButton } from '../ui/dialog';
import { Field, Form, useAction } from '../ui/form';
import { Problem } from '../ui/problem';

const ROLES = { reader: 'Can view', writer: 'Can edit', admin: 'Admin', left: 'Has left', removed: 'Removed' };
const AVATARS_MAX = 3;

export function ShareButton({ notebook }: { notebook: Notebook }) {
  const isAdmin = useStatus(notebook).access === 'admin';
  const { data: members = [] } = useView(notebook.members);
  return (
    <>
      <DialogButton
        heading="Share this notebook"
        label={
          <>
            <Users /> Share
          </>
        }
      >
        {() => (
          <>
            {isAdmin ? <Invite notebook={notebook} /> : <p>To invite somebody, ask the owner or an admin.</p>}
            {isAdmin && <Waiting notebook={notebook} />}
            <h3>Members</h3>
            <ul aria-label="Members">
              {[...members, ...(isAdmin ? notebook.members.left : [])].map((member) => (
                <MemberRow key={member.id} notebook={notebook} member={member} />
              ))}
            </ul>
          </>
        )}
      </DialogButton>
      <span className="avatars">
        {members.slice(0, AVATARS_MAX).map(({ id, name }) => (
          <Avatar key={id} name={name} />
        ))}
      </span>
    </>
  );
}

function Invite({ notebook }: { notebook: Notebook }) {
  const [link, setLink] = useState('');
  const [isCopied, setCopied] = useState(false);
  const copy = () => navigator.clipboard.writeText(link).then(() => setCopied(true));
  const invite = async (role: string) =>
    setLink(await notebook.link({ role: role as 'reader' | 'writer', uses: 1, page: location.pathname }));
  return link ? (
    <Form submit={isCopied ? 'Copied' : 'Copy link'} onSubmit={copy}>
      <Field
        label="Link for one person, valid for a week"
        value={link}
        readOnly
        onFocus={({ target }) => target.select()}
      />
    </Form>
  ) : (
    <Form submit="Create link" onSubmit={({ role }) => invite(role)}>
      <label className="field">
        The invited person
        <select name="role">
          <option value="writer">{ROLES.writer}</option>
          <option value="reader">{ROLES.reader}</option>
        </select>
      </label>
    </Form>
  );
}

/** Anybody who once had a link can appear here, so the admin compares the person's code. */
function Waiting({ notebook: { members } }: { notebook: Notebook }) {
  const { error, run } = useAction();
  if (members.waiting.length === 0) return null;
  return (
    <>
      <h3>Waiting</h3>
      <p>Their link had ended. Ask each person for the code that their device shows.</p>
      <ul aria-label="Waiting">
        {members.waiting.map(({ id }) => (
          <li key={id} className="row">
            <code className="grow">{id}</code>
            <button type="button" className="button" onClick={() => run(() => members.remove(id))}>
              Decline
            </button>
            <button type="button" className="button" onClick={() => run(() => members.setRole(id, 'reader'))}>
              Let them view
            </button>
          </li>
        ))}
      </ul>
      <Problem error={error} />
    </>
  );
}

function MemberRow({ notebook, member }: { notebook: Notebook; member: Member }) {
  const { members, me } = notebook;
  const { isBusy, error, run } = useAction();
  const name = nameOf(notebook, member.id);
  return (
    <li className="stack" aria-busy={isBusy}>
      <div className="row">
        <Avatar name={name} />
        <b className="grow">{name}</b>
        {member.canChange && member.role !== 'left' ? (
          <select
            aria-label={`Role of ${name}`}
            value={member.role}
            onChange={({ target }) => run(() => members.setRole(member.id, target.value as MemberRole))}
          >
            <option value="reader">{ROLES.reader}</option>
            <option value="writer">{ROLES.writer}</option>
            {members.get(me)?.isOwner && <option value="admin">{ROLES.admin}</option>}
          </select>
        ) : (
          <small>{member.isOwner ? 'Owner' : ROLES[member.role]}</small>
        )}
        {member.canChange && (
          <DialogButton
            className="icon"
            aria-label={`Remove ${name}`}
            title="Remove"
            label={<UserMinus />}
            heading={`Remove ${name}?`}
          >
            {() => (
              <Form
                submit="Remove"
                tone="danger"
                onSubmit={(_, force) => members.remove(member.id, { force })}
                force={{ after: 'MailboxUnreachable', label: 'Remove now, and risk their last changes' }}
              >
                <p>They keep the notes that they have, and get nothing new. What they have written stays.</p>
              </Form>
            )}
          </DialogButton>
        )}
      </div>
      <Problem error={error} />
    </li>
  );
}
