/** Runs the engine in this thread, behind the `StoreHost` interface. */

import type { WasmStore, WasmStoreEvent } from '../gossipstore.js';
import { openDirectory } from '../storage/directory.js';
import { onDefect, unlessDefect } from './defects.js';
import { asFailure, toError } from './failure.js';
import type { Calls, Failure, Found, HostEvent, Reply, Request, Status, StoreHost } from './host.js';
import { keepRunning } from './keep-alive.js';
import { type Bindings, loadWasm } from './load.js';
import { LastWrites, post } from './mailbox.js';
import { onNetworkChange } from './network-changes.js';
import { offlineStatus } from './offline-status.js';
import { dialEarly } from './preconnect.js';
import { recoveryInvitationOf, saveRecoveryInvitation } from './recovery-invitation.js';
import { StorageQuota } from './storage-quota.js';
import { LastKnown } from './store-state.js';

/**
 * The shortest time between two status events, in milliseconds. The first change is reported at
 * once. During a sync the status changes with every message, which nobody can read.
 */
const STATUS_INTERVAL_MS = 100;

/**
 * The highest number of keys that are read one by one while the store is still loading. For more
 * keys, waiting until everything is loaded is as fast.
 */
const EARLY_KEYS_MAX = 16;

export class LocalHost implements StoreHost {
  /** See `EngineHost`. */
  readonly local = this;
  readonly #load: () => Promise<Bindings>;
  readonly #listeners = new Set<(event: HostEvent) => void>();
  /** Rejects the pending calls if the engine stops without answering them. */
  readonly #waiting = new Set<(failure: Failure) => void>();
  #store: WasmStore | undefined;
  /** Calls that wait until the store is loaded, in order; `undefined` when it is loaded. */
  #queue: (() => void)[] | undefined;
  /** Steps that must run after loading and before the queued calls. */
  readonly #preparations: (() => void)[] = [];
  /** The error of calls while no store is open. */
  #gone: Failure = { code: 'Closed', message: 'the store is not open; open it first' };
  #isOver = false;
  #ignoreNetwork: (() => void) | undefined;
  #forgetDefects: () => void = () => {};
  /** The reasons for which this store keeps a Node process running. Each function ends one. */
  readonly #reasons = new Set<() => void>();
  /** Aborts an opening that is in progress, because another tab has taken the store over. */
  readonly #superseding = new AbortController();
  /** `undefined` until the store is open, and after its final status was reported. */
  #known: LastKnown | undefined;
  #quota: StorageQuota | undefined;
  /** Set while relays keep copies of the store. */
  #lastWrites: LastWrites | undefined;
  /** The number of the engine's last presence change that was reported. */
  #presenceChanges = 0;
  /** Why the store is in memory although that was not asked for. */
  #problem: string | undefined;
  /** Set for a short time after a status event; further ones wait for its end. */
  #statusPause: ReturnType<typeof setTimeout> | undefined;
  #statusChanged = false;

