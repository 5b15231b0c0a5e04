/**
 * The state of an account in one page: open, locked or ended. It also changes when another tab
 * locks, unlocks or signs out.
 *
 * Code *has the turn* while it runs inside `Tabs.inTurn`, a mutex that all tabs share.
 */

import type { Failure } from '../../basics/errors.js';
import { GossipStoreError } from '../../basics/errors.js';
import { Listeners } from '../../basics/platform/listeners.js';
import type { CheckedOptions } from '../../data/options.js';
import { adopt } from './adoption.js';
import { core, type ProgressOptions } from './calls.js';
import { notifyAccountChange, onAccountChange } from './changes.js';
import { Device, LIST } from './device.js';
import { lockOut, type SignOutOthersOptions, type SignOutOthersResult } from './lock-out.js';
import { Replicas } from './replicas.js';
import { Session } from './session.js';
import { type FirstSignIn, idOf, keyOf, type Proof, signInFirst } from './sign-in.js';
import { uploadAll } from './sign-out.js';
import { type Listed, StoreList } from './store-list.js';
import type { Order, Tabs } from './tabs.js';

/**
 * Whether this device can use its account.
 *
 * `signed-in`: all works. `locked`: the device is encrypted, and waits for `unlock`. `signed-out`:
 * another device has signed this one out; it keeps its data, and syncs again after `unlock`.
 * `closed`: this object has ended, by `close`, or by `signOut` in any tab.
 */
export type AccountStatus = 'signed-in' | 'locked' | 'signed-out' | 'closed';

/**
 * The states without an open account. `locked`: it waits for the key of the disk. `paused`: a tab
 * is signing out, which may still fail. The other two are final.
 */
type Inactive = 'locked' | 'paused' | 'signed-out' | 'closed';

type State = { readonly name: 'open'; readonly session: Session } | { readonly name: Inactive };

export const LOCKED_OUT: Failure = {
  code: 'LockedOut',
  message: 'another device has signed this one out; call `unlock` to sign in again',
};

/** The error of calls in each of these states. */
export const FAILURES: Record<Inactive, Failure> = {
  locked: { code: 'Locked', message: 'the account is locked; call `unlock`, and open the store again' },
  paused: { code: 'SignedOut', message: 'this device is signing out; open the store again if that fails' },
  'signed-out': { code: 'SignedOut', message: 'this device has signed out; sign in again' },
  closed: { code: 'Closed', message: 'the account is closed; call `Account.current` again' },
};

export class Lifecycle {
  readonly device: Device;
  readonly options: CheckedOptions;
  readonly tabs: Tabs;
  readonly stores = new StoreList();
  /** Called when the status or the name changes. */
  readonly listeners = new Listeners();
  readonly #unsubscribe: () => void;
  #state: State = { name: 'locked' };
  /** Aborts when the session ends. */
  #ended = new AbortController();
  /** The status and the name that listeners have last seen. */
  #reported = '';
  /** Counts the calls of `lock`, which win over a pending `unlock`. */
  #locks = 0;
  /** Resolves when all calls of `signOutOthers` have ended. */
  #lockOuts = Promise.resolve();
  /** The last pending call of `adopt` for each name. */
  readonly #adoptions = new Map<string, Promise<Listed>>();

