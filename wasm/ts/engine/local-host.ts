/** Runs the engine in this thread, behind the `StoreHost` interface. */

import type { EngineEvent, Status, ValueBytes, WasmStore, WriteProgress } from '../gossipstore.js';
import { setRealTimeout } from './background.js';
import { Barrier } from './barrier.js';
import { onDefect, unlessDefect } from './defects.js';
import { openDirectory } from './directory.js';
import { DurabilityGate } from './durability-gate.js';
import { toError, toFailure } from './failure.js';
import {
  type Admission,
  type Calls,
  type Failure,
  type HostEvent,
  isNotice,
  kindOf,
  type Reply,
  type Request,
  type RequestId,
  type StoreHost,
  type WriteReply,
} from './host.js';
import { keepAlive } from './keep-alive.js';
import { type Bindings, loadWasm } from './load.js';
import { post, UnloadUploader } from './mailbox.js';
import { onNetworkChange } from './network-changes.js';
import { offlineStatus } from './offline-status.js';
import { preconnect } from './preconnect.js';
import { TRACE } from './prefixes.js';
import { Preview } from './preview.js';
import { loadRecoveryCopy, saveRecoveryCopy } from './recovery-copy.js';
import { StorageQuota } from './storage-quota.js';
import { StoreState } from './store-state.js';
import { subscribeToTokens, type TokenSubscription } from './tokens.js';

/**
 * The shortest time between two status events, in milliseconds. The first change is reported at
 * once. During a sync the status changes with every message, which nobody can read.
 */
const STATUS_INTERVAL_MS = 100;

/**
 * The highest number of keys that are read one by one while the store is still loading. For more
 * keys, waiting until everything is loaded is as fast.
 */
const KEYS_WHILE_LOADING_MAX = 16;

/** A file that has got no chunk for so many milliseconds counts as abandoned. */
const ADDING_TIMEOUT_MS = 30_000;

export class LocalHost implements StoreHost {
  /** See `EngineHost`. */
  readonly local = this;
  state: StoreState | undefined;
  readonly #load: () => Promise<Bindings>;
  readonly #listeners = new Set<(event: HostEvent) => void>();
  /** Rejects the pending calls if the engine stops without answering them. */
  readonly #pendingRejects = new Set<(failure: Failure) => void>();
  #store: WasmStore | undefined;
  /** Calls that wait until the store is loaded, in order; `undefined` when it is loaded. */
  #queuedCalls: (() => void)[] | undefined;
  /** Whether one of those calls may write. Reads must not overtake it. */
  #isWriteQueued = false;
  /** Holds calls back behind a write that waits for values, and a read that waits for writes. */
  readonly #barrier = new Barrier();
  /** `undefined` in memory. */
  #preview: Preview | undefined;
  /** The store, for as long as another tab could take it over. */
  #sharedStore: WasmStore | undefined;
  readonly #gate = new DurabilityGate();
  /** Steps that must run after loading and before the queued calls. */
  readonly #loadHooks: (() => void)[] = [];
  /** The error of calls while no store is open. */
  #failure: Failure = { code: 'Closed', message: 'the store is not open; open it first' };
  #hasEnded = false;
  #unsubscribeNetwork: (() => void) | undefined;
  #unsubscribeDefects: () => void = () => {};
  /** Each function releases one reference that keeps a Node process running. */
  readonly #keepAlives = new Set<() => void>();
  /** For each link of `connect`, a function that cuts or restores it. */
  readonly #links = new Set<() => void>();
  /** Aborts an opening that is in progress, because another tab has taken the store over. */
  readonly #openAbort = new AbortController();
  #hasFinalStatus = false;
  /** The name of the store, if it has a recovery copy. */
  #recoveryName: string | undefined;
  #quota: StorageQuota | undefined;
  /** Set while relays keep copies of the store. */
  #unloadUploader: UnloadUploader | undefined;
  /** The number of the engine's last presence change that was reported. */
  #presenceVersion = 0;
  /** Why the store is in memory although that was not asked for. */
  #storageProblem: string | undefined;
  /** True for a short time after a status event; further ones wait for its end. */
  #isStatusThrottled = false;
  #isStatusDirty = false;
  /** The relays with which the store was opened, as a text. */
  #tokenAudience: string | undefined;
  #tokens: TokenSubscription | undefined;
  /** The time of the last chunk of each unfinished file. */
  readonly #addingFiles = new Map<string, number>();
  #isTracing = false;
  #isSimulated = false;