  /** @param load loads the engine; tests pass one that fails */
  constructor(load: () => Promise<Bindings> = loadWasm) {
    this.#load = load;
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    const reply =
      this.#queue && !isEarly(request, this.#queue.length)
        ? new Promise<unknown>((resolve) => this.#queue?.push(() => resolve(this.#answer(request))))
        : this.#answer(request);
    return reply as Promise<Reply<R>>;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Executes a request. The reply rejects with a `Failure`, also if the engine stops first. */
  #answer(request: Request): Promise<unknown> {
    let reply: unknown;
    try {
      reply = this.#carryOut(request);
    } catch (error) {
      return Promise.reject(asFailure(error));
    }
    if (!(reply instanceof Promise)) return Promise.resolve(reply);
    return new Promise((resolve, reject) => {
      const end = keepRunning();
      const settle = () => {
        this.#waiting.delete(fail);
        end();
      };
      const fail = (failure: Failure) => {
        settle();
        reject(failure);
      };
      this.#waiting.add(fail);
      reply.then(
        (reply) => {
          settle();
          resolve(reply);
        },
        (error) => fail(asFailure(error)),
      );
    });
  }

  /**
   * Executes a request. It has reached the engine when this method returns, which keeps requests in
   * order.
   */
  #carryOut(request: Request): unknown {
    if (request.call === 'open') return this.#open(request);
    const store = this.#store;
    if (!store) throw this.#gone;
    switch (request.call) {
      case 'configure':
        return undefined;
      case 'transact':
        return this.#write(transact(store, request));
      case 'clear':
        return this.#write(store.clear(request.requestId?.caller, request.requestId?.n));
      case 'status':
        return this.#readStatus(store);
      case 'get': {
        if (this.#queue) return this.#early(store, request.keys, (values) => values);
        const [key] = request.keys;
        return request.keys.length === 1 && key !== undefined ? inArray(store.get(key)) : store.getMany(request.keys);
      }
      case 'has':
        if (this.#queue) return this.#early(store, [request.key], ([value]) => value !== undefined);
        return store.has(request.key);
      case 'siblings':
        return store.siblings(request.key);
      case 'scan':
        return store.scan(request);
      case 'export':
        return store.exportFile();
      case 'import':
        return this.#write(store.importFile(request.file));
      case 'watch':
        return store.watch(request.prefixes);
      case 'present':
        store.present(request.id, request.value);
        // Not throttled, because the tab may be closing and this its last message.
        return this.#tellPresence();
      case 'invite':
        return store.invite(request.expires);
      case 'eraseMailbox':
        return store.eraseMailboxes();
      case 'close':
        return this.#close(store);
      default:
        // The compiler reports a missing case here.
        return request satisfies never;
    }
  }

  async #open(request: Calls['open']['request']): Promise<Calls['open']['reply']> {
    dialEarly(request.relays);
    const { WasmStore, limits } = await this.#load();
    const hear = (event: WasmStoreEvent) => this.#hear(event);
    const isKept = request.storage === 'indexeddb';
    // Also if the store should be stored and cannot be: the recovery invitation makes it the same
    // store.
    const recoveryInvitation = isKept || request.problem !== undefined ? recoveryInvitationOf(request.name) : undefined;
    const options = { ...request, recoveryInvitation };
    const { storage, takesOver = false } = request;
    let store: WasmStore;
    if (storage === 'memory') store = WasmStore.open(options, hear);
    else if (storage === 'indexeddb') {
      store = await unlessDefect(WasmStore.openStored(options, takesOver, this.#superseding.signal, hear));
    } else {
      const records = await openDirectory(storage.directory, request.name);
      store = await unlessDefect(WasmStore.openRecords(options, records, hear));
    }
    if (this.#superseding.signal.aborted) {
      endSuperseded(store);
      throw superseded;
    }
    this.#store = store;
    this.#ignoreNetwork = onNetworkChange(() => store.networkChanged());
    this.#forgetDefects = onDefect((failure) => this.#fail(failure));
    this.#problem = request.problem;
    if (isKept) this.#quota = new StorageQuota(() => this.#tellStatus());
    const { id, me, size } = store;
    const status = this.#readStatus(store);
    this.#known = new LastKnown({ store: id, me, limits: limits(), status, size, presences: [] });
    if (status.relays.length > 0) this.#keepRunning();
    if (store.loaded) {
      this.#queue = [];
      const loading = this.#keepRunning();
      store.loaded.then(
        () => {
          loading();
          this.#carryOutQueued();
        },
        (error) => this.#fail(asFailure(error)),
      );
    }
    if (isKept) this.#onceLoaded(() => this.#keepMembership(request.name));
    if (request.mailbox !== false && status.relays.length > 0) this.#onceLoaded(() => this.#keepMailboxes());
    return this.opened();
  }

  /** Reads keys while the store is still loading. */
  async #early<T>(
    store: WasmStore,
    keys: readonly string[],
    read: (values: readonly (Found | undefined)[]) => T,
  ): Promise<T> {
    try {
      return read(await Promise.all(keys.map((key) => store.getEarly(key))));
    } catch {
      // The store may have been loaded and written to in the meantime, so read again after loading.
      // If the stored data is damaged, loading fails, and so does this.
      await this.#loaded();
      if (!this.#store) throw this.#gone;
      return read(await this.#store.getMany(keys));
    }
  }

  /** Runs a function when the store is loaded, before all calls that wait for that. */
  #onceLoaded(then: () => void): void {
    if (this.#queue) this.#preparations.push(then);
    else then();
  }

  #keepMailboxes(): void {
    if (!this.#store) return;
    this.#store.keepMailboxes(post);
    this.#lastWrites = new LastWrites(this.#store);
  }

  /** Saves the recovery invitation. */
  #keepMembership(name: string): void {
    try {
      const invitation = this.#store?.invite(undefined);
      if (invitation !== undefined) saveRecoveryInvitation(name, invitation);
    } catch {
      // The store's name is too long for an invitation, or the engine has stopped.
    }
  }

  /** Resolves when the store is loaded or loading has failed. */
  #loaded(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#queue) this.#queue.push(resolve);
      else resolve();
    });
  }

