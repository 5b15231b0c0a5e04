/**
 * An account while it is open in this page: its own store, and the list that follows from that.
 * The keys of that store are *hints*, which only the engine reads. This folder uses `name`, and for
 * each store `hidden/<slot>`, `left/<slot>`, `title/<slot>` and `visited/<slot>`.
 *
 * An *entry* is one store in the list, and its *slot* is a hash that identifies it. A *thief* has a
 * stolen device of the account. Until a lock-out, a thief can add entries and write any hint.
 */
import { invalidOptions } from '../../basics/check.js';
import type { Failure } from '../../basics/errors.js';
import { GossipStoreError } from '../../basics/errors.js';
import type { CheckedOptions } from '../../data/options.js';
import { isLabel } from '../../data/values/label.js';
import type { AccountCall } from '../../gossipstore.js';
import type { GossipStore } from '../../replicated-store.js';
import { call, core, randomHex } from './calls.js';
import { LIST } from './device.js';
import type { Replicas } from './replicas.js';
import { claimsOf, type Listed, type ListedTitle, nameEntries } from './store-list.js';
import type { Tabs } from './tabs.js';
import { Visits } from './visits.js';

const HIDDEN = 'hidden/';
const LEFT = 'left/';
const TITLE = 'title/';

const DAY_MS = 24 * 60 * 60_000;

