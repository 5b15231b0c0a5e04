/** Runs the engine in this thread, behind the `StoreHost` interface. */

import type { Failure } from '../../basics/errors.js';
import { andThen } from '../../basics/platform/and-then.js';
import { Barrier } from '../../basics/platform/barrier.js';
import { keepAlive } from '../../basics/platform/keep-alive.js';
import type { SharedOptions } from '../../data/options.js';
import { relaysOf } from '../../data/relay-set.js';
import type { EngineEvent, WasmStore, WriteProgress } from '../../gossipstore.js';
import { preconnect } from '../relays/preconnect.js';
import { RelayAccess } from '../relays/relay-access.js';
import { onDefect, unlessDefect } from '../requests/defects.js';
import { CLOSED, NOT_OPEN, SUPERSEDED, toError, toFailure } from '../requests/failure.js';
import {
  type Admission,
  type Calls,
  type HostEvent,
  isNotice,
  kindOf,
  mayWrite,
  type Reply,
  type Request,
  type RequestId,
  type RequestOf,
  ruleOf,
  type StoreHost,
  scopeOf,
  type WriteReply,
} from '../requests/host.js';
import { offlineStatus } from '../requests/offline-status.js';
import { isDelete, sizeOf } from '../requests/operation.js';
import { TRACE } from '../requests/prefixes.js';
import { ScopeQueue } from '../requests/scope-queue.js';
import { StoreState } from '../requests/store-state.js';
import { ChunkReads } from './chunk-reads.js';
import { DurabilityGate } from './durability-gate.js';
import { type Bindings, loadWasm } from './load.js';
import { LoadQueue } from './load-queue.js';
import { LocalConditions } from './local-conditions.js';
import { connect, freeSuperseded, hasRecoveryCopy, openEngine, untilReleased } from './open-engine.js';
import { PendingReplies } from './pending-replies.js';
import { Preview } from './preview.js';
import { mustBeDurable, type ReadRequest, read, readFromDisk } from './read.js';
import { saveRecoveryCopy } from './recovery-copy.js';
import { StatusReporter } from './status-reporter.js';
import type { StoredSettings } from './stored-settings.js';
import { UnfinishedFiles } from './unfinished-files.js';

/** An open store of the engine, and the parts that last as long as it does. */
interface Running {
  readonly store: WasmStore;
  /** The request, completed by the stored settings. */
  readonly request: RequestOf<'open'>;
  readonly settings: StoredSettings;
  readonly status: StatusReporter;
  readonly relays: RelayAccess;
  readonly files: UnfinishedFiles;
  readonly conditions: LocalConditions;
  /** Each function releases one reference that keeps a Node process running. */
  readonly keepAlives: Set<() => void>;
  /** The number of the engine's last presence change that was reported. */
  presenceVersion: number;
}

type Phase =
  | { readonly is: 'new' }
  | { readonly is: 'loading'; readonly running: Running; readonly queue: LoadQueue }
  | { readonly is: 'open'; readonly running: Running }
  | { readonly is: 'ended'; readonly failure: Failure };

export class LocalHost implements StoreHost {
  /** See `EngineHost`. */
  readonly local = this;
  state: StoreState | undefined;
  /** See `OpenedDatabase`. */
  onWrite = () => {};
  readonly #load: () => Promise<Bindings>;
  #phase: Phase = { is: 'new' };
  readonly #listeners = new Set<(event: HostEvent) => void>();
  readonly #replies = new PendingReplies();
  /** Holds calls back behind one that waits for values, or for earlier reads or writes. */
  readonly #barrier = new Barrier();
  /** The reads that wait for values from the storage or a peer. */
  readonly #slowReads = new ScopeQueue();
  readonly #chunkReads = new ChunkReads();
  readonly #gate = new DurabilityGate();
  /** `undefined` in memory. */
  #preview: Preview | undefined;
  #hasReportedEnd = false;
  #unsubscribeDefects: () => void = () => {};
  /** Aborts an opening that is in progress, because another tab has taken the store over. */
  readonly #openAbort = new AbortController();