  /** Executes the waiting calls, because the store is loaded or loading has failed. */
  #carryOutQueued(): void {
    const queue = this.#queue;
    this.#queue = undefined;
    for (const prepare of this.#preparations.splice(0)) prepare();
    for (const carryOut of queue ?? []) carryOut();
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Returns the reply to `open`, with the current size, status and presences. */
  opened(): Calls['open']['reply'] {
    if (!this.#store || !this.#known) throw this.#gone;
    this.#known.status = this.#readStatus(this.#store);
    return this.#known.opened;
  }

  /**
   * Restores the presences that the previous leader has reported, so that they stay visible until
   * each is renewed or expires.
   */
  recall({ presences, home }: LastKnown): void {
    const ids = [...presences.keys()];
    const values = [...presences.values()];
    this.#known?.presences.update(ids, [...presences]);
    this.#onceLoaded(() => this.#store?.recall(ids, values, home));
  }

  /**
   * Links this store with another one of this page, for tests. They keep a process running until
   * the returned function separates them, or both are closed.
   */
  async connect(other: LocalHost): Promise<() => void> {
    await this.#loaded();
    await other.#loaded();
    if (!this.#store || !other.#store) throw toError((this.#store ? other : this).#gone);
    const separate = this.#store.connect(other.#store);
    const ends = [this.#keepRunning(), other.#keepRunning()];
    let isOver = false;
    return () => {
      if (isOver) return;
      isOver = true;
      separate();
      for (const end of ends) end();
    };
  }

  /** Keeps a process running until the returned function is called or this host is left. */
  #keepRunning(): () => void {
    const end = keepRunning();
    this.#reasons.add(end);
    return () => {
      this.#reasons.delete(end);
      end();
    };
  }

  /**
   * Stops this host because another tab has taken the store over. It writes and sends nothing after
   * that, and pending calls fail with `Superseded`.
   */
  supersede(): void {
    this.#superseding.abort();
    const store = this.#store;
    if (!store) return;
    this.#leave(superseded);
    this.#forgetDefects();
    endSuperseded(store);
  }

  /**
   * Waits until a write is durable. Its `changed` event may arrive later than its reply, so this
   * reports the new size first: a caller can rely on `size` after awaiting a write.
   */
  #write(done: Promise<undefined> | undefined): number | Promise<number> {
    this.#quota?.written();
    this.#lastWrites?.written();
    return done ? done.then(() => this.#written()) : this.#written();
  }

  #written(): number {
    const size = this.#store?.size;
    if (size !== undefined && size !== this.#known?.size) this.#emit({ event: 'size', size });
    return this.#store?.revision ?? 0;
  }

  async #close(store: WasmStore): Promise<string | undefined> {
    const lastWrites = this.#lastWrites;
    this.#leave({ code: 'Closed', message: 'the store is closed; open it again' });
    await (lastWrites ? lastWrites.closeStore() : store.close());
    this.#tellLeft('the store is closed');
    this.#forgetDefects();
    const last = store.lastEvent();
    store.free();
    return last;
  }

  #hear(event: WasmStoreEvent): void {
    if (event.event === 'statusChanged') {
      this.#tellStatus();
      return;
    }
    if (event.event === 'presenceChanged') {
      this.#tellPresence();
      return;
    }
    this.#emit(event);
    // The size of the stored data is part of the status.
    if (event.event === 'changed') this.#tellStatus();
  }

  #tellStatus(): void {
    // Throttled: if a status was reported a short time ago, the timer below reports the next one.
    this.#statusChanged = true;
    if (this.#statusPause !== undefined || !this.#store) return;
    this.#statusChanged = false;
    this.#emit({ event: 'status', status: this.#readStatus(this.#store) });
    this.#statusPause = setTimeout(() => {
      this.#statusPause = undefined;
      if (this.#statusChanged) this.#tellStatus();
    }, STATUS_INTERVAL_MS);
  }

