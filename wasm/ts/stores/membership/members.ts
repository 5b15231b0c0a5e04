/** The members of a store, and the calls of its admins. */
import { checkFlag, checkOptions, checkText, invalidOptions } from '../../basics/check.js';
import { Listeners } from '../../basics/platform/listeners.js';
import type { PendingWrites } from '../../calls/pending-writes.js';
import { checkLabel } from '../../data/options.js';
import type {
  InvitationInfo,
  MemberChange,
  MemberInfo,
  MemberList,
  MemberRole,
  WaitingInfo,
} from '../../gossipstore.js';
import type { View } from '../../views/view.js';
import { checkRole } from './invitation.js';
import { type LabelRow, type Metadata, textOf } from './metadata.js';

/** An entry of `store.members`, with its id, name and role. */
export interface Member extends Readonly<Omit<MemberInfo, 'role'>> {
  /** Its role, or that it has gone. Only `members.get` returns a member that was removed. */
  readonly role: MemberRole | 'left' | 'removed';
}

/** A newcomer that waits for an admin. Its name is unknown until it is a member. */
export interface WaitingMember extends Readonly<WaitingInfo> {}

/** An invitation that is neither revoked nor used up. */
export interface OpenInvitation extends Readonly<InvitationInfo> {}

/** The effect of a removal, a new role or a revocation on the links of a store. */
export interface InvitationReport {
  /** The invitations that the call has ended. */
  readonly ended: readonly OpenInvitation[];
  /** The invitations that still work, also for a removed member who has their links. */
  readonly kept: readonly OpenInvitation[];
}

export interface ChangeMemberOptions {
  /**
   * Whether to make the change even if a mailbox does not answer, or without mailboxes no other
   * writer. Writes and changes of members that only they know may be lost then.
   */
  force?: boolean | undefined;
}

export interface RemoveOptions extends ChangeMemberOptions {
  /**
   * Whether an admin goes with all members that it has invited or accepted. A former admin goes
   * with those that it has invited. The members that a former admin has accepted count as the
   * owner's. A purge does not bring back the members that the admin has removed.
   * @experimental
   */
  purge?: boolean | undefined;
}

export interface RevokeOptions extends ChangeMemberOptions {
  /**
   * Whether the members that have joined by the invitation are removed, except admins. That ends
   * further invitations, as `remove` does.
   */
  removeMembers?: boolean | undefined;
}

/** The order of the roles in the list. */
const RANKS = ['admin', 'writer', 'reader'];

/**
 * The members of a store, as a live view: admins first, then writers and readers, each by name. It
 * is empty until a newcomer has reached a relay or a member. Changes resolve when they are durable
 * on this device, and later calls wait for them.
 *
 * A call that takes a right away first reads the mailboxes. It rejects with `MailboxUnreachable` if
 * none answers. One that ends an admin's rights or keys needs the answers of all. A store without
 * mailboxes that has other writers needs a link to one of them instead.
 */
export class Members implements View<readonly Member[]> {
  readonly initial: readonly Member[] = Object.freeze([]);
  readonly loaded = true;
  /** @internal The signal of the store. */
  readonly ended: AbortSignal;
  readonly #change: (change: MemberChange) => Promise<unknown>;
  readonly #metadata: Metadata;
  readonly #pending: PendingWrites;
  readonly #listeners = new Listeners();
  /** The view of the former members' names. Most stores have none, so it is made when needed. */
  #formerNames: View<readonly LabelRow[]> | undefined;
  #formerById = new Map<string, Member>();
  #byId = new Map<string, Member>();
  #current = this.initial;
  #left = this.initial;
  #returned = this.initial;
  #list: MemberList;
  /** The last list as JSON, to tell whether a new one differs. */
  #json = '';

  /** @internal */
  constructor(
    list: MemberList,
    change: (change: MemberChange) => Promise<unknown>,
    { metadata, pending, ended }: { metadata: Metadata; pending: PendingWrites; ended: AbortController },
  ) {
    this.ended = ended.signal;
    this.#change = change;
    this.#metadata = metadata;
    this.#pending = pending;
    this.#list = list;
    this.update(list);
  }

  /** The present members. A new array after each change, also of the other lists. */
  get current(): readonly Member[] {
    return this.#current;
  }