export class Session {
  readonly replicas: Replicas;
  /** The account's own store. */
  readonly store: GossipStore;
  entries: readonly Listed[] = [];
  name: string | undefined;
  /** The hints at the last reading, by their keys. */
  hints: ReadonlyMap<string, string> = new Map();
  /** Whether the list has arrived. */
  isComplete = false;
  isSignedOut = false;
  /** Called after each reading of the list. */
  onChanged: () => void = () => {};
  /**
   * The person's name as it was last set in each open store. It is set only once for each value.
   * Otherwise two devices that know different names would overwrite each other without end.
   */
  readonly #names = new WeakMap<GossipStore, string>();
  /** The membership that each open store was last given. */
  readonly #memberships = new WeakMap<GossipStore, string>();
  #reading: Promise<unknown> = Promise.resolve();
  #nextReading: Promise<void> | undefined;
  readonly #ended = new AbortController();
  readonly visits: Visits = new Visits(this, this.#ended.signal);
  /** The parts of this device, and the account's generation, at the last reading. */
  #parts = new Set<string>();
  #generation = '0';
  /**
   * The slots that this page has added while no other entry had their name. They count as stored on
   * this device, so they keep the name if an entry with the same one arrives before they open.
   */
  readonly #reservedParts = new Set<string>();
  /** The parts that `forget` has ended, and whose databases it may not have deleted yet. */
  readonly #forgottenParts = new Set<string>();

  private constructor(replicas: Replicas, store: GossipStore) {
    this.replicas = replicas;
    this.store = store;
    store.internals.watched.add('');
    let isSaved = false;
    store.internals.host.subscribe((event) => {
      const wasSaved = isSaved;
      if (event.event === 'status') isSaved = event.status.mailboxes.some(({ state }) => state === 'saved');
      // After a lock-out, a reading writes this device's hints again, but only once it has a
      // mailbox's.
      const isNews = ['changed', 'members', 'reopened'].includes(event.event) || (isSaved && !wasSaved);
      // A failure leaves the last list standing, and the next call of the account reports it.
      if (isNews && !store.internals.host.endedBy) this.refresh().catch(() => {});
      if (event.event === 'status' && isSaved) this.visits.start();
    });
  }

  /** Opens the account's own store. `membership` is needed if the device lacks that. */
  static async start(replicas: Replicas, membership?: string): Promise<Session> {
    const { relays } = replicas.options;
    const session = new Session(replicas, await replicas.open(LIST, relays ?? [], { relays, membership }));
    await session.refresh().catch(async (error) => {
      await session.end(error);
      throw error;
    });
    return session;
  }

  /** The relays of the account. */
  get relays(): string[] {
    return [...(this.replicas.options.relays ?? this.store.status.relays.map(({ address }) => address))];
  }

  call<C extends AccountCall>(account: C) {
    return call(this.store, account);
  }

  /** Reads the list again, after all earlier calls. */
  refresh(): Promise<void> {
    this.#nextReading ??= this.#reading.then(() => {
      this.#nextReading = undefined;
      return this.#read();
    });
    this.#reading = this.#nextReading.catch(() => {});
    return this.#nextReading;
  }

  find(name: string): Listed | undefined {
    return this.entries.find(({ names }) => names.includes(name));
  }

  /** Returns whether any entry claims a name, with or without its suffix. */
  isTaken(name: string): boolean {
    return this.entries.some(({ addedName, slot }) => claimsOf(addedName, slot).includes(name));
  }

  /** Adds an entry. The caller has the turn, so that two tabs do not add the same. */
  async add(name: string, relays: string[], invitation?: string, adopted?: [string, string]): Promise<Listed> {
    const isFree = !this.isTaken(name);
    const slot = await this.call({ add: [name, relays, invitation, adopted] });
    if (isFree) this.#reservedParts.add(slot);
    // A new store needs no visit this week. If this write fails, it only gets a needless one.
    await this.visits.record([slot]).catch(() => this.refresh());
    return this.entries.find((entry) => entry.slot === slot) as Listed;
  }

  /** Opens a store for the application, and lists it first if it is new. */
  async open(options: CheckedOptions, tabs: Tabs): Promise<GossipStore> {
    this.#checkOpen(options);
    const { title, ...rest } = options;
    const { name, invitation } = options;
    let isNewStore = false;
    const add = async () => {
      // A hidden entry of the same store must not keep the new one out.
      const holder = this.find(name);
      if (!(holder?.isHidden && holder.id === options.store)) this.#checkFree(name, invitation !== undefined);
      const named = options.relays ?? (invitation ? (await core.decode(invitation)).relays : []);
      isNewStore = invitation === undefined;
      return this.add(name, named.length > 0 ? [...named] : this.relays, invitation);
    };
    const entry =
      (await this.#lookUp(options)) ?? (await tabs.inTurn(async () => (await this.#lookUp(options)) ?? add()));
    const memberName = this.name ?? options.memberName;
    if (invitation !== undefined && entry.hasLeft) await this.setHidden(entry, false);
    if (invitation !== undefined && !this.isSignedOut) await this.call({ addTicket: [entry.slot, invitation] });
    if (title !== undefined && !entry.title) await this.#recordTitle(entry.slot, [title, 0]);
    const store = await this.openEntry(entry, {
      ...rest,
      ownSettings: rest,
      label: entry.name,
      memberName,
      isNewStore,
    });
    store.members.subscribe(() => this.#giveName(store));
    store.title.subscribe(async () => {
      // The view also shows a title that the engine is about to refuse.
      const row = await store.internals.metadata.readTitle();
      // After a failure, the next opening tries again.
      if (isLabel(row?.text)) this.#recordTitle(entry.slot, [row.text, row.updatedAt]).catch(() => {});
    });
    return store;
  }

  async openEntry(entry: Listed, options: Partial<CheckedOptions> = {}): Promise<GossipStore> {
    const { part, membership, slot } = entry;
    // A store that is here remembers its relays, but may have missed a move of the account.
    const relays = options.relays ?? (this.#parts.has(part) && !entry.hasMoved ? undefined : entry.relays);
    const store = await this.replicas.open(part, entry.relays, { ...options, relays, membership });
    if (options.storage !== 'memory') this.#parts.add(part);
    if (options.label !== undefined) this.#followForget(store, part);
    this.#recordSightings(store, entry);
    // Another opening or tab may have the store open with fewer keys.
    this.#giveKeys(store, this.entries.find((other) => other.slot === slot) ?? entry);
    return store;
  }

  /** Opens a store without leaving it on a device that lacks it. */
  openInPassing(entry: Listed): Promise<GossipStore> {
    return this.openEntry(entry, this.#parts.has(entry.part) ? {} : { storage: 'memory' });
  }

  /** Opens only the log of a store, in memory. That is bounded, whatever its writers have sent. */
  openLog({ membership }: Listed, relays: readonly string[]): Promise<GossipStore> {
    return this.replicas.open(randomHex(), relays, { relays, membership, storage: 'memory', isLogOnly: true });
  }

  isOnDevice({ part }: Listed): boolean {
    return this.#parts.has(part);
  }

  /** Writes hints, or deletes those without a text, and reads the list again. */
  async setHints(...hints: [key: string, text: string | undefined][]): Promise<void> {
    await this.call({ setHints: hints });
    await this.refresh();
  }

  async setHidden({ slot }: Listed, isHidden: boolean, hasLeft = false): Promise<void> {
    await this.refresh();
    if (!isHidden) return this.setHints([HIDDEN + slot, undefined], [LEFT + slot, undefined]);
    const hidden: [string, string] = [HIDDEN + slot, this.#generation];
    return hasLeft ? this.setHints(hidden, [LEFT + slot, '']) : this.setHints(hidden);
  }

  end(failure: Failure): Promise<void> {
    this.onChanged = () => {};
    this.#ended.abort();
    return this.replicas.end(failure);
  }

  #followForget({ signal }: GossipStore, part: string): void {
    this.#forgottenParts.delete(part);
    signal.addEventListener('abort', () => {
      if (signal.reason.code !== 'Forgotten') return;
      this.#forgottenParts.add(part);
      // A failure leaves the last list standing, and the next call of the account reports it.
      this.refresh().catch(() => {});
    });
  }

  async #read(): Promise<void> {
    const [list, [, generation], { access }, parts] = await Promise.all([
      this.call('list'),
      this.call('member'),
      this.store.internals.scheduler.call({ call: 'status' }),
      this.replicas.parts(),
    ]);
    const hints = new Map(list.hints);
    this.hints = hints;
    this.#parts = parts;
    for (const part of this.#forgottenParts) if (!parts.has(part)) this.#forgottenParts.delete(part);
    this.#generation = generation;
    const hiddenIn = (slot: string) => hints.get(HIDDEN + slot);
    const named = nameEntries(list.stores, {
      generation,
      hiddenIn,
      parts: new Set([...parts, ...this.#reservedParts]),
    });
    this.entries = named.map((entry) => ({
      ...entry,
      hasLeft: hints.has(LEFT + entry.slot),
      isOnDevice: parts.has(entry.part) && !this.#forgottenParts.has(entry.part),
      title: toTitle(hints.get(TITLE + entry.slot)),
    }));
    this.isComplete = list.isComplete;
    this.isSignedOut = access === 'signed-out';
    const name = hints.get('name');
    this.name = isLabel(name) ? name : undefined;
    for (const [store, part] of this.replicas.stores) {
      const entry = this.entries.find((entry) => entry.part === part);
      if (entry) this.#giveKeys(store, entry);
      if (entry) this.#giveName(store);
    }
    this.onChanged();
  }

  /** Returns the entry for a name, or for the store of an invitation. */
  async #lookUp({ name, invitation, store, relays }: CheckedOptions): Promise<Listed | undefined> {
    await this.refresh();
    if (invitation === undefined) return this.find(name);
    const { isInvitationTo } = await core.loadWasm();
    const named = relays ?? (await core.decode(invitation)).relays;
    // An entry for this store may come from a thief, or from a false link with other relays. It
    // cannot be deleted, so the person hides it and joins again. That join must add a new entry, so
    // a hidden one is skipped after a lock-out, or if it shares no relay with the invitation.
    const isDoubted = (entry: Listed) =>
      entry.isHidden && (this.#generation !== '0' || !entry.firstRelays.some((relay) => named.includes(relay)));
    const fits = (entry: Listed) =>
      entry.id === store && !isDoubted(entry) && isInvitationTo(entry.membership, invitation);
    const members = this.entries.filter(fits);
    return members.find((entry) => entry.name === entry.addedName) ?? members[0];
  }

  #checkFree(name: string, isJoining: boolean): void {
    if (isJoining && this.find(name)) {
      const reason = `the account has a store named \`${name}\`, and it is not the store of the invitation`;
      throw new GossipStoreError('NameTaken', `${reason}; give this one another name`);
    }
    if (!isJoining && this.isTaken(name)) {
      const reason = `the account has several stores named \`${name}\`, and a stolen device may have added one`;
      throw new GossipStoreError('NameTaken', `${reason}; look at each in \`account.stores\`, and \`hide\` the others`);
    }
  }

  /**
   * Copies a store's title into the account, so that devices can show it without opening the store.
   * This device may have an outdated title, so an older title does not replace a newer one. But a
   * listed title whose time is over a day in the future is replaced, or it would block all others.
   */
  async #recordTitle(slot: string, [text, at]: ListedTitle): Promise<void> {
    await this.refresh();
    const [listed, listedAt = -1] = toTitle(this.hints.get(TITLE + slot)) ?? [];
    const isNews = listed !== text && (listedAt <= at || listedAt > Date.now() + DAY_MS);
    if (isNews && !this.isSignedOut) await this.setHints([TITLE + slot, `${at} ${text}`]);
  }

  /** Tells the account's store when an open store gets other mailboxes or members. */
  #recordSightings(store: GossipStore, { slot, firstRelays }: Listed): void {
    let last = { relays: [] as string[], isShared: false };
    const record = () => {
      const saved = store.status.mailboxes.filter(({ state }) => state === 'saved').map(({ relay }) => relay);
      const relays = saved.filter((relay) => !firstRelays.includes(relay) && !last.relays.includes(relay));
      const isShared = last.isShared || store.members.current.length > 1;
      if (isShared === last.isShared && relays.length === 0) return;
      const before = last;
      last = { relays: [...last.relays, ...relays], isShared };
      // After a failure, the next change tries again.
      this.call({ record: [slot, relays, isShared] }).catch(() => (last = before));
    };
    store.addEventListener('status', record);
    store.members.subscribe(record);
  }

  #giveKeys(store: GossipStore, { membership, tickets }: Listed): void {
    const keys = `${membership} ${tickets}`;
    if (this.#memberships.get(store) === keys) return;
    this.#memberships.set(store, keys);
    // It fails only if the store has ended, which its next call reports.
    call(store, { useKeys: [membership, tickets] }).catch(() => {});
  }

  #giveName(store: GossipStore): void {
    const { name } = this;
    const me = store.members.get(store.me);
    const maySign = ['reader', 'writer', 'admin'].includes(store.status.access);
    if (name === undefined || !me || !maySign || this.#names.get(store) === name) return;
    this.#names.set(store, name);
    // After a failure, the next change of the list or of the members tries again.
    if (me.name !== name) store.members.setName(name).catch(() => this.#names.delete(store));
  }

  #checkOpen({ secret, storage, mailbox, relays }: CheckedOptions): void {
    const refuse = (problem: string) => invalidOptions('open', `${problem}; leave out that option, or \`account\``);
    if (secret) throw refuse('a store of an account has no `secret`');
    if (JSON.stringify(storage) !== JSON.stringify(this.replicas.device.storage)) {
      throw refuse('the stores of an account have its `storage`');
    }
    if (this.relays.length > 0 && (mailbox === false || relays?.length === 0)) {
      throw refuse('the stores of an account need `relays` and their `mailbox`, to reach its other devices');
    }
  }
}

function toTitle(hint = ''): ListedTitle | undefined {
  const [, at, text] = /^(\d+) (.*)$/s.exec(hint) ?? [];
  return isLabel(text) ? [text, Number(at)] : undefined;
}
