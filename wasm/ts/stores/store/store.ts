/// <reference lib="esnext.disposable" preserve="true" />
/**
 * `GossipStore`, the public API: typed values, iterators and DOM events on top of the engine's
 * bytes, pages and messages. The rules of data and network are in the engine.
 */

import { asyncDispose } from '../../basics/built-in.js';
import { checkFlag, checkFunction, checkOptions, checkSignal, invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { whenIdle } from '../../basics/platform/tasks.js';
import { checkSynced, type SyncedOptions, untilSynced } from '../../calls/synced.js';
import type { Collection } from '../../collections/collection.js';
import {
  type CheckedOptions,
  checkLabel,
  checkOpen,
  type EngineOptions,
  type ForgetOptions,
  type OpenOptions,
} from '../../data/options.js';
import type {
  CollectionsOf,
  FieldsOf,
  IfUntyped,
  InputOf,
  KeysOf,
  Schema,
  ValueUnder,
} from '../../data/values/schema-types.js';
import type { ReadOptions } from '../../data/values/stored-file.js';
import type { ExportOptions, Restored, RestoreOptions } from '../../files/backup.js';
import type { InvitationReport, MemberChange } from '../../gossipstore.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { FORGOTTEN, toError, toFailure } from '../../hosts/requests/failure.js';
import type { Simulation } from '../../hosts/requests/host.js';
import type { Status } from '../../hosts/requests/status.js';
import { type Change, type ChangesOptions, checkChanges } from '../../keys/changes.js';
import type { Presence } from '../../presence/presence.js';
import { seedOrderKeys } from '../../queries/between.js';
import { untilCopied } from '../../rows/copies.js';
import type { View } from '../../views/view.js';
import type { Transaction } from '../../writes/transaction.js';
import {
  checkInvitation,
  checkInvite,
  decode,
  type Invitation,
  type JoinOptions,
  readInvitation,
} from '../membership/invitation.js';
import { join } from '../membership/join.js';
import {
  checkLink,
  type LinkOptions,
  type OpenLinkOptions,
  openLink,
  previewLink,
  toLink,
} from '../membership/link.js';
import { type LinkPreview, withPreview } from '../membership/link-preview.js';
import { Members } from '../membership/members.js';
import { textOf } from '../membership/metadata.js';
import { checkTokenOptions } from '../on-device/admission.js';
import { forget } from '../on-device/forget.js';
import { allNamesIn, hasStore } from '../on-device/inventory.js';
import { type ListedStore, type ListOptions, list } from '../on-device/list.js';
import { rescue } from '../on-device/rescue.js';
import { type UploadOptions, type UploadResult, upload } from '../on-device/upload.js';
import { type AcquiredStore, acquire, acquireSimulated } from '../openings/open-stores.js';
import { exportBackup, importBackup, restoreBackup } from './backups.js';
import { fillMailboxes } from './fill.js';
import { dispatchHostEvents } from './host-events.js';
import { assemble } from './internals.js';
import { KeyValueStore } from './key-value-store.js';
import { type LeaveOptions, leave } from './leave.js';
import { inviteAfterScrub } from './scrub.js';
import { reverseStep, type UndoResult } from './undo.js';

/**
 * A replicated key-value store. Every call works offline. Writes are exchanged with other replicas
 * whenever they are connected.
 *
 * Calls take effect in the order in which they are made: a read sees every earlier write, even one
 * that was not awaited. Each uses its arguments as they were at the call. There are three
 * exceptions to the order. An `async` transaction takes effect at its commit, and a loop over keys
 * reads them page by page. And while a file is being added, later calls pass it unless they concern
 * its key or row.
 *
 * If a read waits for a value from the disk or from a member, a later write of that key waits, too,
 * and so do the calls after that write.
 */
export class GossipStore<S extends Schema = Schema> extends KeyValueStore<S> {
  #closing: Promise<void> | undefined;

  /** The members, with their names and roles, and the open invitations. */
  readonly members: Members;

  /** The open tabs of the store, here and on other devices, and the value that each publishes. */
  readonly presence: Presence<S['~types']['presence']>;

  /** The store's name in this browser. */
  readonly name: string;

  /** The store's id, in hexadecimal. All members have the same, while the name may differ. */
  readonly id: string;

  /**
   * The id of this device's member: 11 characters, the same on all devices with its `secret`.
   * It holds for this store only. Others see it as `by` in changes, siblings, rows and presences.
   * Only a writer with modified software could imitate it, and not in presences.
   */
  readonly me: string;

  /**
   * Aborts when this opening ends. The code of its `reason` says why: `Closed`, `Forgotten`,
   * `Locked`, `SignedOut`, `Outdated`, `StorageLost`, `StorageUnreadable` or `Internal`. All
   * calls that wait, and all later ones, reject with that code.
   */
  readonly signal: AbortSignal;

  private constructor({ name, label, schema }: CheckedOptions, acquired: AcquiredStore, simulation?: Simulation) {
    super((target) => assemble(name, schema, acquired, simulation, target as GossipStore));
    const { store, me, members } = acquired.state.opened;
    this.name = label ?? name;
    this.id = store;
    this.me = me;
    this.signal = this.internals.ended.signal;
    this.presence = this.internals.presence;
    this.members = new Members(members, (change) => this.#changeMembers(change), this.internals);
    dispatchHostEvents(this, this.internals, this.members);
  }

  /**
   * Opens the store of this name in this browser, or creates it. Others become members by `link`
   * and `join`. The first call in a page fetches and starts the engine.
   *
   * It may be called again while the store is open, opening or closing: all openings of a name in a
   * page share one store. Close each of them; the store itself closes with the last. In
   * IndexedDB, the settings of a later call apply to all tabs. In memory or in a directory, a call
   * with other settings rejects with `InvalidOptions`.
   */
  static async open<S extends Schema = Schema>(
    name: string,
    options?: OpenOptions<S>,
  ): Promise<GossipStore<NoInfer<S>>> {
    return GossipStore.#open<S>(checkOpen(name, options));
  }

  /**
   * Opens the store of an invitation or of a link, which may be wrapped or inside a sentence.
   * Afterwards `open` with `store.name` opens it, too. That is the option `name`, or the name in
   * the invitation and a part of the store's id, as in `list (5f0c21d7)`. Rejects with `NameTaken`
   * if another store has the requested name.
   *
   * It resolves at once, also offline. `status.access` is `joining` until a relay or a member has
   * accepted the invitation, and writes stay on this device meanwhile. A refusal is an `error`
   * event, and `synced` rejects with it. Joining again is harmless, and changes something only for
   * a higher role.
   *
   * A link never changes the relays of a store that this device has; pass `relays` for that. If the
   * `account` has joined the store already, it opens under its listed name, and `name` is ignored.
   * After `signOutOthers`, a store that is hidden or left is joined as a new member, with a new
   * entry.
   */
  static async join<S extends Schema = Schema>(
    invitation: string,
    options?: JoinOptions<S>,
  ): Promise<GossipStore<NoInfer<S>>> {
    return join(invitation, options, true, (checked) => GossipStore.#open<S>(checked));
  }

  /**
   * Opens the store that a link leads to: `GossipStore.openLink(location, { name: 'board' })`.
   * Without an invitation in the link, it opens the visitor's own store of this name, or creates
   * it. A joined store never takes that name, and a link with an invitation never opens that store.
   *
   * If `link` is the page's own address, the invitation is removed from there, because it lets in
   * everybody who sees it. The field `store` takes its place; on other devices than those of the
   * same `account`, such an address rejects with `NoSuchStore`. The page is reloaded when another
   * link is pasted into its address.
   */
  static openLink<S extends Schema = Schema>(
    link: string | { readonly href: string },
    options: OpenLinkOptions<S> & { name: string },
  ): Promise<GossipStore<NoInfer<S>>>;
  /** Without a `name`, an address that leads to no store opens none. */
  static openLink<S extends Schema = Schema>(
    link: string | { readonly href: string },
    options?: OpenLinkOptions<S>,
  ): Promise<GossipStore<NoInfer<S>> | undefined>;
  static async openLink<S extends Schema>(
    link: string | { readonly href: string },
    options?: OpenLinkOptions<S>,
  ): Promise<GossipStore<S> | undefined> {
    return openLink(link, options, (checked) => GossipStore.#open<S>(checked));
  }

  /**
   * Deletes the store of this name from this device: its data and its membership. Other members
   * keep theirs (`clear` deletes the data for everybody), and an invitation lets this device join
   * again. Other tabs of this browser that have the store open get an `error` event, and their
   * calls fail with `Forgotten`. Call it in a page: a worker cannot delete the recovery copy
   * in `localStorage`. Does nothing if there is no such store. A store in memory or in a directory
   * is closed first, and is found only with its option `storage`.
   *
   * Unless `discard` is set, it goes online, and uploads what the mailboxes lack. It rejects with
   * `UnsavedWrites` if none confirms all writes within ten seconds. Offline, a confirmation from
   * the last day counts. Without mailboxes, a writer with a disk that is online counts. A closed
   * store with writes that were never confirmed stays offline, and is not deleted. It also rejects
   * while an edit to a document cannot be stored in any tab, and if this device has the only key of
   * the only admin of a shared store, even if the data is lost.
   *
   * It needs no network for a reader, or for a store without any write or invitation. A removed
   * writer needs `discard`, because it cannot tell which of its writes the others have kept.
   */
  static async forget(name: string, options?: ForgetOptions): Promise<void> {
    const { discard, ...rest } = checkOptions('forget', options, ['storage', 'discard', 'token', 'relays', 'wasm']);
    checkTokenOptions('forget', rest);
    const checked = checkOpen(name, rest);
    await forget(checked.name, checked.storage, discard, checked);
  }

  /**
   * Reads an invitation without joining, for a page that asks the user first. Rejects if the
   * invitation cannot be used; the error says why.
   */
  static readInvitation(invitation: string, options?: EngineOptions): Promise<Invitation> {
    return readInvitation(invitation, options);
  }

  /**
   * Returns the title and the inviter's name in a link, or `undefined` if it has no invitation. It
   * needs neither the engine nor the network, so a page can show them at once.
   */
  static previewLink(link: string | { readonly href: string }): LinkPreview | undefined {
    return previewLink(link);
  }

  /**
   * Returns the stores that are kept in this browser or in a directory, in the order of their
   * names, and how many writes of each exist only here. It uses no network. A store whose data
   * the browser has lost is listed with `isLost`, and one that cannot be read with `error`.
   */
  static list(options?: ListOptions): Promise<ListedStore[]> {
    return list(options);
  }

  /**
   * Sends the unsent writes of all stores that have relays, whether they are open or not. It opens
   * a few at a time, and closes each when its writes are saved or have stalled for five seconds.
   * Such a store is named in the result, and the call does not reject for it.
   *
   * It trusts the earlier confirmations of mailboxes, as `list` does, unless `verify` is set. A
   * store with `mailbox: false` reaches only members that are online.
   */
  static upload(options?: UploadOptions): Promise<UploadResult> {
    return upload(options);
  }

  /** @internal The parts of this bundle that a simulated network needs. */
  static readonly simulation = {
    open: <S extends Schema>(
      name: string,
      options: OpenOptions<S>,
      invitation: string | undefined,
      simulation: Simulation,
    ) =>
      GossipStore.#open<S>(
        { ...checkOpen(name, options), invitation: invitation && checkInvitation('join', invitation) },
        simulation,
      ),
    seedOrderKeys,
    whenIdle,
  };

  /**
   * @internal The parts of this bundle that `/account` needs. Its modules have the state of the
   * page.
   */
  static readonly accounts = {
    open: (checked: CheckedOptions) => GossipStore.#open<Schema>(checked),
    allNamesIn,
    checkOpen,
    decode,
    forget,
    hasStore,
    loadWasm,
    toError: (error: unknown) => toError(toFailure(error)),
  };

  static async #open<S extends Schema>(checked: CheckedOptions, simulation?: Simulation): Promise<GossipStore<S>> {
    if (checked.account) return checked.account.open(checked) as Promise<GossipStore<S>>;
    try {
      const acquired = await (simulation ? acquireSimulated(checked, simulation) : acquire(checked));
      return new GossipStore<S>(checked, acquired, simulation);
    } catch (error) {
      throw toError(toFailure(error));
    }
  }

  /** @internal For `/inspect`, which has no engine of its own. */
  static readonly rescue = rescue;

  /**
   * Where the data is stored, which members are connected, and why something does not work. A new
   * object after each `status` event, at most about 0.1 s old. `sync` and `pending` include the
   * writes of this tab as soon as their calls return.
   *
   * `pending` counts an import as one write, and so each file. A first sync is complete when
   * `arrived` is true and `partial` is not set. Reads and `size` then include its data; views and
   * `changes` follow once it is stored, or storing has failed. If the leading tab closes before
   * that, both fields return to their stored state, and the rest is fetched again. While
   * `storage.problem` is set, received data may be in memory only.
   */
  get status(): Status {
    return this.internals.status.current;
  }

  /** The title that people see, as a live view. Unlike `name`, all members share it. */
  get title(): View<string | undefined> {
    return this.internals.metadata.title;
  }

  /**
   * Sets the title, up to 128 bytes. Any writer can, and of concurrent titles the latest is shown.
   * Resolves when that is durable on this device. `undo`, `restore` and `clear` leave it alone.
   */
  async setTitle(title: string): Promise<void> {
    await this.internals.metadata.setTitle(checkLabel('setTitle', 'title', title ?? null) as string);
  }

  /**
   * Returns a link with an invitation: the address of this page, or of another one that calls
   * `openLink`. Without a page, as in Node, it is only the fragment, which `join` takes, too. It
   * works once a relay or a member has learned of it, which `synced` waits for.
   *
   * Its holder gets no data that is deleted or replaced now. If there is any, the next upload sends
   * the whole store.
   *
   * Without options it is for writers, and the same one is returned for some days, until six
   * members have used it. After a delete or an overwrite it is a new one, up to four times in those
   * days. Other members than admins get the one that they came by, while that is open, and
   * `NotAllowed` otherwise. Rejects with `InvalidOptions` for a store without relays, because its
   * members could not find each other. With a `ttl`, it waits up to five seconds for the clock of a
   * relay, and rejects with `WrongClock` if that of this device is ahead by more than the `ttl`.
   *
   * The link keeps the page's route, as in `#/board?join=…`, so the app must not use a field
   * `join`. It works at the relays that this device has reached, and `status.pending` counts it
   * until then. Without mailboxes, newcomers get in only while its maker or one of eight writers is
   * online.
   *
   * It first removes deleted text from the documents of the schema, and rejects if that fails.
   */
  async link(options?: LinkOptions): Promise<string> {
    const { page, invite, hasPreview } = checkLink(options);
    const { metadata } = this.internals;
    const change = checkInvite(invite, this);
    const [title, invitation] = await Promise.all([metadata.readTitle(), inviteAfterScrub(this.internals, change)]);
    // The names of members are for members, and a public link is for anybody.
    const inviter = invite.public ? undefined : this.members.get(this.me)?.name;
    return toLink(page, hasPreview ? withPreview(invitation, textOf(title), inviter) : invitation);
  }

  /**
   * Returns the collection of this name: rows whose fields merge one by one. Rows are apart from
   * plain keys. Each call returns the same object. If the schema has `collections`, other names
   * throw `InvalidOptions`.
   */
  collection<T extends object = Record<string, unknown>>(name: IfUntyped<CollectionsOf<S>>): Collection<T>;
  collection<Name extends keyof CollectionsOf<S>>(
    name: Name,
  ): Collection<FieldsOf<CollectionsOf<S>[Name]>, InputOf<CollectionsOf<S>[Name]>>;
  collection(name: never, options?: unknown): unknown {
    if (typeof options === 'object')
      throw invalidOptions('collection', 'options belong into `defineCollection`, for the `schema` of `open`');
    return this.internals.collections.get(name);
  }

  /**
   * Runs a callback and commits its writes as one transaction: every replica shows all of them or
   * none. If the callback throws or rejects, nothing is written. Resolves with the callback's
   * result when the writes are durable.
   *
   * Transactions of one browser are serializable: they act as if they ran one after the other. If a
   * key or row that the callback has read through `tx` changes before the commit, it is run
   * again, up to 100 times; then the call rejects with `TransactionConflict`. So side effects of
   * the callback must be safe to repeat. An `async` callback takes effect, and is shown in
   * views, when it is committed. `synced` waits for it, so do not await that inside the callback.
   */
  async transaction<T>(work: (tx: Transaction<S>) => T | PromiseLike<T>): Promise<T> {
    const { pending, transactions, views } = this.internals;
    checkFunction('transaction', 'work', work);
    transactions.checkOutside('transaction');
    pending.flush();
    const result = await pending.addTransaction(transactions.run<T>(work as never));
    await views.settled();
    return result;
  }

  /**
   * Undoes the last step of this tab: the changes of rows within half a second, or one batch. That
   * includes the plain keys of a transaction with rows, and documents opened with `undoable`. It
   * removes only the writes of this device, and puts back all that these had replaced. Later work
   * stays, and the result lists it. Resolves when that is durable and shown.
   *
   * It never skips a step. So `clear`, `restore`, `import`, a step above 32 MiB and a write that
   * fails with `isVisible` empty the history, and a crash of the leading tab during a write may.
   * So does an undo that fails, but one that a full disk or a missing right refuses can be
   * repeated. A step above 1 MiB, or with a document, takes several transactions.
   */
  undo(): Promise<UndoResult> {
    return reverseStep(this.internals, 'undo');
  }

  /** Repeats the step that `undo` has last undone; otherwise as `undo`. */
  redo(): Promise<UndoResult> {
    return reverseStep(this.internals, 'redo');
  }

  /** Whether there is something to undo. */
  get canUndo(): boolean {
    return this.internals.writer.history.can('undo');
  }

  /** Whether there is something to redo. */
  get canRedo(): boolean {
    return this.internals.writer.history.can('redo');
  }

  /**
   * Exports the whole replica, including conflicts and files, as a backup for `restore` or
   * `import`. It first fetches the news of the mailboxes, and rejects with `MailboxUnreachable` if
   * it cannot, unless `onStale` is set. Files that this device lacks are fetched; progress counts
   * their bytes. Rejects with `StorePartial` until the store has arrived in full, as does
   * `restore`.
   *
   * A writer first removes deleted text from the documents of the schema. If that fails, as on a
   * full disk, there is an `error` event, and the backup keeps that text.
   */
  export(options?: ExportOptions): Promise<Blob> {
    return exportBackup(this.internals, options);
  }

  /**
   * Returns a short text that stands for all changes which this device has now, for `changedSince`
   * of a query. It is valid in all tabs and visits of this device, for as long as that keeps the
   * store. So keep it in `localStorage`, and not in the store.
   */
  mark(): Promise<string> {
    this.internals.pending.flush();
    return this.internals.scheduler.call({ call: 'mark' });
  }

  /**
   * Merges a backup, as if a peer had sent it: entries that were deleted here after the export stay
   * deleted. In a new store, that makes a copy. Rejects with `InvalidFile` if it is damaged.
   * Progress counts the bytes of files, and `signal` ends it only until they are added. This tab
   * forgets its undo steps.
   */
  import(backup: Blob | ArrayBuffer | Uint8Array, options?: ReadOptions): Promise<void> {
    return importBackup(this.internals, backup, options);
  }

  /**
   * Makes the store read like a backup, for all members, by writing the difference. Concurrent
   * writes stay, and values that have expired since are left out. Later calls wait for it.
   *
   * It also brings back values that this device has lost. A damaged backup changes nothing. The
   * writes may be several transactions, which split only a row that is too large for one; after a
   * failure, calling it again completes it. It cannot be undone, so export first.
   * Progress counts the bytes of files, and `signal` ends it only until they are added.
   *
   * A restored row gets its `updatedAt` back, unless it was incremented since. This tab forgets its
   * undo steps; other tabs keep theirs.
   */
  restore(backup: Blob | ArrayBuffer | Uint8Array, options?: RestoreOptions): Promise<Restored> {
    return restoreBackup(this.internals, backup, options);
  }

  /**
   * Iterates over the changes from this call on, by this tab and by peers, until the loop is left,
   * the signal aborts or the store is closed. If the consumer is slower than the changes, it gets
   * the latest value of each key and not every step. Of keys that came and went meanwhile, it gets
   * the last 10,000 deletes.
   */
  changes<T = unknown>(
    this: IfUntyped<KeysOf<S>, unknown>,
    options?: ChangesOptions,
  ): AsyncIterableIterator<Change<T>, undefined, undefined>;
  changes<Prefix extends string = ''>(
    options?: ChangesOptions & { prefix?: Prefix | undefined },
  ): AsyncIterableIterator<Change<ValueUnder<S, Prefix>>, undefined, undefined>;
  changes<T>(options?: ChangesOptions): AsyncIterableIterator<Change<T>, undefined, undefined> {
    const { prefix, signal } = checkChanges(options);
    this.signal.throwIfAborted();
    return this.internals.streams.open<T>(prefix, signal, this.internals.files);
  }

  /**
   * Waits until another writer holds everything that is here, and this one holds everything that it
   * has. While no writer is linked, a mailbox counts, unless `peers` asks for a number of writers.
   * It reads the mailboxes first, so it also fetches their news, and uploads without the usual
   * delay. That includes the writes of all earlier calls, awaited or not. If there are mailboxes,
   * one must also have the files of this device, and its writes if the linked writers are in
   * memory. Views then show the data that has arrived. Rejects if this member was removed, waits
   * for an admin, or its invitation was refused; and with the error of an edit to a document that
   * cannot be stored.
   *
   * A mailbox counts even if it is empty. The call waits for each until it answers or fails, which
   * can take 30 seconds; `peers: 1` waits only for a writer. Without mailboxes it does not wait for
   * files, and a writer in memory is enough, although the writes of a store on a disk then stay
   * `pending`. It may resolve while `status.partial` is set, if nobody in reach has the rest.
   */
  async synced(options?: SyncedOptions): Promise<void> {
    const { pending, simulation, scheduler, statusSource, views, writer, documents, collections } = this.internals;
    const checked = checkSynced(options);
    await pending.allSettled(checked.signal);
    await documents.save();
    // Adding a file is real work, for which a simulated network does not wait.
    if (simulation) await scheduler.call({ call: 'status' });
    const synced = untilSynced(checked, statusSource);
    await (simulation?.run(synced) ?? synced);
    await Promise.all([documents.refresh(), collections.usedUpgrades.refresh()]);
    if (views.isEmpty) return;
    // The reply to an empty transaction has the revision that includes the received changes.
    await writer.commit({ writes: [], reads: {} });
    await views.settled({ includesLoading: true });
  }

  /**
   * Takes the store offline in all tabs of this browser: it exchanges nothing with members, relays,
   * mailboxes and stores linked by `connect`. Everything else works as before. That lasts until
   * `reconnect`, or until no tab has the store open. `status.disconnected` shows it.
   */
  async disconnect(): Promise<void> {
    await this.internals.scheduler.call({ call: 'setDisconnected', disconnected: true });
  }

  /** Ends `disconnect`. It does not wait for members; `synced` does. */
  async reconnect(): Promise<void> {
    await this.internals.scheduler.call({ call: 'setDisconnected', disconnected: false });
  }

  /**
   * Reads all mailboxes of the store, and gives each the writes and files that it lacks. When it
   * resolves, any of the relays alone can serve the store. So to move a store, open it with the old
   * and the new relay, and call this. `status.mailboxes` shows the progress.
   *
   * Rejects with `MailboxUnreachable` if a relay cannot be read or written, and with `NotAllowed`
   * for a reader. Calling it again resumes the copy. `signal` ends only the wait.
   */
  async fillMailboxes(options?: { signal?: AbortSignal | undefined }): Promise<void> {
    const signal = checkSignal('fillMailboxes', checkOptions('fillMailboxes', options, ['signal']).signal);
    await fillMailboxes(this.internals, signal);
  }

  /**
   * Deletes the encrypted copies at the relays. Only an admin can. Other members upload new ones at
   * their next visit, and this device at its next write, change of members or opening. While this
   * device lacks a file, it rejects with `FileUnavailable`, unless `discard` gives such files up.
   * To fetch them first, open the store with `files: 'all'`.
   */
  async eraseMailbox(options?: { discard?: boolean | undefined }): Promise<void> {
    const { discard } = checkOptions('eraseMailbox', options, ['discard']);
    await this.internals.scheduler.call({
      call: 'eraseMailbox',
      discard: checkFlag('eraseMailbox', 'discard', discard),
    });
    // An event that is still throttled must not leave "saved" standing.
    await this.internals.scheduler.call({ call: 'status' });
  }

  /**
   * Leaves the store: gives up the role on all devices of this member, tells the others, marks the
   * store as `left` in its account, and deletes it from this device. The others keep all writes
   * of this device. Those that another device of the member has not sent yet stay there.
   *
   * It needs the network. It rejects with `UnsavedWrites` if nobody takes the last writes or the
   * news; calling it again completes it. A removed member with unsent writes needs `discard`. The
   * owner gets `NotAllowed`, and has to hand the store over first, unless it has an account and is
   * the only member.
   */
  leave(options?: LeaveOptions): Promise<void> {
    return leave(this, options);
  }

  /** Deletes the store from this device only; see `GossipStore.forget`. */
  async forget(options?: Pick<ForgetOptions, 'discard'>): Promise<void> {
    const { pending, scheduler, files, name, place, simulation, shared } = this.internals;
    const { discard } = checkOptions('forget', options, ['discard']);
    const copied = untilCopied('the store was not forgotten', files.replica);
    const settled = !discard && pending.allSettled();
    if (settled) await settled;
    const saved = !discard && this.internals.documents.save();
    if (saved) await saved;
    // A write between the check and the deletion would be lost.
    await scheduler.exclusive(async () => {
      if (copied) await copied;
      // A simulated store is not among those of the device, and one of these may have its name.
      await (simulation ? shared.call({ call: 'close', reason: FORGOTTEN }) : forget(name, place, discard));
    });
  }

  /**
   * Completes the earlier writes, disconnects the store and frees its memory. If this page has
   * opened it more than once, only this opening and its `changes` end. Calling it again is
   * harmless. If an edit to a document cannot be stored, it closes and rejects with that error.
   */
  close(): Promise<void> {
    this.internals.documents.onClosing();
    this.internals.pending.flush();
    const reason = toError(this.internals.scheduler.closedFailure);
    this.#closing ??= this.#close(reason);
    // Until its stack is read, V8 lets an error hold the callers, such as a component that is gone.
    void reason.stack;
    this.internals.ended.abort(reason);
    return this.#closing;
  }

  /** @internal Dispatches an `error` event, also for the adapters. */
  reportError(error: unknown): void {
    this.internals.reportError(error);
  }

  [asyncDispose](): Promise<void> {
    return this.close();
  }

  #changeMembers(change: MemberChange): Promise<string | InvitationReport> {
    return this.internals.pending.add(this.internals.scheduler.call({ call: 'changeMembers', change }));
  }

  async #close(reason: GossipStoreError): Promise<void> {
    const { pending, views, scheduler, files, documents } = this.internals;
    const settled = pending.operationsSettled();
    if (settled) await settled;
    const saved = documents.save();
    if (saved) await Promise.allSettled([saved]);
    views.end(reason);
    documents.end(reason);
    try {
      await scheduler.write(() => scheduler.callNow({ call: 'close' }));
    } catch (error) {
      // An engine that has stopped has nothing left to close.
      if (!(error instanceof GossipStoreError && ['Closed', 'Internal', reason.code].includes(error.code))) throw error;
    } finally {
      files.end(reason);
    }
    await saved;
  }
}