  /** Resolves when `get` also knows the former members. */
  get ready(): Promise<readonly Member[]> {
    return Promise.resolve(this.#formerNames?.ready).then(() => this.#current);
  }

  /** The invitations that are neither revoked nor used up, in the order of their expiry. */
  get invitations(): readonly OpenInvitation[] {
    return this.#list.invitations;
  }

  /**
   * Up to 64 newcomers that no invitation has let in. `setRole` accepts one, and `remove` declines
   * it. Any former holder of a link can appear here, so ask the person for its `store.me`. A flood
   * of requests can hide a newcomer; send that person a new link.
   */
  get waiting(): readonly WaitingMember[] {
    return this.#list.waiting;
  }

  /** The members who have left. Modified software could come back until they are removed. */
  get left(): readonly Member[] {
    return this.#left;
  }

  /**
   * The members whose removal or demotion was undone; see the error `RemovalUndone`.
   * @experimental
   */
  get returned(): readonly Member[] {
    return this.#returned;
  }

  /** @internal */
  get list(): MemberList {
    return this.#list;
  }

  readonly subscribe = (listener: (current: readonly Member[]) => void): (() => void) => {
    return this.#listeners.subscribe(() => listener(this.#current));
  };

  /**
   * Returns the member behind a `by` or an `updatedBy`. One that was removed keeps its name, and
   * has the role `'removed'`, except on its own devices.
   */
  get(id: string | undefined): Member | undefined {
    const member = this.#byId.get(id as string) ?? this.#formerById.get(id as string);
    // A full log forgets removals. Subscribers are called if this finds a name.
    if (!member && id !== undefined && this.#byId.size > 0) queueMicrotask(() => this.#followFormerNames());
    return member;
  }

  /**
   * Changes the role of a member, or accepts one that waits. Only the owner appoints and changes
   * admins. A lower role also ends the invitations that the member has made or come by, and those
   * for several people that would give it a higher role again.
   */
  async setRole(id: string, role: MemberRole, options?: ChangeMemberOptions): Promise<InvitationReport> {
    return this.#report({
      setRole: [checkId('setRole', id), checkRole('setRole', role), checkForce('setRole', options)],
    });
  }

  /**
   * Removes members, all or none. They keep the data that they have, and can neither read nor write
   * anything new until they are invited again.
   *
   * It ends the invitations that they have made or come by, and all others for several people, such
   * as those of `link()`. Public links and those with `uses: 1` stay. Declining a newcomer that
   * waits ends only its own invitation.
   */
  async remove(ids: string | readonly string[], options?: RemoveOptions): Promise<InvitationReport> {
    const { purge, ...rest } = checkOptions('remove', options, ['purge', 'force']);
    const checked = Array.from(Array.isArray(ids) ? ids : [ids], (id) => checkId('remove', id));
    return this.#remove({ remove: [checked, checkFlag('remove', 'purge', purge), checkForce('remove', rest)] });
  }

  /** Ends one of `invitations`, or the `invitation` of a member. By default its members stay. */
  async revoke(id: string, options?: RevokeOptions): Promise<InvitationReport> {
    const { removeMembers, ...rest } = checkOptions('revoke', options, ['removeMembers', 'force']);
    const removes = checkFlag('revoke', 'removeMembers', removeMembers);
    return this.#remove({ revoke: [checkId('revoke', id), removes, checkForce('revoke', rest)] });
  }

  /**
   * Gives up the role of this member, on all its devices. It first waits up to 30 seconds until
   * this device's writes have a copy, and else rejects with `UnsavedWrites`, unless `discard` is
   * set. The data stays on this device, and the news goes out with the next sync; `store.leave`
   * does all of that in one call. The owner has to call `handOver` first.
   */
  async leave(options?: { discard?: boolean | undefined }): Promise<void> {
    await this.#change({ leave: checkFlag('leave', 'discard', checkOptions('leave', options, ['discard']).discard) });
  }

