/// <reference lib="esnext.disposable" preserve="true" />
/**
 * `GossipStore`, the public API: typed values, iterators and DOM events on top of the engine's
 * bytes, pages and messages. The rules of data and network are in the engine.
 */

import { asyncDispose } from './built-in.js';
import {
  checkEntry,
  checkFile,
  checkFlag,
  checkFunction,
  checkIterable,
  checkKey,
  checkLimit,
  checkOptions,
  checkText,
  checkTtl,
} from './check.js';
import { fromBytes, toBytes, toSink } from './codec/payload.js';
import { seedOrderKeys } from './collections/between.js';
import type { Collection } from './collections/collection.js';
import { Collections } from './collections/collections.js';
import type { CollectionOptions } from './collections/row-format.js';
import { SYSTEM } from './engine/environment.js';
import { toError, toFailure } from './engine/failure.js';
import type { HostEvent, Simulation, StoreHost } from './engine/host.js';
import { put } from './engine/operation.js';
import type { Place } from './engine/place.js';
import { StatusTracker } from './engine/status-tracker.js';
import type { StoreState } from './engine/store-state.js';
import { whenIdle } from './engine/tasks.js';
import { GossipStoreError } from './errors.js';
import { eventsOf, StatusEvent, StoreErrorEvent, StoreEventTarget } from './events.js';
import { asFile } from './files/attachments.js';
import {
  applyBackup,
  checkExport,
  checkRestore,
  type ExportOptions,
  type RestoreOptions,
  readBackup,
  writeBackup,
} from './files/backup.js';
import { Files } from './files/files.js';
import type { Storable } from './files/stored-file.js';
import type { Limits, MemberChange, Restored, Status, ValueBytes } from './gossipstore.js';
import type { Internals } from './internals.js';
import { accessErrors } from './membership/access.js';
import {
  checkInvite,
  type Invitation,
  type InviteOptions,
  type JoinOptions,
  readInvitation,
} from './membership/invitation.js';
import { join } from './membership/join.js';
import { checkLink, type LinkOptions, type OpenLinkOptions, openLink, toLink } from './membership/link.js';
import { Members } from './membership/members.js';
import { type AcquiredStore, acquire, acquireSimulated } from './openings/open-stores.js';
import {
  type BatchOptions,
  checkBatch,
  checkExpiringBatch,
  type EncodeItem,
  type ExpiringBatchOptions,
  KeySplitter,
  writeBatch,
} from './operations/batch.js';
import { type Change, ChangeStreams, type ChangesOptions, checkChanges } from './operations/changes.js';
import { Counter } from './operations/counter.js';
import { PendingWrites } from './operations/pending-writes.js';
import type { Presence } from './operations/presence.js';
import { checkRange, type Range, RangeReader } from './operations/range.js';
import type { Scheduler } from './operations/scheduler.js';
import {
  checkContext,
  checkSet,
  decodeSiblings,
  type ExpiryOptions,
  type SetOptions,
  type Siblings,
  type WriteOptions,
} from './operations/siblings.js';
import { checkSynced, type SyncedOptions, untilSynced } from './operations/synced.js';
import type { Transaction } from './operations/transaction.js';
import { Transactions } from './operations/transactions.js';
import { Updates } from './operations/updates.js';
import { WatchedPrefixes } from './operations/watched-prefixes.js';
import { type Commit, Writer } from './operations/writer.js';
import { type CheckedOptions, checkOpen, type EngineOptions, type ForgetOptions, type OpenOptions } from './options.js';
import { forget } from './storage/forget.js';
import { type ListedStore, type ListOptions, list } from './storage/list.js';
import { type Rescued, rescue } from './storage/rescue.js';
import { type UploadOptions, type UploadResult, upload } from './storage/upload.js';
import { type KeyQuery, KeyViews } from './views/key-views.js';
import type { ListView, View } from './views/view.js';
import { Views } from './views/views.js';

/** How many past errors an inspector can show. */
const ERRORS_KEPT = 100;

/**
 * A replicated key-value store. Every call works offline. Writes are exchanged with other replicas
 * whenever they are connected.
 *
 * Calls take effect in the order in which they are made: a read sees every earlier write, even one
 * that was not awaited. An `async` transaction is the exception: it takes effect at its commit.
 * And while a file is being added, later calls pass it unless they concern its key or row.
 */