  /** @param load loads the engine; tests pass one that fails */
  constructor(load: () => Promise<Bindings> = loadWasm) {
    this.#load = load;
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    const mustWait = this.#queuedCalls && !canRunWhileLoading(request, this.#isWriteQueued);
    if (mustWait && !this.#isWriteQueued && (request.call === 'scan' || request.call === 'query')) {
      const page = this.#preview?.find(request);
      if (page) return Promise.resolve(page as Reply<R>);
    }
    if (mustWait) this.#isWriteQueued ||= ['write', 'merge'].includes(kindOf(request));
    const reply = mustWait
      ? new Promise<unknown>((resolve) => this.#queuedCalls?.push(() => resolve(this.#call(request))))
      : this.#call(request);
    return (isNotice(request) ? reply.catch(this.#reportUnlessEnded) : reply) as Promise<Reply<R>>;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #call(request: Request): Promise<unknown> {
    // A notice may overtake calls. The last presence of a closing tab must not wait.
    return isNotice(request) ? this.#callNow(request) : this.#barrier.pass(() => this.#callNow(request));
  }

  /** Executes a request. The reply rejects with a `Failure`, also if the engine stops first. */
  #callNow(request: Request): Promise<unknown> {
    let reply: unknown;
    try {
      const executed = kindOf(request) === 'read' ? this.#store?.executed() : undefined;
      reply = executed ? executed.then(() => this.#execute(request)) : this.#execute(request);
      if (executed) this.#barrier.closeUntil(executed);
    } catch (error) {
      return Promise.reject(toFailure(error));
    }
    if (!(reply instanceof Promise)) return Promise.resolve(reply);
    return new Promise((resolve, reject) => {
      const release = keepAlive();
      const settle = () => {
        this.#pendingRejects.delete(fail);
        release();
      };
      const fail = (failure: Failure) => {
        settle();
        reject(failure);
      };
      this.#pendingRejects.add(fail);
      reply.then(
        (reply) => {
          settle();
          resolve(reply);
        },
        (error) => fail(toFailure(error)),
      );
    });
  }

  /**
   * Executes a request. It has reached the engine when this method returns, which keeps requests in
   * order.
   */
  #execute(request: Request): unknown {
    if (request.call === 'open') return this.#open(request);
    const store = this.#store;
    if (!store) throw this.#failure;
    switch (request.call) {
      case 'configure':
        return this.setAdmission(request);
      case 'write':
        return this.#write(store, request);
      case 'clear':
        return this.#toReply([undefined, store.clear(request.requestId?.caller, request.requestId?.n)]);
      case 'status': {
        const status = this.#readStatus(store);
        // After `await synced()`, an event that is still throttled must not leave "saving"
        // standing.
        if (status.sync !== this.state?.status.sync) this.#emit({ event: 'status', status });
        return status;
      }
      case 'get': {
        if (this.#queuedCalls) return this.#getWhileLoading(store, request.keys, (values) => values);
        const [key] = request.keys;
        const isSingle = request.keys.length === 1 && key !== undefined;
        return this.#whenDurable(isSingle ? andThen(store.get(key), (value) => [value]) : store.getMany(request.keys));
      }
      case 'has':
        if (this.#queuedCalls) return this.#getWhileLoading(store, [request.key], ([value]) => value !== undefined);
        return this.#whenDurable(store.has(request.key));
      case 'siblings':
        return request.isExpected ? store.siblings(request.key) : this.#whenDurable(store.siblings(request.key));
      case 'scan':
        this.#preview?.remember(request);
        return this.#whenDurable(store.scan(request));
      case 'query':
        this.#preview?.remember(request);
        return request.isExpected ? store.query(request) : this.#whenDurable(store.query(request));
      case 'catchUp': {
        const { prefix, snapshot, keys, versions } = request;
        return this.#whenDurable(store.catchUp(prefix, snapshot, keys, Float64Array.from(versions)));
      }
      case 'export':
        return store.exportSnapshot();
      case 'import':
        return this.#awaitWrite(store.importSnapshot(request.snapshot));
      case 'restore': {
        const restored = store.restore(request.snapshot, request.keepsNew);
        return restored.then(async (counts) => ({ ...counts, revision: await this.#awaitWrite(undefined) }));
      }
      case 'addChunk':
        this.#addingFiles.set(fileKey(request.reference), performance.now());
        return store.addChunk(request.reference, request.chunk, request.bytes);
      case 'addingFiles':
        return [...this.#addingFiles.values()].filter((at) => performance.now() - at < ADDING_TIMEOUT_MS).length;
      case 'finishFile':
        this.#addingFiles.delete(fileKey(request.reference));
        return store.finishFile(request.reference, request.hashes);
      case 'hasFile':
        return store.hasFile(request.reference);
      case 'readChunk':
        return store.readChunk(request.reference, request.chunk, request.waits);
      case 'expiry':
        return this.#whenDurable(store.expiry(request.key));
      case 'vector':
        return this.#whenDurable(store.vector());
      case 'dots':
        return this.#whenDurable(store.dots(request.key));
      case 'collections':
        return store.collections();
      case 'watch':
        this.#setTracing(request.prefixes.includes(TRACE));
        return store.watch(request.prefixes);
      case 'present':
        store.setPresence(request.id, request.value);
        // Not throttled, because the tab may be closing and this its last message.
        return this.#emitPresence();
      case 'changeMembers': {
        const changed = store.changeMembers(request.change).finally(() => this.#emitMembers());
        // A write that follows a removal must not reach the removed member.
        this.#barrier.closeUntil(changed);
        return changed;
      }
      case 'introduce':
        store.introduce(request.invitation, request.memberName);
        this.#saveRecoveryCopy();
        return this.#emitMembers();
      case 'setDisconnected':
        store.setDisconnected(request.disconnected);
        if (!request.disconnected) this.#tokens?.refresh();
        // Not throttled: the next leader takes it from the status of its tab.
        this.#emit({ event: 'status', status: this.#readStatus(store) });
        for (const update of this.#links) update();
        return undefined;
      case 'eraseMailbox':
        return store.eraseMailboxes(request.discard);
      case 'close':
        return this.#close(store);
      default:
        // The compiler reports a missing case here.
        return request satisfies never;
    }
  }

  async #open(request: Calls['open']['request']): Promise<Calls['open']['reply']> {
    if (!request.disconnected && !request.simulation) preconnect(request.relays);
    const { WasmStore, limits } = await this.#load();
    const onEvent = (event: EngineEvent) => this.#onEvent(event);
    const usesIndexedDb = request.storage === 'indexeddb';
    // Also if the store should be stored and cannot be: the recovery copy makes it the same
    // store.
    const isRecoverable = usesIndexedDb || request.problem !== undefined;
    const recoveryCopy = isRecoverable ? loadRecoveryCopy(request.name) : undefined;
    const options = { ...request, recoveryCopy, needsToken: request.isInspection || request.token !== undefined };
    const { storage, takesOver = false } = request;
    let store: WasmStore;
    this.#isSimulated = request.simulation !== undefined;
    if (request.simulation) {
      const { seed, environment } = request.simulation;
      store = WasmStore.openSimulated(options, seed, environment.now(), onEvent);
    } else if (storage === 'memory') store = WasmStore.open(options, onEvent);
    else if (storage === 'indexeddb') {
      store = await unlessDefect(WasmStore.openStored(options, takesOver, this.#openAbort.signal, onEvent));
    } else {
      const records = await openDirectory(storage.folder, request.name);
      store = await unlessDefect(WasmStore.openRecords(options, records, onEvent));
    }
    if (storage !== 'memory') this.#preview = await unlessDefect(Preview.open(store, this.#reportUnlessEnded));
    if (this.#openAbort.signal.aborted) {
      freeSuperseded(store);
      throw SUPERSEDED;
    }
    this.#store = store;
    if (usesIndexedDb) this.#sharedStore = store;
    this.#unsubscribeNetwork = onNetworkChange(() => store.networkChanged());
    this.#unsubscribeDefects = onDefect((failure) => this.#fail(failure));
    this.#storageProblem = request.problem;
    if (usesIndexedDb) this.#quota = new StorageQuota(() => this.#emitStatus());
    const { id, me, size } = store;
    const status = this.#readStatus(store);
    this.state = new StoreState({
      store: id,
      me,
      limits: limits(),
      status,
      size,
      revision: 0,
      presences: [],
      members: store.members(),
    });
    if (status.relays.length > 0) this.#keepAlive();
    if (store.loaded) {
      this.#queuedCalls = [];
      const release = this.#keepAlive();
      store.loaded.then(
        () => {
          release();
          this.#drainQueue();
        },
        (error) => this.#fail(toFailure(error)),
      );
    }
    this.#tokenAudience = audienceOf(request);
    if (status.relays.length > 0) this.setAdmission(request);
    if (isRecoverable) this.#recoveryName = request.name;
    this.#afterLoad(() => this.#saveRecoveryCopy());
    if (request.mailbox !== false && !request.isInspection && status.relays.length > 0) {
      this.#afterLoad(() => this.#startMailboxSync(request.referrals ?? []));
    }
    return this.opened();
  }

  #write(store: WasmStore, request: Calls['write']['request']): WriteReply | Promise<WriteReply> {
    const { requestId, isAtomic, isUndoable } = request;
    const progress = store.write(request, requestId?.caller, requestId?.n);
    // Only failures of single operations and undo records have to survive this leader.
    const reportTo = isUndoable || !isAtomic ? requestId : undefined;
    if (!(progress instanceof Promise)) return this.#toReply(progress, reportTo);
    this.#barrier.closeUntil(progress);
    return progress.then((progress) => this.#toReply(progress, reportTo));
  }

  /** @param requestId if set, an `executed` event carries the outcome instead of the reply */
  #toReply([executed, durable]: WriteProgress, requestId?: RequestId): WriteReply | Promise<WriteReply> {
    const reported = andThen(executed, (outcome) => {
      if (outcome && requestId) this.#emit({ event: 'executed', requestId, outcome });
      return outcome;
    });
    return andThen(this.#awaitWrite(durable), (revision) =>
      andThen(reported, (outcome): WriteReply => {
        if (outcome && !requestId) return outcome;
        return { revision: outcome?.revision ?? revision, failures: [], isPartial: true };
      }),
    );
  }

  /** Returns the result of a read when the state that it shows is durable. */
  #whenDurable<T>(result: T | Promise<T>): T | Promise<T> {
    if (result instanceof Promise) return result.then((value) => this.#whenDurable(value));
    if (this.#failure === SUPERSEDED) throw SUPERSEDED;
    return this.#gate.pass(this.#sharedStore?.durable(), () => result);
  }

  /** Reads keys while the store is still loading. */
  async #getWhileLoading<T>(
    store: WasmStore,
    keys: readonly string[],
    read: (values: readonly (ValueBytes | undefined)[]) => T,
  ): Promise<T> {
    try {
      return read(await Promise.all(keys.map((key) => store.getWhileLoading(key))));
    } catch {
      // The store may have been loaded and written to in the meantime, so read again after loading.
      // If the stored data is damaged, loading fails, and so does this.
      await this.#whenLoaded();
      if (!this.#store) throw this.#failure;
      return read(await this.#whenDurable(this.#store.getMany(keys)));
    }
  }

  /** Runs a function when the store is loaded, before all calls that wait for that. */
  #afterLoad(hook: () => void): void {
    if (this.#queuedCalls) this.#loadHooks.push(hook);
    else hook();
  }

  #setTracing(isOn: boolean): void {
    if (isOn !== this.#isTracing) this.#afterLoad(() => this.#store?.setTracing(isOn));
    this.#isTracing = isOn;
  }

  #startMailboxSync(referrals: readonly string[]): void {
    if (!this.#store) return;
    this.#store.syncMailboxes(post, [...referrals]);
    this.#unloadUploader = new UnloadUploader(this.#store);
  }

  #saveRecoveryCopy(): void {
    if (this.#store && this.#recoveryName !== undefined)
      saveRecoveryCopy(this.#recoveryName, this.#store.recoveryCopy());
  }

  /** Reports the members and the status now, so that they are current when a call is answered. */
  #emitMembers(): void {
    if (!this.#store) return;
    this.#emit({ event: 'members', list: this.#store.members() });
    this.#emit({ event: 'status', status: this.#readStatus(this.#store) });
  }

  /** Resolves when the store is loaded or loading has failed. */
  #whenLoaded(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#queuedCalls) this.#queuedCalls.push(resolve);
      else resolve();
    });
  }

  /** Executes the waiting calls, because the store is loaded or loading has failed. */
  #drainQueue(): void {
    const queue = this.#queuedCalls;
    this.#queuedCalls = undefined;
    for (const hook of this.#loadHooks.splice(0)) hook();
    for (const execute of queue ?? []) execute();
  }

  /** Takes tokens from this source from now on, if they are meant for the store's relays. */
  setAdmission(admission: Admission): void {
    const { token } = admission;
    if (!token || audienceOf(admission) !== this.#tokenAudience) return;
    this.#afterLoad(() => {
      const store = this.#store;
      if (!store) return;
      if (token === this.#tokens?.provider) return this.#tokens.refresh();
      this.#tokens?.end();
      this.#tokens = subscribeToTokens(token, store, () => this.state?.status.relays.some(({ refused }) => refused));
    });
  }

  /** The engine's store, until it is closed. */
  get engine(): WasmStore | undefined {
    return this.#store;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Returns the reply to `open`, with the current size, status and presences. */
  opened(): Calls['open']['reply'] {
    if (!this.#store || !this.state) throw this.#failure;
    this.state.status = this.#readStatus(this.#store);
    return this.state.opened;
  }

  /**
   * Restores the presences that the previous leader has reported, so that they stay visible until
   * each is renewed or expires.
   */
  restorePresences({ presences, presenceHost }: StoreState): void {
    const ids = [...presences.keys()];
    const published = [...presences.values()];
    this.state?.presences.update(ids, [...presences]);
    this.#afterLoad(() =>
      this.#store?.restorePresences(
        ids,
        published.map(({ by }) => by),
        published.map(({ bytes }) => bytes),
        presenceHost,
      ),
    );
  }

  /**
   * Links this store with another one of this page, for tests. They keep a process running until
   * the returned function disconnects them, or both are closed.
   */
  async connect(other: LocalHost): Promise<() => void> {
    await this.#whenLoaded();
    await other.#whenLoaded();
    if (!this.#store || !other.#store) throw toError((this.#store ? other : this).#failure);
    const hosts = [this, other];
    const releases = hosts.map((host) => host.#keepAlive());
    let cut: (() => void) | undefined;
    const update = () => {
      const [ours, theirs] = hosts.map(
        (host) => host.#links.has(update) && !host.state?.status.disconnected && host.#store,
      );
      if (!ours || !theirs) cut?.();
      cut = ours && theirs ? (cut ?? ours.connect(theirs)) : undefined;
    };
    for (const host of hosts) host.#links.add(update);
    update();
    return () => {
      for (const host of hosts) host.#links.delete(update);
      update();
      for (const release of releases) release();
    };
  }

  /** Merges the membership logs of two loaded stores of this page, for tests. */
  exchangeLogs(other: LocalHost): void {
    if (this.#store && other.#store) this.#store.exchangeLogs(other.#store);
    this.#emitMembers();
    other.#emitMembers();
  }

  /** Keeps a process running until the returned function is called or this host has ended. */
  #keepAlive(): () => void {
    const release = keepAlive();
    this.#keepAlives.add(release);
    return () => {
      this.#keepAlives.delete(release);
      release();
    };
  }

  /**
   * Stops this host because another tab has taken the store over. It writes and sends nothing after
   * that, and pending calls fail with `Superseded`.
   */
  supersede(): void {
    this.#openAbort.abort();
    const store = this.#store;
    if (!store) return;
    this.#detach(SUPERSEDED);
    this.#unsubscribeDefects();
    this.#sharedStore = undefined;
    freeSuperseded(store);
  }

  /**
   * Waits until a write is durable. Its `changed` event may arrive later than its reply, so this
   * reports the new size first: a caller can rely on `size` after awaiting a write. For the same
   * reason it does not leave a status standing that says that all is saved.
   */
  #awaitWrite(done: Promise<undefined> | undefined): number | Promise<number> {
    this.#quota?.onWrite();
    this.#unloadUploader?.onWrite();
    return done ? done.then(() => this.#finishWrite()) : this.#finishWrite();
  }

  #finishWrite(): number {
    const size = this.#store?.size;
    if (size !== undefined && size !== this.state?.size) this.#emit({ event: 'size', size });
    const status = this.state?.status;
    if (this.#store && (status?.sync === 'saved' || status?.pending === 0)) {
      this.#emit({ event: 'status', status: this.#readStatus(this.#store) });
    }
    // A store that is closing may not report the change. Views keep the write until they reload.
    return this.#store?.revision ?? Number.MAX_SAFE_INTEGER;
  }

  async #close(store: WasmStore): Promise<string | undefined> {
    const uploader = this.#unloadUploader;
    this.#preview?.close();
    this.#detach({ code: 'Closed', message: 'the store is closed; open it again' });
    try {
      if (uploader) await uploader.flush();
      if (this.state) this.state.status = this.#readStatus(store);
    } finally {
      await store.close();
    }
    this.#sharedStore = undefined;
    await this.#gate.drained;
    this.#emitFinalStatus('the store is closed');
    this.#unsubscribeDefects();
    const lastEvent = store.lastEvent();
    store.free();
    return lastEvent;
  }

  #onEvent(event: EngineEvent): void {
    if (event.event === 'statusChanged') this.#emitStatus();
    else if (event.event === 'presenceChanged') this.#emitPresence();
    else if (event.event !== 'changed') this.#emit(event);
    else if (this.#failure !== SUPERSEDED) {
      this.#preview?.invalidate();
      const shown = this.#gate.pass(this.#sharedStore?.durable(), () => {
        // The size may have been reported since, with the reply to a write.
        this.#emit({ ...event, size: this.#store?.size ?? event.size });
        // The size of the stored data is part of the status.
        this.#emitStatus();
      });
      shown?.catch(this.#reportUnlessEnded);
    }
  }

  /** Reports an error that belongs to no pending call. The end of the store is reported anyway. */
  readonly #reportUnlessEnded = (error: unknown): void => {
    const failure = toFailure(error);
    if (this.#store && failure.code !== 'Superseded') this.#emit({ event: 'error', failure });
  };

  #emitStatus(): void {
    // Throttled: if a status was reported a short time ago, the timer below reports the next one.
    this.#isStatusDirty = true;
    if (this.#isStatusThrottled || !this.#store) return;
    this.#isStatusDirty = false;
    // A real timer would make two runs of a simulation differ.
    if (!this.#isSimulated) {
      this.#isStatusThrottled = true;
      setRealTimeout(() => {
        this.#isStatusThrottled = false;
        if (this.#isStatusDirty) this.#emitStatus();
      }, STATUS_INTERVAL_MS);
    }
    try {
      const messages = this.#isTracing && !this.#queuedCalls ? this.#store.takeTrace() : [];
      if (messages.length > 0) this.#emit({ event: 'trace', messages });
      this.#emit({ event: 'status', status: this.#readStatus(this.#store) });
    } catch (error) {
      this.#reportUnlessEnded(error);
    }
  }

  #emitPresence(): void {
    if (!this.#store) return;
    const { host, version, present, changed } = this.#store.presences(this.#presenceVersion);
    if (version === this.#presenceVersion) return;
    this.#presenceVersion = version;
    this.#emit({ event: 'presence', host, present, changed });
  }

  #readStatus(store: WasmStore): Status {
    const status = store.status();
    const problem = status.storage.problem ?? this.#storageProblem;
    return { ...status, storage: { ...status.storage, ...this.#quota?.status(), ...(problem && { problem }) } };
  }

  /** Detaches the engine. Later calls, and those that wait for loading, fail with `failure`. */
  #detach(failure: Failure): void {
    this.#unsubscribeNetwork?.();
    this.#tokens?.end();
    this.#failure = failure;
    this.#hasEnded = true;
    this.#store = undefined;
    this.#unloadUploader?.stop();
    this.#unloadUploader = undefined;
    for (const release of this.#keepAlives) release();
    this.#keepAlives.clear();
    this.#preview?.end();
    this.#drainQueue();
    this.#barrier.open();
  }

  /**
   * Reports the final status once. It is derived from the last one, because the engine can no
   * longer be asked.
   */
  #emitFinalStatus(reason: string): void {
    const last = this.#hasFinalStatus ? undefined : this.state?.status;
    this.#hasFinalStatus = true;
    if (last) this.#emit({ event: 'status', status: offlineStatus(last, reason) });
  }

  #emit(event: HostEvent): void {
    this.state?.apply(event);
    if (event.event === 'status') this.#tokens?.check();
    for (const listener of this.#listeners) listener(event);
  }

  #fail(failure: Failure): void {
    this.#detach(failure);
    this.#sharedStore = undefined;
    for (const reject of this.#pendingRejects) reject(failure);
    this.#pendingRejects.clear();
    const isDefect = failure.code === 'Internal';
    this.#emitFinalStatus(isDefect ? 'the engine stopped because of a defect; reload the page' : failure.message);
    this.#emit({ event: 'presence', present: [], changed: [] });
    this.#emit({ event: 'error', failure });
  }
}

const SUPERSEDED: Failure = { code: 'Superseded', message: 'another tab has taken the store over' };

/** A reference begins with the file's random key. */
function fileKey(reference: Uint8Array): string {
  return reference.subarray(0, 32).join();
}

function audienceOf({ relays, referrals }: Admission): string {
  return JSON.stringify([relays, referrals]);
}

function freeSuperseded(store: WasmStore): void {
  store.supersede();
  store.free();
}

/** Calls `next` with a value, synchronously if that is not a promise. */
function andThen<T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}

/**
 * Returns whether a request can be executed while the store is still loading. Reads must not
 * overtake queued writes.
 */
function canRunWhileLoading(request: Request, isWriteQueued: boolean): boolean {
  switch (request.call) {
    case 'watch':
      return true;
    case 'has':
      return !isWriteQueued;
    case 'get':
      return !isWriteQueued && request.keys.length <= KEYS_WHILE_LOADING_MAX;
    default:
      return false;
  }
}
