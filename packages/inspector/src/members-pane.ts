// The members and the open invitations.
import type { Member, MemberRole, OpenInvitation } from '@gossipstore/core';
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
    const { members, status, me } = this.#session.store;
    const { run, confirm } = this.#shell;
    const nameOf = (id: string | undefined) => this.#session.nameOf(id);
    const member = ({ id, name, role, invitedBy, canChange }: Member) => {
      const setRole = ({ target }: Event) => {
        const select = target as HTMLSelectElement;
        const chosen = select.value as MemberRole;
        // The log decides what is shown.
        select.value = role;
        run(() => members.setRole(id, chosen));
      };
      const roles = ROLES.map((option) => html`<option .selected=${option === role}>${option}</option>`);
      return html`<tr>
        <th scope="row"><code>${id.slice(0, 6)}</code> ${name} ${id === me ? html`<span class="soft">this device</span>` : nothing}</th>
        <td>${canChange ? html`<select aria-label="Role of ${nameOf(id)}" @change=${setRole}>${roles}</select>` : role}</td>
        <td>${invitedBy ? nameOf(invitedBy) : 'is the owner'}</td>
        <td>${canChange ? confirm('Remove', `Remove ${nameOf(id)} for everybody?`, () => members.remove(id)) : nothing}</td>
      </tr>`;
    };
    const invitation = ({ id, role, by, uses, used, expires }: OpenInvitation) => html`<tr>
      <th scope="row"><code>${id.slice(0, 6)}</code> by ${nameOf(by)}</th>
      <td>${role}</td>
      <td>${uses === undefined ? 'public' : `${used} of ${uses}`}</td>
      <td>${expires === undefined ? 'never' : new Date(expires).toLocaleString()}</td>
      <td>${status.access === 'admin' ? confirm('Revoke', `Revoke ${id.slice(0, 6)}?`, () => members.revoke(id)) : nothing}</td>
    </tr>`;
    return html`<p class="bar">Access of this device: <b>${status.access}</b></p>
      ${table(['member', 'role', 'invited by', 'action'], members.current.map(member), 'No relay and no member has answered yet.')}
      <h3>Open invitations</h3>
      ${table(['invitation', 'role', 'uses', 'expires', 'action'], members.invitations.map(invitation), 'No invitation lets anybody in.')}`;
  }
}
