/** `Account`, the public API of `/account`. */
import { checkFlag, checkOptions, checkSignal, checkText, invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import type { CheckedOptions, StoreOpener } from '../../data/options.js';
import type { AnySchema } from '../../data/values/schema-types.js';
import type { GossipStore } from '../../replicated-store.js';
import type { View } from '../../views/view.js';
import { call, core, type ProgressOptions, randomBytes } from './calls.js';
import { CREDENTIALS, type Credentials, rootOf } from './credentials.js';
import type { AccountLocation } from './device.js';
import { type FillMailboxesResult, fillAll } from './fill.js';
import { type AccountStatus, Lifecycle, LOCKED_OUT } from './lifecycle.js';
import { type LinkDeviceOptions, offerAccount, receiveAccount } from './linking.js';
import type { SignOutOthersOptions, SignOutOthersResult } from './lock-out.js';
import {
  ACCOUNT_OPTIONS,
  type AccountOptions,
  type CreateOptions,
  checkAccountOptions,
  checkProgress,
  checkRelays,
  checkScope,
  pickAccountOptions,
  type SignInOptions,
} from './options.js';
import { checkPasskey, createPasskey } from './passkey.js';
import { ROOT_BYTES, toPhrase } from './phrase.js';
import type { Session } from './session.js';
import { checkEncryption, type FirstSignIn, idOf, type Proof } from './sign-in.js';
import { type SignOutOptions, uploadAll } from './sign-out.js';
import { type AccountStore, toAccountStore } from './store-list.js';
import { Tabs } from './tabs.js';

/**
 * This page's state for one storage and scope. `tabs` exists before there is an account, because it
 * makes the calls that load or sign in run one at a time.
 */
interface RegistryEntry {
  readonly tabs: Tabs;
  account?: Account | undefined;
}

const registry = new Map<string, RegistryEntry>();

/**
 * One person on all their devices. Pass it to `GossipStore.open`, `join` or `openLink`, and the
 * store appears on the other devices, with the same member and role. An origin, or a directory,
 * has one account at a time in each `scope`.
 */
export class Account {
  /** The id of the account, in hexadecimal. It is the same on all devices, and is no secret. */
  readonly id: string;
  readonly #life: Lifecycle;

  private constructor(life: Lifecycle) {
    this.id = life.device.id;
    this.#life = life;
  }

  /**
   * Creates an account, and signs this device in. Show the phrase to the person: it is the only
   * copy. With `passkey`, a new passkey works in its place. It rejects with `MailboxUnreachable`
   * unless all its relays answer. A passkey that was made for such an attempt opens nothing.
   */
  static async create(options: CreateOptions): Promise<{ account: Account; phrase: string }> {
    const all = [...ACCOUNT_OPTIONS, 'name', 'passkey', 'encrypt', 'signal'] as const;
    const { name, passkey } = checkOptions('create', options, all);
    const checked = checkAccountOptions(options ?? {});
    checkRelays('create', checked);
    core.checkOpen('any', { memberName: name });
    const asked = checkPasskey('create', passkey);
    // Before the browser makes a passkey that would be of no use.
    if (await Account.current(pickAccountOptions(options))) throw taken();
    const root = asked
      ? await createPasskey({ ...asked, name: asked.name ?? name }, checkSignal('create', options.signal))
      : randomBytes(ROOT_BYTES);
    const account = await Account.#signIn('create', checked, { root, creates: true }, options);
    return { account, phrase: toPhrase(root) };
  }

  /**
   * Signs this device in, by `phrase`, `passkey`, `secret` or `link`, and resolves when the list of
   * stores is here. It never changes the stores that the device has already; see `adopt`.
   *
   * Rejects with `NoSuchAccount` for a wrong phrase, and with `NotAllowed` while the device has
   * another account. Nothing is created then.
   */
  static async signIn(options: SignInOptions): Promise<Account> {
    const all = [...ACCOUNT_OPTIONS, ...CREDENTIALS, 'create', 'link', 'onWords', 'encrypt', 'signal'] as const;
    const { link, create, encrypt, secret } = checkOptions('signIn', options, all);
    const checked = checkAccountOptions(options ?? {});
    const creates = checkFlag('signIn', 'create', create);
    if (creates && secret === undefined)
      throw invalidOptions('signIn', '`create` needs `secret`; call `Account.create`');
    if (link === undefined) {
      checkRelays('signIn', checked);
      return Account.#signIn('signIn', checked, { root: await rootOf('signIn', options), creates }, options);
    }
    if (encrypt || CREDENTIALS.some((name) => options[name])) {
      throw invalidOptions('signIn', '`link` goes with neither `encrypt` nor a phrase, a passkey or a secret');
    }
    return receiveAccount(checked, options, (membership) =>
      Account.#signIn('signIn', checked, { membership }, options),
    );
  }

  /**
   * Returns the account of this device, or `undefined`. It needs no network. All calls in a page
   * return the same object, which has the options of the first.
   */
  static async current(options?: AccountOptions): Promise<Account | undefined> {
    const checked = checkAccountOptions(checkOptions('current', options, ACCOUNT_OPTIONS));
    if (checked.relays) checkRelays('current', checked);
    const entry = entryOf({ storage: checked.storage, scope: checkScope('current', options?.scope) });
    if (entry.account && entry.account.status !== 'closed') return entry.account;
    return entry.tabs.inTurn(() => Account.#load(entry, checked));
  }

  /** @internal Signs in a device in memory, for `/testing`. */
  async addDevice(): Promise<Account> {
    const [membership] = await this.#life.open.call('member');
    const options = {
      ...this.#life.options,
      relays: this.#life.open.relays,
      storage: 'memory',
      connection: 'own',
    } as const;
    return Account.#signIn('addDevice', options, { membership }, {});
  }

  /** @internal The open account, for `/testing`. */
  get session(): Session {
    return this.#life.open;
  }

  /** @internal */
  get opener(): StoreOpener {
    const find = async (name: string) => {
      const session = await this.#life.whenOpen();
      await session.refresh();
      return session.find(name);
    };
    return {
      storage: this.#life.device.storage,
      has: async (name) => (await find(name)) !== undefined,
      locate: async (name) => {
        const entry = await find(name);
        return entry && { name: this.#life.device.nameOf(entry.part), storageKey: this.#life.open.replicas.key };
      },
      markLeft: async (name) => {
        const entry = await find(name);
        if (entry) await this.#life.open.setHidden(entry, true, true);
      },
      open: async (options) => {
        const store = await (await this.#life.whenOpen()).open(options, this.#life.tabs);
        store.internals.openedBy.account = this;
        return store;
      },
    };
  }

  get [Symbol.toStringTag](): 'Account' {
    return 'Account';
  }

  /** The present state of the account on this device. */
  get status(): AccountStatus {
    return this.#life.status;
  }

  /** Whether this device encrypts the account's stores. */
  get encrypted(): boolean {
    return this.#life.device.isEncrypted;
  }

  /** The person's name. `undefined` if there is none, and while the account is locked. */
  get name(): string | undefined {
    return this.#life.name;
  }

  /**
   * The stores of the account, the oldest first. It is empty and not `loaded` while locked.
   *
   * Two devices can create one name before they hear of each other. Each keeps its own store under
   * that name, and lists the other with a suffix; a new device takes the older one. A name with a
   * suffix opens the same store on every device, or rejects with `NameTaken` if a thief has added a
   * store of that name. If both devices join one store in that time, the person is two members
   * there. A store that `forget` has deleted stays listed, and comes back when it is opened.
   */
  get stores(): View<readonly AccountStore[]> {
    return this.#life.stores;
  }

  /**
   * Calls `listener` at once, and when `status` or `name` changes. Returns a function that
   * unsubscribes.
   */
  readonly subscribe = (listener: (account: Account) => void): (() => void) => {
    return this.#life.listeners.subscribe(() => listener(this));
  };

  /** Sets the person's name, up to 128 bytes. Each store takes it when it is open on any device. */
  async setName(name: string): Promise<void> {
    core.checkOpen('any', { memberName: name ?? null });
    await this.#life.open.setHints(['name', name]);
  }

  /**
   * Marks a store as `hidden` on all devices, or no longer. The person stays a member. Of several
   * stores with one name, the one that is not hidden gets that name.
   * @param name as in `stores`
   */
  async hide(name: string, hidden = true): Promise<void> {
    checkFlag('hide', 'hidden', hidden);
    const entry = this.#life.open.find(name);
    if (!entry) throw notListed();
    await this.#life.open.setHidden(entry, hidden);
  }

  /**
   * Moves a store that this device has opened without an account into the account. Its member and
   * its role stay. Open it again with the returned name and with `account`: earlier openings end.
   *
   * The data moves through the store's mailbox. So it rejects with `UnsavedWrites` while offline,
   * and the store stays as it is. Its files are fetched again when needed. After an
   * interruption, call it again.
   */
  async adopt(name: string, options?: Pick<ProgressOptions, 'signal'>): Promise<AccountStore> {
    const signal = checkSignal('adopt', checkOptions('adopt', options, ['signal']).signal);
    return toAccountStore(await this.#life.adopt(core.checkOpen(name, {}).name, signal));
  }

  /**
   * Signs another device in without the phrase. Resolves with `true` when that device has signed
   * in, and with `false` if `confirm` declines it. Rejects with `InvitationEnded` if it goes away
   * or fails to sign in, and after ten minutes.
   */
  async linkDevice(options: LinkDeviceOptions): Promise<boolean> {
    if (this.#life.open.isSignedOut) throw core.toError(LOCKED_OUT);
    return offerAccount(this.#life.open, options, this.#life.signal);
  }

  /**
   * Signs all other devices out, in all stores: they can no longer write, invite, or read anything
   * new. They keep the data that they have, and send their writes when they sign in again.
   *
   * It rejects with `MailboxUnreachable` if a relay of the account cannot be used. A store that
   * cannot be reached is in `failed`, and the option `resume` tries those again. Where the person
   * is an admin, it also removes the members that have left.
   */
  async signOutOthers(options: SignOutOthersOptions): Promise<SignOutOthersResult> {
    const { resume, skipSilentRelays } = checkProgress('signOutOthers', options, [
      ...CREDENTIALS,
      'resume',
      'skipSilentRelays',
    ]);
    checkFlag('signOutOthers', 'resume', resume);
    checkFlag('signOutOthers', 'skipSilentRelays', skipSilentRelays);
    return this.#life.signOutOthers(await rootOf('signOutOthers', options ?? {}), options);
  }

  /** Makes another member the owner of a store of this account; see `members.handOver`. */
  async handOver(
    store: GossipStore<AnySchema>,
    member: string,
    options: Credentials & { force?: boolean | undefined; signal?: AbortSignal | undefined },
  ): Promise<void> {
    const force = checkFlag(
      'handOver',
      'force',
      checkOptions('handOver', options, [...CREDENTIALS, 'force', 'signal']).force,
    );
    const entry = this.#life.open.entries.find(({ part }) => this.#life.device.nameOf(part) === store?.internals?.name);
    if (!entry) throw notListed();
    const [authority] = await this.#life.open.call({
      authority: [await rootOf('handOver', options ?? {}), entry.slot],
    });
    await call(store as GossipStore, { handOver: [authority, checkText('handOver', 'member', member) ?? '', force] });
  }

  /**
   * Sends the unsent writes of all the account's stores, whether they are open or not. Rejects with
   * `UnsavedWrites` unless each has a complete copy in a mailbox.
   */
  async upload(options?: ProgressOptions): Promise<void> {
    await uploadAll(this.#life.open, checkProgress('upload', options, []));
  }

  /**
   * Gives each of the account's `relays` a complete copy of the account, and of all its stores that
   * are at one of them, also those that this device lacks. So to move an account, name the old and
   * the new relay, and call this; see `store.fillMailboxes`.
   *
   * Rejects with `MailboxUnreachable` if the list of stores cannot be copied. A store that cannot
   * is in `failed`, as is one where the person is a reader.
   */
  async fillMailboxes(options?: ProgressOptions): Promise<FillMailboxesResult> {
    return fillAll(this.#life.open, checkProgress('fillMailboxes', options, []));
  }

  /**
   * Deletes the account and all its stores from this device, in all tabs. It first uploads them,
   * and rejects with `UnsavedWrites` while anything exists only here, unless `discard` is set.
   *
   * A device that is locked, or that another one has signed out, cannot upload: call `unlock`
   * first. If the last check rejects, the stores are closed already, so open them again. If the
   * browser ends during the deletion, the next `current` or `signIn` completes it. A database named
   * `gossipstore` may stay, which has no data of the person.
   */
  async signOut(options?: SignOutOptions): Promise<void> {
    const { discard, ...progress } = checkProgress('signOut', options, ['discard']);
    await this.#life.signOut(!checkFlag('signOut', 'discard', discard), progress);
  }

  /**
   * Closes the account's stores in all tabs, and forgets the key of an encrypted device. Nothing
   * syncs until `unlock`. Rejects with `NotAllowed` if the device is not encrypted, because its
   * data would stay readable on the disk. A frozen tab locks only when it runs again.
   */
  async lock(): Promise<void> {
    if (!this.encrypted) {
      throw new GossipStoreError('NotAllowed', 'only an encrypted device can be locked; sign in with `encrypt: true`');
    }
    await this.#life.lock();
  }

  /**
   * Gives this device its keys again, in all tabs: when it is `locked`, also offline, or after
   * another device has signed it out. Rejects with `NoSuchAccount` for another account's phrase.
   * `signal` ends the prompt for a passkey.
   */
  async unlock(credentials: Credentials & { signal?: AbortSignal | undefined }): Promise<void> {
    await this.#life.unlock(rootOf('unlock', checkOptions('unlock', credentials, [...CREDENTIALS, 'signal'])));
    warnOfExposed(this.stores.current);
  }

  /**
   * Closes the account and its stores in this page or process. The device stays signed in. If an
   * edit to a document cannot be stored, it closes and rejects with that error. About once a week
   * it takes up to five seconds, to visit the mailboxes of stores that nobody has opened.
   */
  async close(): Promise<void> {
    await this.#life.close();
  }

  static async #load(entry: RegistryEntry, options: CheckedOptions): Promise<Account | undefined> {
    if (entry.account && entry.account.status !== 'closed') return entry.account;
    const life = await Lifecycle.load(entry.tabs, options);
    entry.account = life && new Account(life);
    return entry.account;
  }

  static async #signIn(method: string, options: CheckedOptions, proof: Proof, given: CreateOptions): Promise<Account> {
    const encrypts = checkFlag(method, 'encrypt', given.encrypt);
    const signal = checkSignal(method, given.signal);
    const first: FirstSignIn = { id: await idOf(proof), proof, encrypts, name: given.name, signal };
    const entry = entryOf({ storage: options.storage, scope: checkScope(method, given.scope) });
    return entry.tabs.inTurn(async () => {
      const present = await Account.#load(entry, options);
      if (present && present.id !== first.id) throw taken();
      if (present) {
        checkEncryption(present.#life.device, encrypts);
        await present.#life.renew(proof);
      }
      entry.account = present ?? new Account(await Lifecycle.signIn(entry.tabs, options, first));
      warnOfExposed(entry.account.stores.current);
      return entry.account;
    });
  }
}

/** An entry for memory is not kept, so each sign-in in memory acts as a separate device. */
function entryOf(location: AccountLocation): RegistryEntry {
  const key = JSON.stringify(location);
  const entry = registry.get(key) ?? { tabs: new Tabs(location) };
  if (location.storage !== 'memory') registry.set(key, entry);
  return entry;
}

/** A sign-in is the moment at which the app has the credentials to finish a lock-out. */
function warnOfExposed(stores: readonly AccountStore[]): void {
  if (!stores.some(({ exposed }) => exposed)) return;
  console.warn(
    'GossipStore: devices that were signed out can still use some stores of this account; ' +
      'call `account.signOutOthers` with `resume: true`',
  );
}

function taken(): GossipStoreError {
  return new GossipStoreError('NotAllowed', 'this device has another account; call its `signOut` first');
}

function notListed(): GossipStoreError {
  return new GossipStoreError('NoSuchStore', 'the account has no such store; take one from `account.stores`');
}
