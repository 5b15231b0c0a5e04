// The members, the newcomers that wait, and the open invitations.
import type { Member, MemberRole, Members } from '@gossipstore/core';
import { html, nothing } from 'lit';
import { type Pane, type Shell, table } from './pane.js';
import type { Session } from './session.js';

const ROLES = ['reader', 'writer', 'admin'];

export class MembersPane implements Pane {
  readonly #session: Session;
  readonly #shell: Shell;

  constructor(session: Session, shell: Shell) {
    this.#session = session;
    this.#shell = shell;
  }

  render() {
    const { store } = this.#session;
    const { members, status } = store;
    const all = [...members.current, ...members.left];
    const isAdmin = status.access === 'admin';
    const { confirm } = this.#shell;
    const returned = members.returned.filter(({ canChange }) => canChange).map(({ id }) => id);
    const undone = html`<p class="bar">A former admin has removed or demoted ${returned.length} of these too late.
      ${confirm('Remove again', 'Remove all returned members?', () => members.remove(returned))}
      ${confirm('Keep', 'Keep all returned members?', () => members.keepReturned())}</p>`;
    const waiting = html`<h3>Waiting</h3>
      ${table(
        ['newcomer', 'invitation', 'action'],
        members.waiting.map((one) => this.#waiting(one, isAdmin)),
        '',
      )}`;
    return html`<p class="bar">Access of this device: <b>${status.access}</b></p>
      ${returned.length > 0 ? undone : nothing}
      ${table(
        ['member', 'role', 'invited by', 'action'],
        all.map((member) => this.#member(member)),
        'No relay and no member has answered yet.',
      )}
      ${members.waiting.length > 0 ? waiting : nothing}
      <h3>Open invitations</h3>
      ${table(
        ['invitation', 'role', 'uses', 'expires', 'action'],
        members.invitations.map((one) => this.#invitation(one, isAdmin)),
        'No invitation lets anybody in.',
      )}`;
  }

  #member({ id, name, role, isOwner, invitation, invitedBy, canChange, returned }: Member) {
    const { members, me } = this.#session.store;
    const { run, confirm } = this.#shell;
    const shown = this.#session.nameOf(id);
    const setRole = ({ target }: Event) => {
      const select = target as HTMLSelectElement;
      const chosen = select.value as MemberRole;
      // The log decides the members that are shown.
      select.value = role;
      run(() => members.setRole(id, chosen));
    };
    const roles = ROLES.map((option) => html`<option .selected=${option === role}>${option}</option>`);
    const notes = [id === me && 'this device', isOwner && 'owner', returned && 'returned'].filter(Boolean);
    const isPresent = role !== 'left';
    const actions = [
      canChange && confirm('Remove', `Remove ${shown} for everybody?`, () => members.remove(id)),
      canChange &&
        role === 'admin' &&
        confirm('Purge', `Remove ${shown} and all it has let in?`, () => members.remove(id, { purge: true })),
      canChange &&
        role !== 'admin' &&
        invitation &&
        confirm('Ban link', `Remove all who came by the link of ${shown}?`, () =>
          members.revoke(invitation, { removeMembers: true }),
        ),
      canChange &&
        isPresent &&
        members.get(me)?.isOwner &&
        confirm('Hand over', `Make ${shown} the owner, for good?`, () => members.handOver(id)),
      id === me && isPresent && !isOwner && confirm('Leave', 'Leave this store?', () => members.leave()),
    ];
    return html`<tr>
      <th scope="row"><code>${id.slice(0, 6)}</code> ${name} <span class="soft">${notes.join(', ')}</span></th>
      <td>${canChange && isPresent ? html`<select aria-label="Role of ${shown}" @change=${setRole}>${roles}</select>` : role}</td>
      <td>${invitedBy ? this.#session.nameOf(invitedBy) : 'nobody'}</td>
      <td class="actions">${actions.filter(Boolean).map((action) => html`${action} `)}</td>
    </tr>`;
  }

  #waiting({ id, invitation }: Members['waiting'][number], isAdmin: boolean) {
    const { members } = this.#session.store;
    const { confirm } = this.#shell;
    const actions = html`${confirm('Accept', `Let ${id} read?`, () => members.setRole(id, 'reader'))}
      ${confirm('Decline', `Decline ${id}?`, () => members.remove(id))}`;
    return html`<tr>
      <th scope="row"><code>${id}</code></th>
      <td><code>${invitation.slice(0, 6)}</code></td>
      <td>${isAdmin ? actions : nothing}</td>
    </tr>`;
  }

  #invitation({ id, role, by, uses, used, expires, expired }: Members['invitations'][number], isAdmin: boolean) {
    const { members } = this.#session.store;
    const end = expires === undefined ? 'never' : new Date(expires).toLocaleString();
    return html`<tr>
      <th scope="row"><code>${id.slice(0, 6)}</code> by ${this.#session.nameOf(by)}</th>
      <td>${role}</td>
      <td>${uses === undefined ? 'public' : `${used} of ${uses}`}</td>
      <td>${expired ? 'expired' : end}</td>
      <td>${isAdmin ? this.#shell.confirm('Revoke', `Revoke ${id.slice(0, 6)}?`, () => members.revoke(id)) : nothing}</td>
    </tr>`;
  }
}