export class GossipStore<V = unknown, P = unknown> extends StoreEventTarget {
  readonly #host: StoreHost;
  readonly #files: Files;
  readonly #state: StoreState;
  readonly #place: Place;
  readonly #limits: Limits;
  readonly #status: StatusTracker;
  readonly #scheduler: Scheduler;
  readonly #pending: PendingWrites;
  readonly #writer: Writer;
  readonly #updates: Updates;
  readonly #transactions: Transactions<V>;
  readonly #ranges = new RangeReader((request) => this.#scheduler.call(request));
  readonly #streams: ChangeStreams;
  readonly #views: Views;
  readonly #keyViews: KeyViews;
  readonly #collections: Collections;
  readonly #simulation: Simulation | undefined;
  #isClosed = false;
  #closing: Promise<void> | undefined;
  /** The codes of the errors about access that still apply, and were reported. */
  #reportedAccess: readonly string[] = [];

  /** The members, with their names and roles, and the open invitations. */
  readonly members: Members;

  /** The open tabs of the store, here and on other devices, and the value that each publishes. */
  readonly presence: Presence<P>;

  /** The store's name in this browser. */
  readonly name: string;

  /** The store's id, in hexadecimal. All members have the same, while the name may differ. */
  readonly id: string;

  /**
   * The id of this device's member: 11 characters, the same on all devices with its `secret`.
   * Others see it as `by` in changes, siblings, rows and presences. Only a writer with modified
   * software could imitate it, and not in presences.
   */
  readonly me: string;

  /** @internal */
  readonly internals: Internals;

