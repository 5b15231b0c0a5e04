/**
 * Opening and sharing the stores of this page. Opening a store again shares it. It closes with its
 * last opening, and can be reopened only when that is done.
 */

import type { Failure } from '../../basics/errors.js';
import { isServer } from '../../basics/platform/server.js';
import { flush } from '../../calls/scheduler.js';
import type { WriteGroup } from '../../calls/write-group.js';
import { type CheckedOptions, changedOption } from '../../data/options.js';
import { areAmong, relaysOf } from '../../data/relay-set.js';
import { ACCOUNT_PREFIX } from '../../data/values/account-names.js';
import { type Place, placeOf } from '../../hosts/directory/place.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { LocalHost } from '../../hosts/engine/local-host.js';
import { checkRelays } from '../../hosts/engine/open-engine.js';
import { FORGOTTEN } from '../../hosts/requests/failure.js';
import type { Admission, Request, Simulation } from '../../hosts/requests/host.js';
import { shortestPrefixes } from '../../hosts/requests/prefixes.js';
import type { StoreState } from '../../hosts/requests/store-state.js';
import { presenceId, toPresenceId } from '../../hosts/tabs/presence-id.js';
import { SharedHost } from '../../hosts/tabs/shared-host.js';
import { Presences } from '../../presence/presences.js';
import { Opening } from './opening.js';
import { ProblemLog } from './problem-log.js';
import { type EngineHost, openStores } from './registry.js';
import { UnstoredEdits } from './unstored-edits.js';

type OpenRequest = Extract<Request, { call: 'open' }> & Pick<CheckedOptions, 'ownSettings'>;

/** One opening of a store. */
export interface AcquiredStore {
  readonly host: Opening;
  /** Status, size and revision, as the host has last reported them. Shared by all openings. */
  readonly state: StoreState;
  /** Where the store was asked for. It is in memory instead if the browser stores nothing. */
  readonly place: Place;
  /** The host that all openings share. */
  readonly shared: EngineHost;
  /** One object for all openings, because a page is present once. */
  readonly presence: Presences;
  readonly unstoredEdits: UnstoredEdits;
  /** Equal for all openings that have the same stored files, also after a `close`. */
  readonly replica: string | object;
}

/** The parts that all openings share. */
type SharedParts = Pick<AcquiredStore, 'state' | 'presence' | 'unstoredEdits' | 'replica'>;

/** The calls of `forget` in progress, by the names of their stores. */
const deletions = new Map<string, Promise<unknown>>();

/** How often this page has deleted each store, by `keyOf`. A folder has no identity of its own. */
const deletionCounts = new Map<string, number>();

/**
 * Opens a store, or shares the one that this page has open. If the store is being closed or
 * deleted, it waits for that first.
 */
export async function acquire({ schema: _, account: __, ...options }: CheckedOptions): Promise<AcquiredStore> {
  const { name } = options;
  while (deletions.has(name)) await deletions.get(name);

  const place = placeOf(name, options.storage);
  return share({ call: 'open', ...options, storage: place instanceof Promise ? await place : place });
}

/** Opens a store of a simulated network. Its name is not registered, so nothing shares it. */
export function acquireSimulated(
  { schema: _, ...options }: CheckedOptions,
  simulation: Simulation,
): Promise<AcquiredStore> {
  const request: OpenRequest = { call: 'open', ...options, storage: 'memory', simulation };
  const store = new OpenStore(request, () => {});
  return store.acquire(new Opening(store), request);
}

/**
 * Opens a store that exists, offline and without changing its options, calls `look` with it, and
 * closes it again.
 */
export function inspect<T>(name: string, storage: Place, look: (store: AcquiredStore) => Promise<T>): Promise<T> {
  return lend({ call: 'open', name, storage, isExisting: true, isInspection: true }, look);
}

/** As `inspect`, but the store goes online. */
export function visit<T>(
  name: string,
  storage: Place,
  admission: Admission,
  look: (store: AcquiredStore) => Promise<T>,
): Promise<T> {
  return lend({ call: 'open', name, storage, isExisting: true, isInPassing: true, ...admission }, look);
}

/** As `visit`, for only the log of a member's store. It is in memory, and nothing shares it. */
export function visitLog<T>(
  options: Admission & Pick<OpenRequest, 'membership' | 'label' | 'isInspection'>,
  look: (store: AcquiredStore) => Promise<T>,
): Promise<T> {
  const name = `log ${Math.random()}`;
  return lend({ call: 'open', name, storage: 'memory', isLogOnly: true, isInPassing: true, ...options }, look);
}

async function lend<T>(request: OpenRequest, look: (store: AcquiredStore) => Promise<T>): Promise<T> {
  const store = await share(request);
  try {
    return await look(store);
  } finally {
    await store.host.call({ call: 'close' });
  }
}