  /** @param load loads the engine; tests pass one that fails */
  constructor(load: () => Promise<Bindings> = loadWasm) {
    this.#load = load;
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    const phase = this.#phase;
    const reply =
      phase.is === 'loading'
        ? phase.queue.call(request, this.#preview, () => this.#call(request))
        : this.#call(request);
    return (isNotice(request) ? reply.catch(this.#reportUnlessEnded) : reply) as Promise<Reply<R>>;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The engine's store, until it is closed. */
  get engine(): WasmStore | undefined {
    return this.#running?.store;
  }

  /** The settings that the store runs with, until it is closed. */
  get settings(): SharedOptions | undefined {
    return this.#running && this.state && { ...this.#running.request, relays: relaysOf(this.state.status) };
  }

  get endedBy(): Failure | undefined {
    return this.#phase.is === 'ended' ? this.#phase.failure : undefined;
  }

  /** Returns the reply to `open`, with the current size, status and presences. */
  opened(): Calls['open']['reply'] {
    if (!this.#running || !this.state) throw this.#failure;
    this.state.status = this.#running.status.read();
    return { ...this.state.opened, size: this.#running.store.size };
  }

  /** Resolves when the store is loaded. Rejects with the application's error if it has ended. */
  async loaded(): Promise<void> {
    if (this.#phase.is === 'loading') await this.#phase.queue.drained();
    if (this.endedBy) throw toError(this.#failure);
  }

  /** See `RelayAccess.setAdmission`. */
  setAdmission(admission: Admission): void {
    this.#afterLoad(({ relays }) => relays.setAdmission(admission));
  }

  /**
   * Restores the presences that the previous leader has reported, so that they stay visible until
   * each is renewed or expires.
   */
  restorePresences({ presences, presenceHost }: StoreState): void {
    const ids = [...presences.keys()];
    const authors = Array.from(presences.values(), ({ by }) => by);
    const values = Array.from(presences.values(), ({ bytes }) => bytes);
    this.state?.presences.update(ids, [...presences]);
    this.#afterLoad(({ store }) => store.restorePresences(ids, authors, values, presenceHost));
  }

  /** Merges the membership logs of two loaded stores of this page, for tests. */
  exchangeLogs(other: LocalHost): void {
    if (this.engine && other.engine) this.engine.exchangeLogs(other.engine);
    this.#emitMembers();
    other.#emitMembers();
  }

  /** Keeps a process running until the returned function is called or this host has ended. */
  keepAlive(): () => void {
    const keepAlives = this.#running?.keepAlives;
    if (!keepAlives) return () => {};
    const release = keepAlive();
    keepAlives.add(release);
    return () => keepAlives.delete(release) && release();
  }

  /**
   * Stops this host because another tab has taken the store over. It writes and sends nothing after
   * that, and pending calls fail with `Superseded`.
   */
  supersede(): void {
    this.#openAbort.abort();
    const store = this.engine;
    if (!store) return;
    this.#detach(SUPERSEDED);
    this.#unsubscribeDefects();
    this.#gate.store = undefined;
    freeSuperseded(store);
  }

  get #running(): Running | undefined {
    return 'running' in this.#phase ? this.#phase.running : undefined;
  }

  get #openEngine(): WasmStore {
    if (!this.engine) throw this.#failure;
    return this.engine;
  }

  /** The error of calls while no store is open. */
  get #failure(): Failure {
    return this.endedBy ?? NOT_OPEN;
  }

  /** Whether the store has ended without storing its last changes, which must not be shown then. */
  get #isAborted(): boolean {
    return this.endedBy?.code === 'Superseded' || this.endedBy?.code === 'StorageLost';
  }

  #call(request: Request): Promise<unknown> {
    // A notice may overtake calls. The last presence of a closing tab must not wait.
    return isNotice(request) ? this.#callNow(request) : this.#barrier.pass(() => this.#callNow(request));
  }

  /** Executes a request. The reply rejects with a `Failure`, also if the engine stops first. */
  #callNow(request: Request): Promise<unknown> {
    try {
      const earlier = this.#before(request);
      const reply = andThen(earlier, () => this.#execute(request));
      if (earlier) this.#barrier.closeUntil(earlier);
      return reply instanceof Promise ? this.#replies.add(reply) : Promise.resolve(reply);
    } catch (error) {
      return Promise.reject(toFailure(error));
    }
  }

  /**
   * Waits for the earlier calls that a request must not overtake. `undefined` if there are none.
   */
  #before(request: Request): Promise<unknown> | undefined {
    if (kindOf(request) === 'read') return this.engine?.executed();
    return this.#slowReads.size > 0 && mayWrite(request) ? this.#slowReads.before(scopeOf(request)) : undefined;
  }

  /**
   * Executes a request. It has reached the engine when this method returns, which keeps requests in
   * order.
   */
  #execute(request: Request): unknown {
    if (request.call === 'open') return this.#open(request);
    const running = this.#running;
    if (!running) throw this.#failure;
    const { store, files } = running;
    switch (request.call) {
      case 'configure':
        return this.setAdmission(request);
      case 'write':
        return this.#withReserve(request, () => this.#write(store, request));
      case 'clear': {
        const { caller, n } = request.requestId ?? {};
        return this.#withReserve(request, () => this.#toReply([undefined, store.clear(caller, n)]));
      }
      case 'status': {
        this.#emitSize();
        const status = running.status.read();
        // After `await synced()`, an event that is still throttled must not leave "saving"
        // standing.
        if (status.sync !== this.state?.status.sync || status.arrived !== this.state.status.arrived)
          this.#emit({ event: 'status', status });
        return status;
      }
      case 'texts':
        return running.conditions.texts.supply(request);
      case 'import':
        return this.#awaitWrite(store.importSnapshot(request.snapshot));
      case 'restore': {
        const restored = store.restore(
          request.snapshot,
          request.keepsNew,
          request.fromOtherStore,
          request.began,
          request.histories,
        );
        return restored.then(async (counts) => ({ ...counts, revision: await this.#awaitWrite(undefined) }));
      }
      case 'addChunk':
        files.onChunk(request.reference);
        return this.#withReserve(request, () => store.addChunk(request.reference, request.chunk, request.bytes));
      case 'addingFiles':
        return files.count;
      case 'finishFile':
        files.onFinished(request.reference);
        return store.finishFile(request.reference, request.hashes);
      case 'abortFile':
        files.onFinished(request.reference);
        return store.abortFile(request.reference);
      case 'hasFile':
        return store.hasFile(request.reference);
      case 'readChunk':
        return this.#chunkReads.read(store, request);
      case 'abortRead':
        return this.#chunkReads.abort(request.readId);
      case 'watch':
        this.#afterLoad(({ status }) => status.setTracing(request.prefixes.includes(TRACE)));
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
      case 'account': {
        // An account reads after each report of the members.
        const isReading = request.account === 'list' || request.account === 'member';
        return store.account(request.account).finally(() => isReading || this.#emitMembers());
      }
      case 'introduce':
        store.introduce(request.invitation, request.memberName);
        updateRecoveryCopy(running);
        return this.#emitMembers();
      case 'setDisconnected':
        store.setDisconnected(request.disconnected);
        if (!request.disconnected) running.relays.tokens?.refresh();
        // Not throttled: the next leader takes it from the status of its tab.
        return running.status.reportNow();
      case 'refreshMailboxes':
        return store.refreshMailboxes(request.needsAll === true);
      case 'flushMailboxes':
        return store.flushMailboxes();
      case 'fillMailboxes':
        // An event that is still throttled must not leave an earlier state standing.
        return store.fillMailboxes(request.relays).finally(() => this.#running?.status.reportNow());
      case 'eraseMailbox':
        return store.eraseMailboxes(request.discard);
      case 'close':
        return this.#close(running, request.reason ?? CLOSED);
      default:
        return this.#read(running, request);
    }
  }

  async #open(given: RequestOf<'open'>): Promise<Calls['open']['reply']> {
    preconnect(given);
    const bindings = await this.#load();
    const { signal } = this.#openAbort;
    // A tab that has ended while the engine was loading must not create the database.
    if (signal.aborted) throw SUPERSEDED;
    const database = given.storage === 'indexeddb' ? await connect(given) : undefined;
    if (database) database.onWrite = () => this.onWrite();
    const onEvent = (event: EngineEvent) => this.#onEvent(event);
    const engine = await openEngine(bindings, given, database, signal, onEvent);
    const { store, request, settings, areSettingsKnown, unstored } = engine;
    if (request.storage !== 'memory') this.#preview = await unlessDefect(Preview.open(store, this.#reportUnlessEnded));
    if (signal.aborted) {
      freeSuperseded(store);
      throw SUPERSEDED;
    }
    if (request.storage === 'indexeddb') this.#gate.store = store;
    const status = new StatusReporter(store, request, (event) => this.#emit(event), this.#reportUnlessEnded);
    const { id, me, size } = store;
    const opened = { store: id, me, size, limits: bindings.limits(), status: status.read(), members: store.members() };
    const remembered = { hasAppSecret: settings.hasAppSecret ?? false, areSettingsKnown };
    this.state = new StoreState({ ...opened, ...remembered, database: database?.identity, revision: 0, presences: [] });
    const relays = new RelayAccess(store, request, this.state);
    const files = new UnfinishedFiles();
    const conditions = new LocalConditions(() => this.#openEngine, request.storage === 'memory');
    this.#start({
      store,
      request,
      settings,
      status,
      relays,
      files,
      conditions,
      keepAlives: new Set(),
      presenceVersion: 0,
    });
    this.#unsubscribeDefects = onDefect((failure) => this.#fail(failure));
    this.#afterLoad(() => this.#preview?.start());
    this.#afterLoad(updateRecoveryCopy);
    if (unstored) this.#afterLoad(() => this.#reportUnlessEnded(unstored));
    if (opened.status.relays.length > 0) {
      this.keepAlive();
      this.#afterLoad(() => relays.start());
    }
    return this.opened();
  }

  #start(running: Running): void {
    const { loaded } = running.store;
    const queue = new LoadQueue();
    this.#phase = loaded ? { is: 'loading', running, queue } : { is: 'open', running };
    if (!loaded) return;
    const release = this.keepAlive();
    const onLoaded = () => {
      if (this.endedBy) return;
      release();
      this.#phase = { is: 'open', running };
      // The size on the disk includes keys that have expired since, and no event reports those.
      this.#emitSize();
      for (const hook of queue.hooks) hook();
      queue.drain();
    };
    loaded.then(onLoaded, (error) => this.#onEngineEnded(toFailure(error)));
  }

  #write(store: WasmStore, request: Calls['write']['request']): WriteReply | Promise<WriteReply> {
    const { requestId } = request;
    const progress = store.write(request, requestId?.caller, requestId?.n);
    if (!(progress instanceof Promise)) return this.#toReply(progress, requestId);
    this.#barrier.closeUntil(progress);
    return progress.then((progress) => this.#toReply(progress, requestId));
  }

  /** Lets a write that fails at the quota succeed in the room of the `SpaceReserve`. */
  #withReserve(request: RequestOf<'write' | 'clear' | 'addChunk'>, execute: () => unknown): unknown {
    const reserve = this.#running?.status.reserve;
    if (!reserve) return execute();
    const write = request.call === 'write' ? request : undefined;
    const operations = write?.operations ?? [];
    const bytes = 'bytes' in request ? request.bytes.length : operations.reduce((sum, one) => sum + sizeOf(one), 0);
    const onWritten = (result: unknown) => andThen(reserve.onWritten(bytes), () => result);
    const onlyDeletes = request.call !== 'addChunk' && operations.every(isDelete);
    const executeIfOpen = () => (this.engine ? execute() : Promise.reject(this.#failure));
    const room = onlyDeletes ? reserve.beforeDelete() : undefined;
    const reply = new Promise((resolve) => resolve(andThen(room, executeIfOpen)));
    if (room) this.#barrier.closeUntil(room);
    return reply.then(onWritten, async (error) => {
      await reserve.recover(error, onlyDeletes);
      if (request.call === 'addChunk') return executeIfOpen();
      // The error has replaced the outcome, so a write that can fail in part cannot be answered.
      const isWhole = onlyDeletes || write?.isAtomic || operations.length === 1;
      if (!toFailure(error).isVisible || !isWhole) throw error;
      const revision = await this.#awaitWrite(this.engine?.durable());
      return { revision, failures: [], isIrreversible: write?.isUndoable ?? false } satisfies WriteReply;
    });
  }

  /** @param requestId if set, an `executed` event carries the undo record instead of the reply */
  #toReply([executed, durable]: WriteProgress, requestId?: RequestId): WriteReply | Promise<WriteReply> {
    const reported = andThen(executed, (outcome): WriteReply | undefined => {
      this.#preview?.update();
      if (!outcome?.undoRecord || !requestId) return outcome;
      const { undoRecord, ...rest } = outcome;
      this.#emit({ event: 'executed', requestId, undoRecord });
      return { ...rest, isIrreversible: true };
    });
    // Only `clear` succeeds without an outcome.
    return andThen(this.#awaitWrite(durable), (revision) =>
      andThen(reported, (outcome) => outcome ?? { revision, failures: [], isIrreversible: false }),
    );
  }

  #read(running: Running, request: ReadRequest): unknown {
    const early = this.#phase.is === 'loading' ? this.#readWhileLoading(running, request) : undefined;
    const page = request.call === 'scan' || request.call === 'query' ? this.#preview?.find(request) : undefined;
    const result = early ?? page ?? read(running.store, request, running.conditions);
    if (result instanceof Promise && ruleOf(request).holdsWrites?.(request)) {
      const release = this.#slowReads.add(scopeOf(request));
      result.then(release, release);
    }
    return !early && mustBeDurable(request) ? this.#whenDurable(result) : result;
  }

  /** Returns the result of a read when the state that it shows is durable. */
  #whenDurable<T>(result: T | Promise<T>): T | Promise<T> {
    if (result instanceof Promise) return result.then((value) => this.#whenDurable(value));
    if (this.#isAborted) throw this.#failure;
    return this.#gate.pass(() => result);
  }

  /** Reads the disk while the store is still loading, or else waits for the load. */
  async #readWhileLoading({ store, conditions }: Running, request: ReadRequest): Promise<unknown> {
    // If the stored data is damaged, loading fails, and so does this.
    const result = await readFromDisk(store, request).catch(() => undefined);
    if (result !== undefined) return result;
    if (this.#phase.is === 'loading') await this.#phase.queue.drained();
    if (this.endedBy) throw this.#failure;
    return this.#whenDurable(read(store, request, conditions));
  }

  /** Runs a function when the store is loaded, before all calls that wait for that. */
  #afterLoad(hook: (running: Running) => void): void {
    const phase = this.#phase;
    if (phase.is === 'loading') phase.queue.hooks.push(() => hook(phase.running));
    else if (phase.is === 'open') hook(phase.running);
  }

  /**
   * Waits until a write is durable. Its `changed` event may arrive later than its reply, so this
   * reports the new size first: a caller can rely on `size` after awaiting a write. For the same
   * reason it does not leave a status standing that says that all is saved.
   */
  #awaitWrite(done: Promise<undefined> | undefined): number | Promise<number> {
    this.#running?.status.quota?.onWrite();
    this.#running?.relays.uploader?.onWrite();
    return done ? done.then(() => this.#finishWrite()) : this.#finishWrite();
  }

  #finishWrite(): number {
    this.#emitSize();
    const status = this.state?.status;
    if (status?.sync === 'saved' || status?.pending === 0) this.#running?.status.reportNow();
    // A store that is closing may not report the change. Views keep the write until they reload.
    return this.engine?.revision ?? Number.MAX_SAFE_INTEGER;
  }

  async #close({ store, request, status, relays }: Running, reason: Failure): Promise<string | undefined> {
    const released = untilReleased(request);
    this.#preview?.close();
    this.#detach(reason);
    try {
      if (relays.uploader) await relays.uploader.flush();
      if (this.state) this.state.status = status.read();
    } finally {
      await store.close();
    }
    this.#gate.store = undefined;
    await this.#gate.drained;
    this.#emitEnd(reason, 'the store is closed');
    this.#unsubscribeDefects();
    const lastEvent = store.lastEvent();
    store.free();
    await released;
    return lastEvent;
  }

  #onEvent(event: EngineEvent): void {
    if (event.event === 'statusChanged') this.#running?.status.onChanged();
    else if (event.event === 'presenceChanged') this.#emitPresence();
    else if (event.event === 'ended') this.#onEngineEnded(event.failure);
    else if (event.event !== 'changed') this.#emit(event);
    else if (!this.#isAborted) {
      this.#preview?.update();
      const shown = this.#gate.pass(() => {
        // The size may have been reported since, with the reply to a write.
        this.#emit({ ...event, size: this.engine?.size ?? event.size });
        // The size of the stored data is part of the status.
        this.#running?.status.onChanged();
      });
      shown?.catch(this.#reportUnlessEnded);
    }
  }