  #tellPresence(): void {
    if (!this.#store) return;
    const { home, changes, present, changed } = this.#store.presences(this.#presenceChanges);
    if (changes === this.#presenceChanges) return;
    this.#presenceChanges = changes;
    this.#emit({ event: 'presence', home, present, changed });
  }

  #readStatus(store: WasmStore): Status {
    const status = store.status();
    const problem = status.storage.problem ?? this.#problem;
    const said = { ...(problem && { problem }), ...(store.lost && { lost: store.lost }) };
    return { ...status, storage: { ...status.storage, ...this.#quota?.status(), ...said } };
  }

  /** Detaches the engine. Later calls, and those that wait for loading, fail with `gone`. */
  #leave(gone: Failure): void {
    this.#ignoreNetwork?.();
    this.#gone = gone;
    this.#isOver = true;
    this.#store = undefined;
    this.#lastWrites?.stop();
    this.#lastWrites = undefined;
    clearTimeout(this.#statusPause);
    for (const end of this.#reasons) end();
    this.#reasons.clear();
    this.#carryOutQueued();
  }

  /**
   * Reports the final status once. It is derived from the last one, because the engine can no
   * longer be asked.
   */
  #tellLeft(why: string): void {
    const last = this.#known?.status;
    this.#known = undefined;
    if (last) this.#emit({ event: 'status', status: offlineStatus(last, why) });
  }

  #emit(event: HostEvent): void {
    this.#known?.note(event);
    for (const listener of this.#listeners) listener(event);
  }

  #fail(failure: Failure): void {
    this.#leave(failure);
    for (const reject of this.#waiting) reject(failure);
    this.#waiting.clear();
    const isDefect = failure.code === 'Internal';
    this.#tellLeft(isDefect ? 'the engine stopped because of a defect; reload the page' : failure.message);
    this.#emit({ event: 'presence', present: [], changed: [] });
    this.#emit({ event: 'error', failure });
  }
}

const superseded: Failure = { code: 'Superseded', message: 'another tab has taken the store over' };

function endSuperseded(store: WasmStore): void {
  store.supersede();
  store.free();
}

function transact(
  store: WasmStore,
  { keys, values, contexts, expected, requestId }: Calls['transact']['request'],
): Promise<undefined> | undefined {
  const { caller, n } = requestId ?? {};
  if ('bytes' in values) {
    const units = new Uint32Array(keys.length);
    for (let at = 0; at < keys.length; at += 1) units[at] = (keys[at] as string).length;
    return store.transactPacked(keys.join(''), units, values.bytes, values.lengths, caller, n);
  }
  if (expected) {
    const columns = [expected.keys, expected.contexts] as const;
    return store.transactIf(columns, keys, values, contexts, caller, n);
  }
  const [[key], [value]] = [keys, values];
  const isPut = keys.length === 1 && key !== undefined && value instanceof Uint8Array && !contexts;
  return isPut ? store.put(key, value, caller, n) : store.transact(keys, values, contexts, caller, n);
}

/** Puts a value into an array, synchronously if it is not a promise. */
function inArray<T>(value: T | Promise<T>): T[] | Promise<T[]> {
  return value instanceof Promise ? value.then((value) => [value]) : [value];
}

/**
 * Returns whether a request can be executed while the store is still loading and `waiting` other
 * calls are queued for that. Reads must not overtake queued writes.
 */
function isEarly(request: Request, waiting: number): boolean {
  switch (request.call) {
    case 'watch':
      return true;
    case 'has':
      return waiting === 0;
    case 'get':
      return waiting === 0 && request.keys.length <= EARLY_KEYS_MAX;
    default:
      return false;
  }
}