  private constructor(
    { name }: CheckedOptions,
    { host, shared, state, place, presence }: AcquiredStore,
    simulation?: Simulation,
  ) {
    super();
    const environment = simulation?.environment ?? SYSTEM;
    this.#simulation = simulation;
    const { opened } = state;
    const { limits, me } = opened;
    this.name = name;
    this.id = opened.store;
    this.me = me;
    this.presence = presence as Presence<P>;
    const files = new Files(host, place === 'memory' ? state : JSON.stringify([me, place, name]), simulation);
    this.#host = host;
    this.#files = files;
    this.#state = state;
    this.#place = place;
    this.#limits = limits;
    const reportError = (error: unknown) => this.reportError(error);
    const status = new StatusTracker(opened.status, (status) => this.dispatchEvent(new StatusEvent(status)));
    const { scheduler } = host;
    const pending = new PendingWrites(status);
    const watched = new WatchedPrefixes((prefixes) => host.watch(prefixes));
    const views = new Views(opened.revision, watched, reportError);
    this.#keyViews = new KeyViews(views, scheduler, files);
    const writer = new Writer({ scheduler, files, views, keyViews: this.#keyViews, status, environment });
    const updates = new Updates({ limits, files, scheduler, writer, views, environment });
    this.#status = status;
    this.#scheduler = scheduler;
    this.#pending = pending;
    this.#views = views;
    this.#writer = writer;
    this.#updates = updates;
    this.members = new Members(opened.members, (change) => this.#changeMembers(change));
    const commit = async (commit: Commit) => {
      await writer.commit(commit);
      this.#ranges.skip(commit.writes.flatMap((write) => ('put' in write && !write.put[1] ? [write.put[0]] : [])));
    };
    this.#transactions = new Transactions(
      { limits, files },
      { read: (request) => scheduler.call(request), commit },
      (done) => {
        return new Promise((resolve) => {
          const hold = () => {
            resolve(writer.exclusiveAccess());
            return done;
          };
          void pending.add(scheduler.exclusive(hold));
        });
      },
    );
    const isShared = opened.status.storage.kind === 'indexeddb';
    this.#streams = new ChangeStreams(
      watched,
      isShared ? (request) => scheduler.call({ call: 'catchUp', ...request }) : undefined,
    );
    const isInTransaction = () => this.#transactions.isInCallback;
    this.#collections = new Collections({
      me,
      environment,
      limits,
      files,
      scheduler,
      writer,
      updates,
      views,
      pending,
      isInTransaction,
      reportError,
    });
    this.internals = { host, shared, scheduler, watched, collections: this.#collections, environment, errors: [] };
    // Hidden from `console.log`, and from tools that copy or observe the store.
    Object.defineProperty(this, 'internals', { enumerable: false });
    Object.freeze(this.internals);
    this.addEventListener('error', ({ error }) => {
      if (this.internals.errors.push({ at: environment.now(), error }) > ERRORS_KEPT) this.internals.errors.shift();
    });
    host.subscribe((event) => this.#onHostEvent(event));
    // Deferred, so that the caller of `open` can add a listener first.
    if (accessErrors(opened.status).length > 0) setTimeout(() => this.#reportAccess());
    const { lost } = opened.status.storage;
    if (lost !== undefined) {
      const error = new GossipStoreError('StorageLost', `the stored data was lost: ${lost}`);
      setTimeout(() => this.dispatchEvent(new StoreErrorEvent(error)));
    }
  }

  /**
   * Opens the store of this name in this browser, or creates it. Others become members by `invite`
   * and `join`. The first call in a page fetches and starts the engine.
   *
   * It may be called again while the store is open, opening or closing: all openings of a name in a
   * page share one store. Close each of them; the store itself closes with the last.
   */
  static async open<V = unknown, P = unknown>(name: string, options?: OpenOptions): Promise<GossipStore<V, P>> {
    return GossipStore.#open(checkOpen(name, options));
  }

  /**
   * Opens the store of an invitation or of a link. Afterwards `open` with
   * `store.name` opens it, too. That is the option `name`, or the name in the invitation and a part
   * of the store's id, as in `list (5f0c21d7)`. Rejects with `NameTaken` if another store has the
   * requested name.
   *
   * It resolves at once, also offline. `status.access` is `joining` until a relay or a member has
   * accepted the invitation, and writes stay on this device meanwhile. A refusal is an `error`
   * event, and `synced` rejects with it. Joining again is harmless, and changes something only for
   * a higher role.
   */
  static async join<V = unknown, P = unknown>(invitation: string, options?: JoinOptions): Promise<GossipStore<V, P>> {
    return join(invitation, options, true, (checked) => GossipStore.#open(checked));
  }

  /**
   * Opens the store that a link leads to: `GossipStore.openLink(location, { name: 'board' })`.
   * Without an invitation in the link, it opens the visitor's own store of this name, or creates
   * it. A joined store never takes that name.
   *
   * If `link` is the page's own address, the invitation is removed from there, because it lets
   * in everybody who sees it. The field `store` takes its place; on other devices, such an address
   * rejects with `NoSuchStore`. The page is reloaded when another link is pasted into its address.
   */
  static async openLink<V = unknown, P = unknown>(
    link: string | { readonly href: string },
    options: OpenLinkOptions,
  ): Promise<GossipStore<V, P>> {
    return openLink(link, options, (checked) => GossipStore.#open<V, P>(checked));
  }

  /**
   * Deletes the store of this name from this device: its data and its membership. Other members
   * keep theirs (`clear` deletes the data for everybody), and an invitation lets this device join
   * again. Other tabs of this browser that have the store open get an `error` event, and their
   * calls fail with `Forgotten`. Call it in a page: a worker cannot delete the recovery copy
   * in `localStorage`. Does nothing if there is no such store. A store in memory or in a directory
   * is closed first, and is found only with its option `storage`.
   *
   * Rejects with `UnsavedWrites` while some writes exist only on this device, unless `discard` is
   * set. It waits up to five seconds for writes that are on their way.
   */
  static async forget(name: string, options?: ForgetOptions): Promise<void> {
    const { discard, ...rest } = checkOptions('forget', options, ['storage', 'discard', 'wasm']);
    const checked = checkOpen(name, rest);
    await forget(checked.name, checked.storage, discard);
  }

  /**
   * Reads an invitation without joining, for a page that asks the user first. Rejects if the
   * invitation cannot be used; the error says why.
   */
  static readInvitation(invitation: string, options?: EngineOptions): Promise<Invitation> {
    return readInvitation(invitation, options);
  }

  /**
   * Returns the stores that are kept in this browser or in a directory, in the order of their
   * names, and how many writes of each exist only here. It uses no network.
   */
  static list(options?: ListOptions): Promise<ListedStore[]> {
    return list(options);
  }

  /**
   * Sends the unsent writes of all stores that have relays, whether they are open or not. It opens
   * a few at a time, and closes each when its writes are saved or have stalled for five seconds.
   * Such a store is named in the result, and the call does not reject for it.
   */
  static upload(options?: UploadOptions): Promise<UploadResult> {
    return upload(options);
  }

  /** @internal What a simulated network needs of this bundle. */
  static readonly simulation = {
    open: <V, P>(name: string, options: OpenOptions, invitation: string | undefined, simulation: Simulation) =>
      GossipStore.#open<V, P>({ ...checkOpen(name, options), invitation }, simulation),
    seedOrderKeys,
    whenIdle,
  };

  static async #open<V, P>(checked: CheckedOptions, simulation?: Simulation): Promise<GossipStore<V, P>> {
    try {
      const acquired = await (simulation ? acquireSimulated(checked, simulation) : acquire(checked));
      return new GossipStore<V, P>(checked, acquired, simulation);
    } catch (error) {
      throw toError(toFailure(error));
    }
  }

  /**
   * Opens a store and merges a file that `export` has made, as if a peer had sent it: entries that
   * were deleted here after the export stay deleted. With a new name it creates a copy. If the file
   * cannot be read, the store is closed again.
   */
  static async import<V = unknown, P = unknown>(
    name: string,
    file: Blob | ArrayBuffer | Uint8Array,
    options?: OpenOptions,
  ): Promise<GossipStore<V, P>> {
    const backup = await readBackup(checkFile('import', file));
    const store = await GossipStore.open<V, P>(name, options);
    try {
      await applyBackup(backup, store.#files, {}, (snapshot) => store.#scheduler.call({ call: 'import', snapshot }));
      return store;
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  /**
   * Saves the readable part of a store that `open` rejects with `StorageUnreadable`, as a file for
   * `import`. The result lists the parts that are missing; the store itself is not changed.
   * Resolves with `undefined` if nothing is stored under the name.
   */
  static rescue(name: string, options?: EngineOptions): Promise<Rescued | undefined> {
    return rescue(name, options);
  }

  /**
   * The number of keys that have a value, as of the last change that this tab has received. Rows do
   * not count.
   */
  get size(): number {
    return this.#state.size;
  }

  /**
   * Where the data is stored, which members are connected, and why something does not work. A new
   * object after each `status` event, at most about 0.1 s old. `sync` and `pending` include the
   * writes of this tab as soon as their calls return.
   */
  get status(): Status {
    return this.#status.current;
  }

  /**
   * Returns an invitation, a text of about 200 characters for the fragment of a link. It works once
   * a relay or a member has learned of it, which `synced` waits for.
   *
   * Without options it is for writers, and the same one is returned for some days. Other members
   * than admins get the one that they came by, while that is open, and `NotAllowed` otherwise.
   * Rejects with `NoRelay` for a store without relays, because its members could not find each
   * other.
   */
  async invite(options?: InviteOptions): Promise<string> {
    return this.#changeMembers(checkInvite(options, this.status.relays.length));
  }

  /**
   * Returns a link with an invitation: the address of this page, or of another one that calls
   * `openLink`. Otherwise as `invite`.
   */
  async link(options?: LinkOptions): Promise<string> {
    const { page, invite } = checkLink(options);
    return toLink(page, await this.invite(invite));
  }

  /**
   * Sets the value of a key. Resolves when the write is durable on this device; it is sent to peers
   * at the same time. A `Blob` or `File` is stored as a file, and read as a `StoredFile`.
   */
  set(key: string, value: Storable<V>, options?: SetOptions): Promise<void> {
    // Not an `async` function, because that would make one more promise for each write.
    try {
      return this.#writer.write(put(checkKey(key, this.#limits), toBytes(value, 0), options && checkSet(options)));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Returns the value of a key, or `undefined`. Of concurrent values it returns the winner: the
   * latest by its writer's clock, the same on every replica.
   */
  async get<T = V>(key: string): Promise<T | undefined> {
    const [bytes] = await this.#scheduler.call({ call: 'get', keys: [checkKey(key, this.#limits)] });
    return fromBytes<T>(bytes, this.#files);
  }

  /**
   * Returns when the value of a key expires, in milliseconds since 1970. `undefined` if it does
   * not, or if there is none.
   */
  async expiresAt(key: string): Promise<number | undefined> {
    return this.#scheduler.call({ call: 'expiry', key: checkKey(key, this.#limits) });
  }

  /** Returns whether the key has a value. */
  async has(key: string): Promise<boolean> {
    return this.#scheduler.call({ call: 'has', key: checkKey(key, this.#limits) });
  }

  /**
   * Deletes a key. Resolves when that is durable on this device. Does nothing if the key has no
   * value.
   */
  async delete(key: string, options?: WriteOptions): Promise<void> {
    checkKey(key, this.#limits);
    const deleted = this.#writer.write(put(key, undefined, options && { context: checkContext('delete', options) }));
    this.#ranges.skip([key]);
    await deleted;
  }

  /**
   * Returns the counter under a key. Concurrent increments by several replicas add up. Nothing is
   * written before the first `increment` or `decrement`.
   */
  counter(key: string): Counter {
    const keys = [checkKey(key, this.#limits)];
    return new Counter(key, {
      add: (amount) => this.#writer.write({ add: [key, amount] }),
      read: async () => (await this.#scheduler.call({ call: 'get', keys }))[0],
    });
  }

  /**
   * Deletes every key and row, on all replicas (`forget` affects this device alone). Concurrent
   * writes of peers survive.
   */
  async clear(): Promise<void> {
    this.#ranges.skip(undefined);
    await this.#writer.clear();
  }

  /**
   * Writes many entries, in as few transactions as gossip can carry. All keys and values are
   * checked first: if one cannot be stored, nothing is written. The batch as a whole is not atomic
   * (`transaction` is). Later calls wait for it, and views show one above 300 KB as it is stored.
   * A `Blob` is read only in its turn, so one that cannot be read fails alone.
   */
  async setMany(
    entries: Iterable<readonly [key: string, value: Storable<V>]>,
    options?: ExpiringBatchOptions,
  ): Promise<void> {
    checkIterable('setMany', 'entries, each an array of a key and a value', entries);
    const batch = checkExpiringBatch('setMany', options);
    await this.#writeMany(entries, batch, (entry, index, values) => {
      const [key, value] = checkEntry('setMany', entry, index);
      const checked = checkKey(key, this.#limits);
      if (asFile(value)) return put(checked, toBytes(value, 0), batch);
      toSink(value, values);
      return checked;
    });
  }

  /** Deletes many keys, in batches as `setMany` does. */
  async deleteMany(keys: Iterable<string>, options?: BatchOptions): Promise<void> {
    checkIterable('deleteMany', 'keys', keys);
    const deleted: string[] = [];
    await this.#writeMany(keys, checkBatch('deleteMany', options), (key, _, values) => {
      values.delete();
      deleted.push(checkKey(key, this.#limits));
      return key;
    });
    this.#ranges.skip(deleted);
  }

  /** Returns the values of these keys, in the same order, all read at one moment. */
  async getMany<T = V>(keys: Iterable<string>): Promise<(T | undefined)[]> {
    const checked = Array.from(checkIterable('getMany', 'keys', keys), (key) => checkKey(key, this.#limits));
    const values = await this.#scheduler.call({ call: 'get', keys: checked });
    return values.map((bytes) => fromBytes<T>(bytes, this.#files));
  }

  /**
   * Returns all concurrent values of a key and their context. For a key without a value the list is
   * empty, and its context can be used for writing, too.
   */
  async getSiblings<T = V>(key: string): Promise<Siblings<T>> {
    checkKey(key, this.#limits);
    return decodeSiblings<T>(await this.#scheduler.call({ call: 'siblings', key }), this.#files);
  }

  /**
   * Returns a live view of the entries under a prefix, as a map in key order, or of one key's
   * value. It is read synchronously, for rendering: `view.current` includes the writes of this tab
   * as soon as the call returns. Calls with equal arguments return the same view.
   */
  view<T = V>(query: KeyQuery): ListView<ReadonlyMap<string, T>, [key: string, value: T]>;
  view<T = V>(key: string): View<T | undefined>;
  view<T = V>(target: string | KeyQuery): View<T | undefined> | View<ReadonlyMap<string, T>> {
    if (typeof target === 'string') return this.#keyViews.value<T>(checkKey(target, this.#limits));
    const { prefix, reverse, limit } = checkOptions('view', target, ['prefix', 'reverse', 'limit']);
    const text = checkText('view', 'prefix', prefix) ?? '';
    return this.#keyViews.entries<T>(text, checkFlag('view', 'reverse', reverse), checkLimit('view', limit));
  }

  /**
   * Returns the collection of this name: rows whose fields merge one by one. Rows are apart from
   * plain keys. Calls with equal options, and the same `schema` and `upgrade`, return the same
   * object, and a call without options returns the latest one.
   */
  collection<T extends object = Record<string, unknown>>(name: string, options?: CollectionOptions<T>): Collection<T> {
    return this.#collections.get(name, options);
  }

  /**
   * Replaces the value of a key by one that depends on it: `update('version', (n = 0) => n + 1)`.
   * `undefined` deletes the key. As in a transaction, `change` is run again if the key has changed
   * meanwhile. Later calls wait for it.
   */
  async update<T = V>(
    key: string,
    change: (value: T | undefined) => T | undefined,
    options?: ExpiryOptions,
  ): Promise<void> {
    const ttl = checkTtl('update', checkOptions('update', options, ['ttl']).ttl);
    checkFunction('update', 'change', change);
    checkKey(key, this.#limits);
    const apply = async (tx: Transaction) => {
      const value = change(await tx.get<T>(key));
      if (value === undefined) tx.delete(key);
      else tx.set(key, value, { ttl });
    };
    await this.#pending.add(this.#updates.add(async (tx) => tx.sequence(key, () => apply(tx))));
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
  async transaction<T>(work: (tx: Transaction<V>) => T | PromiseLike<T>): Promise<T> {
    checkFunction('transaction', 'work', work);
    const result = await this.#pending.addTransaction(this.#transactions.run(work));
    await this.#views.settled();
    return result;
  }

  /**
   * Undoes the last changes of this tab, in rows and in keys that a view with a subscriber covered.
   * Changes within half a second are undone together. It removes only what this device wrote, and
   * puts back all that this had replaced. So an insert stays once somebody else has changed the
   * row. Batches such as `setMany`, and `clear`, cannot be undone. Resolves when the result is
   * durable.
   */
  async undo(): Promise<void> {
    await this.#pending.add(this.#writer.reverse('undo'));
  }

  /** Repeats the changes that `undo` has last undone. */
  async redo(): Promise<void> {
    await this.#pending.add(this.#writer.reverse('redo'));
  }

  /** Whether there is something to undo. */
  get canUndo(): boolean {
    return this.#writer.history.can('undo');
  }

  /** Whether there is something to redo. */
  get canRedo(): boolean {
    return this.#writer.history.can('redo');
  }

  /**
   * Exports the whole replica, including conflicts and files, as a backup for `restore` or
   * `GossipStore.import`. Files that this device lacks are fetched; progress counts their bytes.
   */
  async export(options?: ExportOptions): Promise<Blob> {
    const checked = checkExport(options);
    checked.signal?.throwIfAborted();
    this.#pending.flush();
    const exported = await this.#scheduler.exclusive(() => this.#scheduler.callNow({ call: 'export' }));
    return writeBackup(exported, this.#files, checked);
  }

  /**
   * Makes the store read like a backup, for all members, by writing the difference. Concurrent
   * writes stay, and values that have expired since are left out. Later calls wait for it.
   *
   * A damaged backup changes nothing. The writes may be several transactions, which never split a
   * row; after a failure, calling it again completes it. It cannot be undone, so export first.
   * Progress counts the bytes of files, and `signal` ends it only until they are added.
   */
  async restore(backup: Blob | ArrayBuffer | Uint8Array, options?: RestoreOptions): Promise<Restored> {
    const blob = checkFile('restore', backup);
    const { keepNewKeys: keepsNew = false, ...rest } = checkRestore(options);
    const apply = (snapshot: Uint8Array) => this.#scheduler.callNow({ call: 'restore', snapshot, keepsNew });
    const restore = async () => applyBackup(await readBackup(blob), this.#files, rest, apply);
    this.#pending.flush();
    const { revision, ...restored } = await this.#pending.add(this.#scheduler.exclusive(restore));
    this.#views.expect(revision);
    await this.#views.settled();
    return restored;
  }

  /**
   * Iterates over the entries of a range in key order. It visits the keys that exist when the loop
   * begins, except those that are deleted before the loop reaches them. So it ends even if entries
   * are added meanwhile. Entries are read in pages of up to 256 keys, so a value may be as old as
   * the first of its page.
   */
  entries<T = V>(range?: Range): AsyncGenerator<[key: string, value: T], undefined, undefined> {
    return this.#ranges.read(checkRange('entries', range), { values: true }, (key, bytes) => [
      key,
      fromBytes<T>(bytes as ValueBytes, this.#files),
    ]);
  }

  /** Returns the entries of a range as an array in key order. */
  async toArray<T = V>(range?: Range): Promise<[key: string, value: T][]> {
    const checked = checkRange('toArray', range);
    const entries: [key: string, value: T][] = [];
    const iterator = this.#ranges.read(checked, { values: true, bulk: true }, (key, bytes) => {
      entries.push([key, fromBytes<T>(bytes as ValueBytes, this.#files)]);
    });
    for await (const _ of iterator);
    return entries;
  }

  /** Iterates over the keys of a range in order, as `entries` does. */
  keys(range?: Range): AsyncGenerator<string, undefined, undefined> {
    return this.#ranges.read(checkRange('keys', range), { values: false }, (key) => key);
  }

  /** Iterates over the values of a range in key order, as `entries` does. */
  values<T = V>(range?: Range): AsyncGenerator<T, undefined, undefined> {
    return this.#ranges.read(checkRange('values', range), { values: true }, (_, bytes) =>
      fromBytes<T>(bytes as ValueBytes, this.#files),
    );
  }

  /** Iterates over the keys of a range that have more than one value, as `entries` does. */
  conflicts(range?: Range): AsyncGenerator<string, undefined, undefined> {
    return this.#ranges.read(checkRange('conflicts', range), { values: false, conflicts: true }, (key) => key);
  }

  [Symbol.asyncIterator](): AsyncGenerator<[key: string, value: V], undefined, undefined> {
    return this.entries();
  }

  /**
   * Iterates over the changes from this call on, by this tab and by peers, until the loop is left,
   * the signal aborts or the store is closed. If the consumer is slower than the changes, it gets
   * the latest value of each key and not every step.
   */
  changes<T = V>(options?: ChangesOptions): AsyncIterableIterator<Change<T>, undefined, undefined> {
    const { prefix, signal } = checkChanges(options);
    if (this.#isClosed) throw new GossipStoreError('Closed', 'the store is closed; open it again');
    return this.#streams.open<T>(prefix, signal, this.#files);
  }

  /**
   * Waits until another writer holds everything that is here, and this one holds everything that it
   * has. While no writer is linked, a mailbox counts, unless `peers` asks for a number of writers.
   * That includes the writes of all earlier calls, awaited or not. If there are mailboxes, one
   * must also have the files of this device. Views then show what has arrived.
   * Rejects if this member was removed, or its invitation was refused.
   */
  async synced(options?: SyncedOptions): Promise<void> {
    const checked = checkSynced(options);
    await this.#pending.allSettled(checked.signal);
    // Adding a file is real work, for which a simulated network does not wait.
    if (this.#simulation) await this.#scheduler.call({ call: 'status' });
    const synced = untilSynced(checked, {
      call: (request) => this.#scheduler.call(request),
      subscribe: (listener) => this.#host.subscribe(listener),
    });
    await (this.#simulation?.run(synced) ?? synced);
    if (this.#views.isEmpty) return;
    // The reply to an empty transaction has the revision that includes the received changes.
    await this.#writer.commit({ writes: [], reads: {} });
  }

  /**
   * Takes the store offline in all tabs of this browser: it exchanges nothing with members, relays,
   * mailboxes and stores linked by `connect`. Everything else works as before. That lasts until
   * `reconnect`, or until no tab has the store open. `status.disconnected` shows it.
   */
  async disconnect(): Promise<void> {
    await this.#scheduler.call({ call: 'setDisconnected', disconnected: true });
  }

  /** Ends `disconnect`. It does not wait for members; `synced` does. */
  async reconnect(): Promise<void> {
    await this.#scheduler.call({ call: 'setDisconnected', disconnected: false });
  }

  /**
   * Deletes the encrypted copies at the relays. Only an admin can. Other members upload new ones at
   * their next visit, and this device at its next write, change of members or opening. While this
   * device lacks a file, it rejects with `FileUnavailable`, unless `discard` gives such files up.
   */
  async eraseMailbox(options?: { discard?: boolean | undefined }): Promise<void> {
    const { discard } = checkOptions('eraseMailbox', options, ['discard']);
    await this.#scheduler.call({ call: 'eraseMailbox', discard: checkFlag('eraseMailbox', 'discard', discard) });
    // An event that is still throttled must not leave "saved" standing.
    await this.#scheduler.call({ call: 'status' });
  }

  /** Deletes the store from this device only; see `GossipStore.forget`. */
  async forget(options?: Pick<ForgetOptions, 'discard'>): Promise<void> {
    const { discard } = checkOptions('forget', options, ['discard']);
    const pending = !discard && this.#pending.allSettled();
    if (pending) await pending;
    // A write between the check and the deletion would be lost.
    await this.#scheduler.exclusive(async () => forget(this.name, this.#place, discard));
  }

  /**
   * Closes the store: disconnects it from the network and frees its memory. If this page has opened
   * the store more than once, only this opening and its `changes` end. Calling it again is
   * harmless.
   */
  close(): Promise<void> {
    this.#pending.flush();
    this.#isClosed = true;
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** @internal Dispatches an `error` event, also for the adapters. */
  reportError(error: unknown): void {
    this.dispatchEvent(new StoreErrorEvent(toError(toFailure(error))));
  }

  /**
   * @internal Calls `write` at the end of this turn, or before `close`. The status,
   * `synced` and `forget` count it from now on. It must not reject.
   */
  deferWrite(write: () => Promise<unknown> | undefined): void {
    this.#pending.defer(write);
  }

  [asyncDispose](): Promise<void> {
    return this.close();
  }

  async #writeMany<T>(items: Iterable<T>, options: ExpiringBatchOptions, encodeItem: EncodeItem<T>): Promise<void> {
    const splitter = new KeySplitter(this.#limits, options.ttl, encodeItem);
    await this.#pending.add(writeBatch(items, splitter, this.#writer.batchTarget(), options));
  }

  #changeMembers(change: MemberChange): Promise<string> {
    return this.#pending.add(this.#scheduler.call({ call: 'changeMembers', change }));
  }

  #reportAccess(): void {
    const [errors, reported] = [accessErrors(this.status), this.#reportedAccess];
    this.#reportedAccess = errors.map(({ code }) => code);
    for (const error of errors) if (!reported.includes(error.code)) this.dispatchEvent(new StoreErrorEvent(error));
  }

  #onHostEvent(event: HostEvent): void {
    if (event.event === 'members') this.members.update(event.list);
    if (event.event === 'reopened') this.#collections.onReopened();
    for (const consumer of [this.#views, this.#streams]) {
      try {
        consumer.onHostEvent(event);
      } catch (error) {
        this.reportError(error);
      }
    }
    if (event.event === 'status') {
      this.#status.report(event.status);
      this.#reportAccess();
    }
    // Another opening of this page may have deleted the store.
    if (this.#host.hasEnded) this.#views.end();
    for (const domEvent of eventsOf(event)) {
      // The engine has stopped, or the store was deleted: no more changes will come.
      const isFatal = domEvent instanceof StoreErrorEvent && ['Internal', 'Forgotten'].includes(domEvent.error.code);
      if (isFatal) this.#streams.fail(domEvent.error);
      this.dispatchEvent(domEvent);
    }
  }

  async #close(): Promise<void> {
    this.#streams.end();
    const pending = this.#pending.operationsSettled();
    if (pending) await pending;
    this.#views.end();
    try {
      await this.#scheduler.write(() => this.#scheduler.callNow({ call: 'close' }));
    } catch (error) {
      // An engine that has stopped has nothing left to close.
      if (!(error instanceof GossipStoreError && ['Closed', 'Internal'].includes(error.code))) throw error;
    } finally {
      this.#files.end();
    }
  }
}
