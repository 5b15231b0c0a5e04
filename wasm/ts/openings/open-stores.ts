/**
 * Opening and sharing the stores of this page. Opening a store again shares it. It closes with its
 * last opening, and can be reopened only when that is done.
 */

import {
  type Failure,
  type HostEvent,
  isNotice,
  type Reply,
  type Request,
  type Simulation,
  type StoreHost,
} from '../engine/host.js';
import { loadWasm } from '../engine/load.js';
import { LocalHost } from '../engine/local-host.js';
import { offlineStatus } from '../engine/offline-status.js';
import { type Place, placeOf } from '../engine/place.js';
import { shortestPrefixes } from '../engine/prefixes.js';
import { isServer } from '../engine/server.js';
import type { StoreState } from '../engine/store-state.js';
import { WriteBuffer } from '../engine/write-buffer.js';
import { Presence } from '../operations/presence.js';
import type { CheckedOptions } from '../options.js';
import { presenceId, toPresenceId } from '../tabs/presence-id.js';
import { SharedHost } from '../tabs/shared-host.js';
import { ProblemLog } from './problem-log.js';
import { type EngineHost, openStores } from './registry.js';

type OpenRequest = Extract<Request, { call: 'open' }>;

const CLOSED: Failure = { code: 'Closed', message: 'the store is closed; open it again' };

/** One opening of a store. */
export interface AcquiredStore {
  /** A host for this opening alone. It can be closed while other openings continue. */
  readonly host: StoreHost;
  /** Status, size and revision, as the host has last reported them. Shared by all openings. */
  readonly state: StoreState;
  readonly place: Place;
  /** The host that all openings share. */
  readonly shared: EngineHost;
  /** One object for all openings, because a page is present once. */
  readonly presence: Presence<unknown>;
}

/** The calls of `forget` in progress, by the names of their stores. */
const deletions = new Map<string, Promise<unknown>>();

/**
 * Opens a store, or shares the one that this page has open. If the store is being closed or
 * deleted, it waits for that first.
 */
export async function acquire(options: CheckedOptions): Promise<AcquiredStore> {
  const { name } = options;
  while (deletions.has(name)) await deletions.get(name);

  const place = placeOf(name, options.storage);
  return share({ call: 'open', ...options, storage: place instanceof Promise ? await place : place });
}

/** Opens a store of a simulated network. Its name is not registered, so nothing shares it. */
export function acquireSimulated(options: CheckedOptions, simulation: Simulation): Promise<AcquiredStore> {
  const request: OpenRequest = { call: 'open', ...options, storage: 'memory', simulation };
  return new OpenStore(request, () => {}).acquire(request);
}

/**
 * Opens a store that exists without changing its options, calls `look` with it, and closes it
 * again.
 */
export async function inspect<T>(name: string, storage: Place, look: (store: AcquiredStore) => Promise<T>): Promise<T> {
  const store = await share({ call: 'open', name, storage, isInspection: true });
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
  return store !== undefined && !store.closing && !store.host.hasEnded;
}

async function share(request: OpenRequest): Promise<AcquiredStore> {
  const stores = openStores<OpenStore>();
  const key = keyOf(request.storage, request.name);
  let store = stores.get(key);
  // A store that is only inspected is offline, so an application must not get that opening.
  for (; store?.closing || (store?.isInspection && !request.isInspection); store = stores.get(key)) await store.ended;
  if (!store || store.host.hasEnded) {
    const created = new OpenStore(request, () => {
      if (stores.get(key) === created) stores.delete(key);
    });
    stores.set(key, created);
    store = created;
  }
  return store.acquire(request);
}

/**
 * Removes a store from the list because it is being deleted from this device. A later `open`
 * creates a new one. Returns the store's host, if the store is open.
 */
export function unregister(name: string, place: Place): StoreHost | undefined {
  const key = keyOf(place, name);
  const host = openStores().get(key)?.host;
  openStores().delete(key);
  return host;
}

/** A store in memory and a stored one are different stores, even if they have the same name. */
function keyOf(place: Place, name: string): string {
  return typeof place === 'string' ? `${place}/${name}` : place.folder;
}

class OpenStore {
  host: EngineHost;
  /**
   * Settles when the store is closed, or closing it has failed. `undefined` while the store has an
   * opening.
   */
  closing: Promise<unknown> | undefined;
  /** Resolves when the store is closed, or has failed to open. */
  readonly ended: Promise<void>;
  readonly #opening: Promise<{ state: StoreState; presence: Presence<unknown> }>;
  /** The request with which the store was opened. */
  readonly #request: OpenRequest;
  #unregister = () => {};
  readonly #handles = new Set<StoreHandle>();

  /** @param onClosed removes the store from the list */
  constructor(request: OpenRequest, onClosed: () => void) {
    this.host = new WriteBuffer(request.storage === 'indexeddb' ? new SharedHost() : new LocalHost());
    this.#request = request;
    this.ended = new Promise((resolve) => {
      this.#unregister = () => resolve(onClosed());
    });
    this.#opening = this.#open(request);
    this.#opening.catch(this.#unregister);
  }

  get isInspection(): boolean {
    return this.#request.isInspection === true;
  }