  /** Handles an end that this host has not caused: the storage is gone, or another tab has it. */
  #onEngineEnded(failure: Failure): void {
    const store = this.engine;
    if (!store) return;
    this.#fail(failure);
    this.#unsubscribeDefects();
    store.free();
  }

  /** Reports an error that belongs to no pending call. The end of the store is reported anyway. */
  readonly #reportUnlessEnded = (error: unknown): void => {
    const failure = toFailure(error);
    if (this.engine && failure.code !== 'Superseded' && failure.code !== 'StorageLost')
      this.#emit({ event: 'error', failure });
  };

  /** Reports the members and the status now, so that they are current when a call is answered. */
  #emitMembers(): void {
    if (this.engine) this.#emit({ event: 'members', list: this.engine.members() });
    this.#running?.status.reportNow();
  }

  #emitSize(): void {
    const size = this.engine?.size;
    if (size !== undefined && size !== this.state?.size) this.#emit({ event: 'size', size });
  }

  #emitPresence(): void {
    const running = this.#running;
    if (!running) return;
    const { host, version, present, changed } = running.store.presences(running.presenceVersion);
    if (version === running.presenceVersion) return;
    running.presenceVersion = version;
    this.#emit({ event: 'presence', host, present, changed });
  }

  /** Detaches the engine. Later calls, and those that wait for loading, fail with `failure`. */
  #detach(failure: Failure): void {
    const before = this.#phase;
    this.#running?.relays.stop();
    this.#running?.status.stop();
    for (const release of this.#running?.keepAlives ?? []) release();
    this.#phase = { is: 'ended', failure };
    this.#preview?.end();
    if (before.is === 'loading') before.queue.drain();
    this.#barrier.open();
  }

  /**
   * Reports the end once. The final status is derived from the last one, because the engine can no
   * longer be asked. `problem` becomes the error of its relays.
   */
  #emitEnd(failure: Failure, problem: string): void {
    if (this.#hasReportedEnd) return;
    this.#hasReportedEnd = true;
    if (this.state) this.#emit({ event: 'status', status: offlineStatus(this.state.status, problem) });
    this.#emit({ event: 'ended', failure });
  }

  #emit(event: HostEvent): void {
    // A status may report the end of a sync whose `changed` events still wait for the disk.
    if (event.event === 'status') this.#emitSize();
    this.state?.apply(event);
    if (event.event === 'status') this.#running?.relays.tokens?.check();
    for (const listener of this.#listeners) listener(event);
  }

  #fail(failure: Failure): void {
    this.#detach(failure);
    this.#gate.store = undefined;
    this.#replies.rejectAll(failure);
    const isDefect = failure.code === 'Internal';
    this.#emit({ event: 'presence', present: [], changed: [] });
    this.#emitEnd(failure, isDefect ? 'the engine stopped because of a defect; reload the page' : failure.message);
  }
}

function updateRecoveryCopy({ store, request, settings }: Running): void {
  if (hasRecoveryCopy(request)) saveRecoveryCopy(request.name, store.recoveryCopy(), JSON.stringify(settings));
}