/** Runs the deletion of a store. Later calls of `open` with its name wait for the end. */
export function whileDeleting(name: string, remove: () => Promise<void>): Promise<void> {
  const removed = deletions.get(name)?.then(remove) ?? remove();
  const onSettled = () => deletions.get(name) === settled && deletions.delete(name);
  const settled: Promise<unknown> = removed.then(onSettled, onSettled);
  deletions.set(name, settled);
  return removed;
}

/** Returns whether this page has a store open, or is opening it. */
export function isOpen(name: string, place: Place): boolean {
  const store = openStores<OpenStore>().get(keyOf(place, name));
  return store !== undefined && !store.closing && !store.host.endedBy;
}

async function share(request: OpenRequest): Promise<AcquiredStore> {
  const stores = openStores<OpenStore>();
  const key = keyOf(request.storage, request.name);
  let store = stores.get(key);
  // A store that is only inspected is offline, so an application must not get that opening.
  for (; store?.closing || (store?.isInspection && !request.isInspection); store = stores.get(key)) await store.ended;
  if (!store || store.host.endedBy) {
    const created = new OpenStore(request, () => {
      if (stores.get(key) === created) stores.delete(key);
    });
    stores.set(key, created);
    store = created;
  }
  // Made here, because the store may belong to another copy of the package, with other classes.
  return store.acquire(new Opening(store), request);
}

/**
 * Ends all openings of a store in this page with `Forgotten`, wherever its engine runs. A later
 * `open` creates a new store.
 */
export async function endOpenings(name: string, place: Place): Promise<void> {
  const key = keyOf(place, name);
  const store = openStores<OpenStore>().get(key);
  openStores().delete(key);
  if (typeof place === 'object') deletionCounts.set(key, (deletionCounts.get(key) ?? 0) + 1);
  await store?.forget();
}

/** A store in memory and a stored one are different stores, even if they have the same name. */
function keyOf(place: Place, name: string): string {
  return typeof place === 'string' ? `${place}/${name}` : place.folder;
}

/** Rejects if the open store is not that of a request's invitation or secret. */
async function checkIdentity(request: OpenRequest, { opened }: StoreState, isShared: boolean): Promise<void> {
  const { name, invitation, secret } = request;
  const { store, me } = opened;
  const isOtherMember =
    isShared && secret !== undefined && !(await loadWasm()).isSecretOf(secret, me, store, name, invitation);
  if (!isOtherMember && (request.store ?? store) === store) return;
  const remedy = 'give this one another name';
  const message = `a store named \`${name}\` is open, and it is not the store of the invitation or secret; ${remedy}`;
  throw { code: 'NameTaken', message } satisfies Failure;
}

class OpenStore {
  host: EngineHost;
  /** See `Destination`. */
  group: WriteGroup | undefined;
  /**
   * Settles when the store is closed, or closing it has failed. `undefined` while the store has an
   * opening.
   */
  closing: Promise<unknown> | undefined;
  /** Resolves when the store is closed, or has failed to open. */
  readonly ended: Promise<void>;
  readonly #opened: Promise<SharedParts>;
  /** The request with which the store was opened. */
  readonly #request: OpenRequest;
  #unregister = () => {};
  /** The openings, each with the prefixes that it watches. */
  readonly #openings = new Map<Opening, readonly string[]>();
  /** The package's own openings, each with the callbacks that wait for its end. */
  readonly #passing = new Map<Opening, (() => void)[]>();

  /** @param onClosed removes the store from the list */
  constructor(request: OpenRequest, onClosed: () => void) {
    this.host = request.storage === 'indexeddb' ? new SharedHost() : new LocalHost();
    this.#request = request;
    this.ended = new Promise((resolve) => {
      this.#unregister = () => resolve(onClosed());
    });
    this.#opened = this.#open(request);
    this.#opened.catch(this.#unregister);
  }

  get isInspection(): boolean {
    return this.#request.isInspection === true;
  }

  async acquire(opening: Opening, request: OpenRequest): Promise<AcquiredStore> {
    // Added before the first `await`. Otherwise another opening could close the store before this
    // one has it.
    this.#openings.set(opening, []);
    if (request.isInPassing) this.#passing.set(opening, []);
    const parts = await this.#opened;
    const { state } = parts;
    const { invitation, memberName } = request;
    const isShared = request !== this.#request || state.status.tab === 'follower';
    const [passing] = this.#passing.values();
    if (isShared && passing && !request.isInPassing && this.#refusedOption(request)) {
      // The package has the store open for a moment, which is no fault of this call.
      await Promise.all([new Promise<void>((resolve) => passing.push(resolve)), this.release(opening)]);
      while (deletions.has(request.name)) await deletions.get(request.name);
      return share(request);
    }
    try {
      await checkIdentity(request, state, isShared);
      if (isShared && !request.isInspection) await this.#configure(opening, request, state);
    } catch (error) {
      await this.release(opening);
      throw error;
    }
    if (isShared && (invitation ?? memberName) !== undefined) {
      // It fails only if the store has ended, which the next call reports.
      const introduced = opening.call({ call: 'introduce', invitation, memberName }).catch(() => {});
      // A name does not have to wait until the store is loaded.
      if (invitation !== undefined) await introduced;
    }
    return { ...parts, host: opening, place: request.storage, shared: this.host };
  }

