/** The members of a store, and the calls of its admins. */
import { checkFlag, checkOptions, checkText, invalidOptions } from '../check.js';
import type { InvitationInfo, MemberChange, MemberInfo, MemberList, MemberRole } from '../gossipstore.js';
import { checkMemberName } from '../options.js';
import { Listeners } from '../views/listeners.js';
import type { View } from '../views/view.js';
import { checkRole } from './invitation.js';

export type Member = Readonly<MemberInfo>;
export type OpenInvitation = Readonly<InvitationInfo>;

export interface ChangeMemberOptions {
  /**
   * Whether to make the change even if no mailbox answers. Writes and newcomers that only a mailbox
   * knows may be lost then.
   */
  force?: boolean | undefined;
}

/** The order of the roles in the list. */
const RANKS = ['admin', 'writer', 'reader'];

/**
 * The members of a store, as a live view: admins first, then writers and readers, each by name. It
 * is empty until a newcomer has reached a relay or a member. Changes resolve when they are durable
 * on this device, and later calls wait for them.
 */
export class Members implements View<readonly Member[]> {
  readonly initial: readonly Member[] = Object.freeze([]);
  readonly loaded = true;
  readonly #change: (change: MemberChange) => Promise<unknown>;
  readonly #listeners = new Listeners();
  #byId = new Map<string, Member>();
  #current = this.initial;
  #invitations: readonly OpenInvitation[] = [];
  /** The last list as JSON, to tell whether a new one differs. */
  #json = '';

  /** @internal */
  constructor(list: MemberList, change: (change: MemberChange) => Promise<unknown>) {
    this.#change = change;
    this.update(list);
  }

  /**
   * The members, without the removed ones. A new array after each change, also of the invitations.
   */
  get current(): readonly Member[] {
    return this.#current;
  }

  get ready(): Promise<readonly Member[]> {
    return Promise.resolve(this.#current);
  }

  /** The invitations that let somebody in. */
  get invitations(): readonly OpenInvitation[] {
    return this.#invitations;
  }

  readonly subscribe = (listener: (current: readonly Member[]) => void): (() => void) => {
    const unsubscribe = this.#listeners.add(() => listener(this.#current));
    listener(this.#current);
    return unsubscribe;
  };

  /** Returns the member behind a `by` or an `updatedBy`. A former one has the role `removed`. */
  get(id: string | undefined): Member | undefined {
    return this.#byId.get(id as string);
  }

  /**
   * Changes the role of a member; see `canChange`. A lower role also revokes the invitations that
   * the member has made or come by. For that the mailboxes are read first, and it rejects with
   * `MailboxUnreachable` if none answers.
   */
  async setRole(id: string, role: MemberRole, options?: ChangeMemberOptions): Promise<void> {
    await this.#change({
      setRole: [checkId('setRole', id), checkRole('setRole', role), checkForce('setRole', options)],
    });
  }

  /**
   * Removes a member, like a lower role in `setRole`. It keeps the data that it has, and can
   * neither read nor write anything new. Only a new invitation brings it back.
   */
  async remove(id: string, options?: ChangeMemberOptions): Promise<void> {
    await this.#change({ setRole: [checkId('remove', id), undefined, checkForce('remove', options)] });
  }

  /** Ends one of `invitations`, after reading the mailboxes. Those who have joined by it stay. */
  async revoke(id: string, options?: ChangeMemberOptions): Promise<void> {
    await this.#change({ revoke: [checkId('revoke', id), checkForce('revoke', options)] });
  }

  /**
   * Recovers the writes behind `hasStrandedWrites` in `status.mailboxes`, for all members. They
   * exist only in uploads of a removed member, so **all its changes in these are accepted, too**.
   * It stays removed. For admins; await `synced()` afterwards to read the writes.
   */
  async acceptStrandedWrites(): Promise<void> {
    await this.#change('acceptStrandedWrites');
  }

  /** Sets the name of this device's member, up to 128 bytes. */
  async setName(name: string): Promise<void> {
    await this.#change({ setName: checkMemberName('setName', name ?? null) as string });
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Members';
  }

  /** @internal */
  update(list: MemberList): void {
    const json = JSON.stringify(list);
    if (json === this.#json) return;
    this.#json = json;
    this.#byId = new Map(list.members.map((member) => [member.id, member]));
    const present = list.members.filter(({ role }) => role !== 'removed');
    const byName = (a: Member, b: Member) => (a.name ?? '').localeCompare(b.name ?? '');
    this.#current = present.sort((a, b) => RANKS.indexOf(a.role) - RANKS.indexOf(b.role) || byName(a, b));
    this.#invitations = list.invitations;
    this.#listeners.notify();
  }
}

function checkId(method: string, id: unknown): string {
  const text = checkText(method, 'id', id);
  if (text === undefined) throw invalidOptions(method, 'the id is missing');
  return text;
}

function checkForce(method: string, options: ChangeMemberOptions | undefined): boolean {
  return checkFlag(method, 'force', checkOptions(method, options, ['force']).force);
}