  async acquire(request: OpenRequest): Promise<AcquiredStore> {
    const handle = new StoreHandle(this);
    // Added before the first `await`. Otherwise another opening could close the store before this
    // one has it.
    this.#handles.add(handle);
    const { state, presence } = await this.#opening;
    const { invitation, memberName, secret } = request;
    const { store, me } = state.opened;
    const isShared = request !== this.#request || state.status.role === 'follower';
    const isOtherMember = isShared && secret !== undefined && (await loadWasm()).memberOf(secret, store) !== me;
    if (isOtherMember || (request.store ?? store) !== store) {
      await this.release(handle);
      const remedy = 'give this one another name';
      const message = `a store named \`${request.name}\` is open, and it is not the store of the invitation or secret; ${remedy}`;
      throw { code: 'NameTaken', message } satisfies Failure;
    }
    if (request !== this.#request && !request.isInspection) await this.host.call({ ...request, call: 'configure' });
    if (isShared && (invitation ?? memberName) !== undefined) {
      // It fails only if the store has ended, which the next call reports.
      const introduced = this.host.call({ call: 'introduce', invitation, memberName }).catch(() => {});
      // A name does not have to wait until the store is loaded.
      if (invitation !== undefined) await introduced;
    }
    return { host: handle, state, place: request.storage, shared: this.host, presence };
  }

  /** Asks the host for the values of changes under the prefixes of all openings. */
  watch(): Promise<undefined> {
    const prefixes = shortestPrefixes([...this.#handles].flatMap(({ watched }) => watched));
    return this.host.call({ call: 'watch', prefixes });
  }

  /**
   * Ends an opening. If it was the last, closes the store and resolves when that is done; otherwise
   * returns `undefined`.
   */
  release(handle: StoreHandle): Promise<string | undefined> | undefined {
    this.#handles.delete(handle);
    if (this.#handles.size > 0) {
      void this.watch();
      return undefined;
    }
    const closed = this.#close();
    this.closing = closed.then(this.#unregister, this.#unregister);
    return closed;
  }

  async #open(request: OpenRequest): Promise<{ state: StoreState; presence: Presence<unknown> }> {
    await this.host.call(request).catch((failure: Failure) => {
      if (failure.code !== 'StorageRefused') throw failure;
      // The browser stores nothing for this page. The store works in memory and says why.
      this.host = new WriteBuffer(new LocalHost());
      return this.host.call({ ...request, storage: 'memory', problem: failure.message });
    });
    const state = this.host.state as StoreState;
    // A process without `storage` has not asked for any.
    const problems = new ProblemLog(request.name, request.storage !== 'indexeddb' || !isServer());
    problems.update(state.status);
    this.host.subscribe((event) => {
      if (event.event === 'status') problems.update(this.host.hasEnded || this.closing ? undefined : event.status);
    });
    const { simulation } = request;
    const id = simulation ? toPresenceId(simulation.seed) : presenceId(state.opened.store);
    return { state, presence: new Presence(this.host, state.opened, id) };
  }

  async #close(): Promise<string | undefined> {
    const { presence } = await this.#opening;
    // Other tabs see at once that this one leaves, instead of after a timeout.
    void this.host.call({ call: 'present', id: presence.id, value: undefined });
    return this.host.call({ call: 'close' });
  }
}

/** The host of one opening. It forwards calls to the shared host until it is closed. */
class StoreHandle implements StoreHost {
  readonly #store: OpenStore;
  readonly #listeners = new Map<(event: HostEvent) => void, () => void>();
  /** Calls that are not answered yet. */
  readonly #pendingCalls = new Set<Promise<unknown>>();
  #isClosed = false;
  watched: readonly string[] = [];

  constructor(store: OpenStore) {
    this.#store = store;
  }

  get hasEnded(): boolean {
    return this.#isClosed || this.#store.host.hasEnded;
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    if (this.#isClosed) return (isNotice(request) ? Promise.resolve() : Promise.reject(CLOSED)) as Promise<Reply<R>>;
    return this.#execute(request) as Promise<Reply<R>>;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    const unsubscribe = this.#store.host.subscribe(listener);
    this.#listeners.set(listener, unsubscribe);
    return () => {
      this.#listeners.delete(listener);
      unsubscribe();
    };
  }

  #execute(request: Request): Promise<unknown> {
    if (request.call === 'close') return this.#close();
    if (request.call === 'watch') {
      this.watched = request.prefixes;
      return this.#store.watch();
    }
    const reply = this.#store.host.call(request);
    // Writes of one turn share their reply.
    if (this.#pendingCalls.has(reply) || request.call === 'readChunk') return reply;
    this.#pendingCalls.add(reply);
    const onSettled = () => this.#pendingCalls.delete(reply);
    reply.then(onSettled, onSettled);
    return reply;
  }

  async #close(): Promise<string | undefined> {
    this.#isClosed = true;
    const closed = this.#store.release(this);
    if (closed) return closed;
    await Promise.allSettled(this.#pendingCalls);
    const status = this.#store.host.state?.status;
    for (const [listener, unsubscribe] of this.#listeners) {
      unsubscribe();
      if (status) listener({ event: 'status', status: offlineStatus(status, 'the store is closed') });
    }
    this.#listeners.clear();
    return undefined;
  }
}