  private constructor(tabs: Tabs, device: Device, options: CheckedOptions) {
    this.tabs = tabs;
    this.device = device;
    this.options = options;
    tabs.listen(
      (order, isLate) => void this.#obey(order, isLate),
      () => this.#session?.replicas.key,
    );
    // Another tab may have unlocked. After a failure, `unlock` reports the reason.
    this.#unsubscribe = onAccountChange(
      () => this.#state.name === 'locked' && this.#inTurn(() => this.#resume()).catch(() => {}),
    );
  }

  /** Opens the account that a device has, or finds it locked. The caller has the turn. */
  static async load(tabs: Tabs, options: CheckedOptions): Promise<Lifecycle | undefined> {
    const device = await Device.find(tabs.location);
    if (!device) return undefined;
    const account = new Lifecycle(tabs, device, options);
    await account.#resume().catch((error) => account.#end('closed').then(() => Promise.reject(error)));
    if (account.#session?.isComplete !== false) return account.status === 'closed' ? undefined : account;
    // A first sign-in was interrupted before anything could be written.
    await account.#end('closed');
    await device.forget(LIST);
    return undefined;
  }

  /** Signs in a device that has no account. The caller has the turn. */
  static async signIn(tabs: Tabs, options: CheckedOptions, first: FirstSignIn): Promise<Lifecycle> {
    const session = await signInFirst(tabs.location, options, first);
    const account = new Lifecycle(tabs, session.replicas.device, options);
    await account.#start(session);
    notifyAccountChange(true);
    return account;
  }

  get status(): AccountStatus {
    const state = this.#state;
    if (state.name === 'open') return state.session.isSignedOut ? 'signed-out' : 'signed-in';
    return state.name === 'locked' || state.name === 'paused' ? 'locked' : 'closed';
  }

  get name(): string | undefined {
    return this.#session?.name;
  }

  /** The open account. Throws if it is locked or has ended. */
  get open(): Session {
    if (this.#state.name === 'open') return this.#state.session;
    throw core.toError(FAILURES[this.#state.name]);
  }

  /** Aborts when the open account is locked or ends. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Returns the open account, after a sign-out that may still fail, or a pending `unlock`. */
  async whenOpen(): Promise<Session> {
    if (!this.#session || this.#session.replicas.isPaused) await this.#inTurn(async () => {});
    return this.open;
  }

  /** Signs in a device that has the account already. The caller has the turn. */
  async renew(proof: Proof): Promise<void> {
    if ((await idOf(proof)) !== this.device.id) {
      throw new GossipStoreError(
        'NoSuchAccount',
        'the phrase, passkey or secret is not that of this account; check it',
      );
    }
    if (!this.#session) await this.#resume(await keyOf(this.device, proof));
    const session = this.open;
    await session.call('root' in proof ? { signIn: proof.root } : { useKeys: [proof.membership, undefined] });
    await session.refresh();
    notifyAccountChange(true);
  }

  /** Overlapping calls share a result, because the first to finish deletes the old database. */
  adopt(name: string, signal: AbortSignal | undefined): Promise<Listed> {
    const attempt = () => this.#whileOpen((session) => adopt(session, this.tabs, name, signal));
    const adoption = this.#adoptions.get(name)?.catch(attempt) ?? attempt();
    this.#adoptions.set(name, adoption);
    return adoption.finally(() => this.#adoptions.get(name) === adoption && this.#adoptions.delete(name));
  }

  async signOutOthers(root: Uint8Array, options: SignOutOthersOptions): Promise<SignOutOthersResult> {
    if (this.#state.name === 'locked') await this.#inTurn(() => this.renew({ root, creates: false }));
    // Lock-outs run one at a time. Otherwise the second would begin a new generation of keys while
    // the first is still rekeying stores to the previous one.
    const result = this.#lockOuts.then(() => this.#whileOpen((session) => lockOut(session, root, options)));
    this.#lockOuts = result.then(
      () => {},
      () => {},
    );
    return result;
  }

  async signOut(uploads: boolean, progress: ProgressOptions): Promise<void> {
    if (this.#state.name === 'signed-out') return;
    if (this.#state.name === 'closed') throw core.toError(FAILURES.closed);
    // The stores are uploaded twice. The first upload leaves them open, so if it fails, as when
    // offline, no tab is disturbed. The second follows the order to close them in all tabs, and
    // sends the writes that were made in between.
    if (uploads) await Promise.all([uploadAll(this.open, progress), this.open.visits.complete()]);
    const { tabs } = this;
    await this.#inTurn(async () => {
      if (this.status === 'closed') return;
      const replicas = this.#session?.replicas;
      await replicas?.pause(FAILURES.paused);
      tabs.leave();
      await tabs.order('pause');
      try {
        if (uploads) await uploadAll(this.open, { signal: progress.signal });
      } catch (error) {
        if (replicas) await tabs.enter();
        replicas?.resume();
        throw error;
      }
      await this.#stop('paused');
      tabs.onSignedOut();
      // After a failure the device may still be signed in. `Account.current` finds that out.
      await this.device.erase().catch((error) => this.#end('closed').then(() => Promise.reject(error)));
      await this.#end('signed-out');
    });
  }

  async lock(): Promise<void> {
    this.#locks += 1;
    await this.#inTurn(async () => {
      // A closed account has no channel to the other tabs, which would keep the key.
      if (this.status === 'closed') throw core.toError(FAILURES.closed);
      await this.#stop('locked');
      await this.tabs.order('lock');
    });
  }

  async unlock(pendingRoot: Promise<Uint8Array>): Promise<void> {
    const locks = this.#locks;
    const root = await pendingRoot;
    if (locks !== this.#locks) throw core.toError(FAILURES.locked);
    await this.#inTurn(() => this.renew({ root, creates: false }));
  }

  async close(): Promise<void> {
    await this.#session?.visits.complete();
    const stores = this.#session?.replicas.stores ?? [];
    await this.#inTurn(async () => this.status === 'closed' || this.#end('closed'));
    // They are closed by now, so this only reports their failures.
    await Promise.all(stores.map(([store]) => store.close()));
  }

  get #session(): Session | undefined {
    return this.#state.name === 'open' ? this.#state.session : undefined;
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.tabs.inTurn(work);
  }

  /**
   * Runs `work`. If it fails after the account was locked or closed, rejects with that reason. The
   * error of `work` would wrongly say that a relay cannot be reached.
   */
  async #whileOpen<T>(work: (session: Session) => Promise<T>): Promise<T> {
    const { open, signal } = this;
    return work(open).catch((error) => Promise.reject(signal.reason ?? error));
  }

  /** Opens the account if that needs no root, or ends it if the device has signed out. */
  async #resume(key?: Uint8Array): Promise<void> {
    if (this.#state.name !== 'locked' && this.#state.name !== 'paused') return;
    const device = await Device.find(this.device);
    if (device?.nameOf('') !== this.device.nameOf('')) return this.#end('signed-out');
    const known = device.isEncrypted ? (key ?? (await this.tabs.askForKey())) : undefined;
    if (device.isEncrypted && !known) return this.#stop('locked');
    const session = await Session.start(new Replicas(device, this.options, known));
    const { kind, problem } = session.store.status.storage;
    // The browser lists the account, but refuses to open it. The empty list in memory would pass
    // for an interrupted sign-in, and `load` would delete the stored one.
    const refusal = `the account is unchanged, but cannot be read now: ${problem}`;
    const started =
      kind === 'memory' ? Promise.reject(new GossipStoreError('StorageUnavailable', refusal)) : this.#start(session);
    await started.catch((error) => session.end(FAILURES.closed).then(() => Promise.reject(error)));
  }

  async #start(session: Session): Promise<void> {
    await this.tabs.enter();
    this.#state = { name: 'open', session };
    this.#ended = new AbortController();
    session.onChanged = () => this.#report();
    // Without its list, as after the site's data was cleared, the device is not signed in.
    const { signal } = session.store;
    signal.addEventListener('abort', () => signal.reason.code === 'StorageLost' && this.#obey('pause', true));
    this.#report();
  }

  /** @param isLate whether the order was missed, so that others may have followed it */
  async #obey(order: Order, isLate: boolean): Promise<void> {
    if (this.status === 'closed') return;
    const key = isLate ? undefined : this.#session?.replicas.key;
    const name = order === 'lock' && this.device.isEncrypted ? 'locked' : 'paused';
    await this.#stop(name);
    if (name === 'locked' && !isLate) return;
    // A tab that signs out has the turn until it is done. Then `#resume` either finds the account
    // deleted, or opens it again with the same key. If opening fails, `unlock` reports the reason.
    await this.#inTurn(async () => this.#state.name === name && this.#resume(key)).catch(() => {
      if (this.#state.name === 'paused') void this.#stop('locked');
    });
  }

  async #stop(name: Inactive): Promise<void> {
    const failure = FAILURES[name];
    const session = this.#session;
    this.#state = { name };
    this.#ended.abort(core.toError(failure));
    await session?.end(failure);
    this.tabs.leave();
    if (name !== 'paused') this.#report();
  }

  async #end(name: 'signed-out' | 'closed'): Promise<void> {
    this.tabs.stopListening();
    this.#unsubscribe();
    this.stores.end(core.toError(FAILURES[name]));
    await this.#stop(name);
  }

  #report(): void {
    this.stores.update(this.#session?.entries);
    const state = JSON.stringify([this.status, this.name]);
    // Nobody has an account that has failed to load. The news would make hooks load it again.
    if (state === this.#reported || (this.#reported === '' && this.status === 'closed')) return;
    this.#reported = state;
    this.listeners.notify();
    notifyAccountChange(false);
  }
}