  watch(opening: Opening, prefixes: readonly string[]): void {
    this.#openings.set(opening, prefixes);
    this.#watchAll();
  }

  /**
   * Ends an opening. If it was the last, closes the store and resolves when that is done; otherwise
   * returns `undefined`.
   */
  release(opening: Opening): Promise<string | undefined> | undefined {
    this.#openings.delete(opening);
    for (const onEnded of this.#passing.get(opening) ?? []) onEnded();
    this.#passing.delete(opening);
    if (this.#openings.size > 0) {
      this.#watchAll();
      return undefined;
    }
    const closed = this.#close();
    this.closing = closed.then(this.#unregister, this.#unregister);
    return closed;
  }

  /** Ends the store for all openings of this page, because it is being deleted. */
  async forget(): Promise<void> {
    const end = () => this.host.endedBy ?? flush(this).call({ call: 'close', reason: FORGOTTEN });
    // A tab stops waiting for the others at once. An engine can be closed only when it is open.
    if (this.host instanceof SharedHost) await end();
    const [opened] = await Promise.allSettled([this.#opened]);
    if (opened.status === 'fulfilled') await end();
  }

  /** Applies the settings of a later opening. If it rejects, it has changed nothing. */
  async #configure(opening: Opening, request: OpenRequest, { status }: StoreState): Promise<void> {
    const option = this.#refusedOption(request);
    if (option) {
      const message = `the store \`${request.label ?? request.name}\` is open with another value of \`${option}\`; leave that out, or close it first`;
      throw { code: 'InvalidOptions', message } satisfies Failure;
    }
    const { relays = [] } = request;
    if (this.host instanceof SharedHost && !areAmong(relays, relaysOf(status))) await checkRelays(relays);
    await opening.call({ ...request, call: 'configure' });
  }

  /**
   * Returns the name of an option that cannot be applied. The tabs of a browser restart the engine
   * with new settings, and nothing else does.
   */
  #refusedOption(request: OpenRequest): string | undefined {
    const settings = this.host instanceof LocalHost ? this.host.settings : undefined;
    if (!settings) return undefined;
    // The options that an account adds are only defaults.
    if (request.name.startsWith(ACCOUNT_PREFIX)) return changedOption(settings, request.ownSettings ?? {});
    return changedOption(settings, request.isInPassing ? { relays: request.relays } : request);
  }

  #watchAll(): void {
    void flush(this).call({ call: 'watch', prefixes: shortestPrefixes([...this.#openings.values()].flat()) });
  }

  async #open(request: OpenRequest): Promise<SharedParts> {
    await this.host.call(request).catch((failure: Failure) => {
      if (failure.code !== 'StorageRefused' || request.isExisting) throw failure;
      // The browser forbids this page to store anything. The store works in memory and says why.
      this.host = new LocalHost();
      return this.host.call({ ...request, storage: 'memory', problem: failure.message });
    });
    const state = this.host.state as StoreState;
    const name = request.label ?? (request.name.startsWith(ACCOUNT_PREFIX) ? 'account' : request.name);
    // A process without `storage` has not asked for any.
    const problems = new ProblemLog(name, request.storage !== 'indexeddb' || !isServer());
    problems.update(state.status);
    this.host.subscribe((event) => {
      if (event.event === 'status') problems.update(this.host.endedBy || this.closing ? undefined : event.status);
    });
    const { simulation } = request;
    const id = simulation ? toPresenceId(simulation.seed) : presenceId(state.opened.store);
    const unstoredEdits = new UnstoredEdits(request.name, this.host instanceof SharedHost);
    const key = keyOf(request.storage, request.name);
    const identity = [key, state.opened.me, state.opened.database ?? deletionCounts.get(key)];
    const replica = state.status.storage.kind === 'memory' ? state : JSON.stringify(identity);
    // The presence outlives each opening of the application, and does not keep the store open.
    return { state, unstoredEdits, replica, presence: new Presences(new Opening(this), state.opened, id) };
  }

  async #close(): Promise<string | undefined> {
    const { presence } = await this.#opened;
    // Other tabs see at once that this one leaves, instead of after a timeout.
    void flush(this).call({ call: 'present', id: presence.id, value: undefined });
    return this.host.endedBy ? undefined : flush(this).call({ call: 'close' });
  }
}