  /**
   * Makes another member the owner, for good. Only the owner can, and it stays an admin. Handing
   * the store back to a former owner revokes that member's open links.
   */
  async handOver(id: string, options?: ChangeMemberOptions): Promise<void> {
    const isOwner = () => this.#byId.get(id)?.isOwner;
    const wasOwner = isOwner();
    await this.#change({ handOver: [checkId('handOver', id), checkForce('handOver', options)] }).catch((error) => {
      // The next leading tab repeats the call, and refuses it if the former one has stored it.
      if (error?.code !== 'NotAllowed' || wasOwner || !isOwner()) throw error;
    });
  }

  /**
   * Makes room after `LimitReached`, by forgetting former members. It revokes the invitations that
   * this member has made, and lets the one expire that it came by.
   *
   * Former members and links that were never revoked fill the log. A forgotten member can ask to be
   * accepted again. A member of an account calls `signOutOthers` instead.
   * @experimental
   */
  async compact(options?: ChangeMemberOptions): Promise<void> {
    await this.#change({ compact: checkForce('compact', options) });
  }

  /**
   * Lets all of `returned` keep their roles, and ends the reports from those former admins.
   * @experimental
   */
  async keepReturned(): Promise<void> {
    await this.#change('keepReturned');
  }

  /**
   * Recovers the writes behind `hasStrandedWrites` in `status.mailboxes`, for all members. They
   * exist only in uploads of a removed member or a former key, so **all other changes in these are
   * accepted, too**. No role changes. For admins; await `synced()` afterwards to read the writes.
   * @experimental
   */
  async acceptStrandedWrites(): Promise<void> {
    await this.#change('acceptStrandedWrites');
  }

  /** Sets the name of this device's member, up to 128 bytes. */
  async setName(name: string): Promise<void> {
    await this.#change({ setName: checkLabel('setName', 'name', name ?? null) as string });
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
    const present = list.members.filter(({ role }) => role !== 'left');
    const byName = (a: Member, b: Member) => (a.name ?? '').localeCompare(b.name ?? '');
    this.#current = present.sort((a, b) => RANKS.indexOf(a.role) - RANKS.indexOf(b.role) || byName(a, b));
    this.#left = list.members.filter(({ role }) => role === 'left');
    this.#returned = present.filter(({ returned }) => returned);
    const end = ({ expires }: OpenInvitation) => expires ?? Number.MAX_VALUE;
    this.#list = { ...list, invitations: [...list.invitations].sort((a, b) => end(a) - end(b)) };
    if (list.hasRemovals) this.#followFormerNames();
    this.#listeners.notify();
  }

  /**
   * @internal Makes a change that may remove members. The log drops their names, so the store keeps
   * those.
   */
  async keepingNames<T>(change: () => Promise<T>): Promise<T> {
    // The change first reads the mailboxes, which may bring further members and names.
    const known = new Map(this.#byId);
    const unsubscribe = this.#listeners.add(() => {
      for (const [id, member] of this.#byId) known.set(id, member);
    });
    const result = await change().finally(unsubscribe);
    const gone = [...known.values()].filter(({ id }) => !this.#byId.has(id));
    if (gone.length === 0) return result;
    await this.#metadata.keepNames(gone.map(({ id, name }) => ({ id, text: name }))).catch((error) => {
      // A member that may not write has only learned of a removal, whose admin keeps the names.
      if (!['NotAllowed', 'Removed'].includes(error?.code)) throw error;
    });
    return result;
  }

  #remove(change: MemberChange): Promise<InvitationReport> {
    // `close` waits for the names, too.
    return this.#pending.add(this.keepingNames(() => this.#report(change)));
  }

  #report(change: MemberChange): Promise<InvitationReport> {
    return this.#change(change) as Promise<InvitationReport>;
  }

  #followFormerNames(): void {
    if (this.#formerNames) return;
    this.#formerNames = this.#metadata.formerNames;
    this.#formerNames.subscribe((rows) => {
      if (rows.length + this.#formerById.size === 0) return;
      this.#formerById = new Map(rows.map((row) => [row.id, toFormerMember(row)]));
      this.#current = [...this.#current];
      this.#listeners.notify();
    });
  }
}

function toFormerMember(row: LabelRow): Member {
  const name = textOf(row);
  return { id: row.id, ...(name && { name }), role: 'removed', isOwner: false, canChange: false, returned: false };
}

function checkId(method: string, id: unknown): string {
  const text = checkText(method, 'id', id);
  if (text === undefined) throw invalidOptions(method, 'the id is missing');
  return text;
}

function checkForce(method: string, options: ChangeMemberOptions | undefined): boolean {
  return checkFlag(method, 'force', checkOptions(method, options, ['force']).force);
}
