/**
 * One store for all tabs of a browser: the leader has it open, and the followers send it their
 * calls. The facade does not notice which tab leads. The leader may change at any moment;
 * unanswered calls are then sent to the next one.
 *
 * Failover: when the leader closes or crashes, the browser gives its lock to the next tab in the
 * queue at once. A frozen leader keeps its lock and stops responding; a follower that gets no
 * answer steals the lock, which also fences the old leader: it can no longer write to the database.
 * A follower also takes over from a leader that cannot store. Handover: a hidden leader closes the
 * store and gives it to a visible tab.
 */

import type { Failure } from '../../basics/errors.js';
import { engineChoice } from '../../basics/platform/engine-choice.js';
import { onPageRestored } from '../../basics/platform/page-cache.js';
import { changedOption } from '../../data/options.js';
import type { Status } from '../../gossipstore.js';
import type { LocalHost } from '../engine/local-host.js';
import { hasRecoveryCopy } from '../engine/open-engine.js';
import { deleteRecoveryCopy, isRecoveryCopyGone } from '../engine/recovery-copy.js';
import { CLOSED, FORGOTTEN, NOT_OPEN, storageUnavailable, toStorageFailure } from '../requests/failure.js';
import {
  type Calls,
  type HostEvent,
  isNotice,
  type Reply,
  type Request,
  type RequestOf,
  type StoreHost,
  TABS_VERSION,
} from '../requests/host.js';
import { offlineStatus } from '../requests/offline-status.js';
import { StoreState } from '../requests/store-state.js';
import { Follower, PING_INTERVAL_MS } from './follower.js';
import { Leader } from './leader.js';
import type { Announcement } from './messages.js';
import { mergeSettings, toSettings } from './settings.js';
import { missingFeature } from './support.js';
import { Tab } from './tab.js';

/** How often a follower pings the leader while it waits for nothing. */
const IDLE_PING_INTERVAL_MS = 10_000;

/**
 * After how many pings without an open store the status reports a problem: 5 seconds in which this
 * tab was running. After 30 seconds, its calls fail instead of waiting.
 */
const UNAVAILABLE_PINGS = 25;
const GIVE_UP_PINGS = 150;

const NO_LEADER = storageUnavailable('no tab of this browser gets an answer from its database');

/** How long the receiver of a handover has to take the store. */
const HANDOVER_TIMEOUT_MS = 1_000;

/** The failure in tabs whose package is older than that of another tab. */
const OUTDATED: Failure = {
  code: 'Outdated',
  message: 'a tab with a newer version of the package has taken the store over; reload this tab',
};

/** How often, and for how long each, a leader that yields waits for its followers to finish. */
const YIELD_CHECKS_MAX = 25;
const YIELD_CHECK_INTERVAL_MS = 20;

type OpenRequest = Calls['open']['request'];
type OpenReply = Calls['open']['reply'];

export class SharedHost implements StoreHost {
  readonly #listeners = new Set<(event: HostEvent) => void>();
  /** `undefined` until the store is opened. */
  #tab: Tab | undefined;
  /** `undefined` before the store is opened, and after this tab has closed it or has failed. */
  #role: Leader | Follower | undefined;
  /** The error of calls while this tab has no role, or yields to a newer one. */
  #failure = NOT_OPEN;
  /** The pending reply to `open`. */
  #pendingOpen: { resolve: (opened: OpenReply) => void; reject: (failure: Failure) => void } | undefined;
  #pingTimer: ReturnType<typeof setTimeout> | undefined;
  /** Whether that timer has the short interval. */
  #isAlert = false;
  #stopListening = () => {};
  /** The number of pings since the store was last available. */
  #unavailablePings = 0;

  get endedBy(): Failure | undefined {
    return !this.#role && this.#tab?.state ? this.#failure : undefined;
  }

  /** See `EngineHost`. */
  get local(): LocalHost | undefined {
    return this.#role instanceof Leader && this.#role.isReady ? this.#role.host : undefined;
  }

  get state(): StoreState | undefined {
    return this.#tab?.state;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    return this.#execute(request) as Promise<Reply<R>>;
  }

  #execute(request: Request): Promise<unknown> {
    if (request.call === 'open') return this.#open(request);
    if (request.call === 'close') return request.reason ? Promise.resolve(this.#end(request.reason)) : this.#close();
    const tab = this.#tab;
    const role = this.#role;
    if (!tab || !role || this.#failure === OUTDATED)
      return isNotice(request) ? Promise.resolve() : Promise.reject(this.#failure);
    switch (request.call) {
      case 'configure':
        return this.#configure(tab, role, request);
      case 'watch':
        tab.watched = request.prefixes;
        role.syncWatched();
        return Promise.resolve();
      case 'present':
        tab.presence = request;
        role.publishPresence();
        return Promise.resolve();
      default: {
        if (role instanceof Follower) this.#alert(tab);
        const page = role instanceof Leader && role.screen?.find(request);
        // The engine gets it in any case, because it stores the pages that it is asked for.
        const reply = tab.outbox.call(request);
        if (page) reply.catch(() => {});
        return page ? Promise.resolve(page) : reply;
      }
    }
  }

  async #configure(tab: Tab, role: Leader | Follower, request: RequestOf<'configure'>): Promise<void> {
    const isChanged = changedOption(tab.settings, request) !== undefined;
    // Later than all known settings, also if the clock has been set back.
    const updatedAt = Math.max(Date.now(), tab.settings.updatedAt + 1);
    tab.settings = mergeSettings(tab.settings, { ...toSettings(request), updatedAt });
    tab.setAdmission(request);
    if (role instanceof Leader || isChanged) role.applySettings();
    this.#alert(tab);
    // Only the reopened store answers.
    if (isChanged) await tab.outbox.call({ call: 'status' });
  }

  #open(request: OpenRequest): Promise<OpenReply> {
    const opened = new Promise<OpenReply>((resolve, reject) => {
      this.#pendingOpen = { resolve, reject };
    });
    try {
      const missing = missingFeature();
      if (missing === undefined) this.#connect(request);
      else this.#end({ code: 'StorageRefused', message: missing });
    } catch (error) {
      this.#end(toStorageFailure(error));
    }
    return opened;
  }

  /** Connects this tab to the others. Throws if the browser does not allow it. */
  #connect(request: OpenRequest): void {
    const tab: Tab = new Tab(request, {
      onRegistered: () => this.#tick(tab, true),
      onRefused: (error) => this.#end(toStorageFailure(error)),
      onGained: (takesOver) => this.#lead(tab, takesOver),
      onLost: () => {
        if (this.#role instanceof Leader) this.#onSuperseded(tab);
        tab.leadership.requestLock();
      },
      onAnnouncement: (message) => this.#onAnnouncement(tab, message),
      onMessage: (message) => {
        this.#role?.receive(message);
        if (this.#role?.isReady === false) this.#alert(tab);
      },
      onOpened: (opened) => this.#onOpened(tab, opened),
      onEvent: (event) => {
        if (event.event === 'executed') tab.outbox.onExecuted(event.requestId, event.undoRecord);
        else this.#emit(event);
      },
      onClosed: () => this.#lead(tab, false),
      onSuperseded: () => this.#onSuperseded(tab),
      onGaveUp: () => this.#onGaveUp(tab),
      onFailed: (failure) => this.#end(this.#isForgotten(tab, failure) ? FORGOTTEN : failure),
    });
    this.#tab = tab;
    // A hidden leader hands over as soon as it hears of a visible tab.
    const onVisibilityChange = () => {
      tab.hasFailedToLead = false;
      this.#tick(tab, true);
    };
    globalThis.document?.addEventListener('visibilitychange', onVisibilityChange);
    // Anything may have happened to the store meanwhile, so the tab joins or opens it anew.
    const stopWatchingCache = onPageRestored(() => this.#onSuperseded(tab));
    this.#stopListening = () => {
      globalThis.document?.removeEventListener('visibilitychange', onVisibilityChange);
      stopWatchingCache();
    };
    this.#follow(tab).findLeader();
  }

  /**
   * Returns whether a lost database is the work of a `forget` that this tab has not heard of, or of
   * a person who has cleared the site's data. Both delete the recovery copy, too.
   */
  #isForgotten({ request }: Tab, { code }: Failure): boolean {
    return code === 'StorageLost' && hasRecoveryCopy(request) && isRecoveryCopyGone(request.name);
  }

  #onAnnouncement(tab: Tab, message: Announcement): void {
    tab.outbox.hasOtherTabs = true;
    if (message.type === 'forgotten') {
      deleteRecoveryCopy(tab.request.name);
      this.#end(FORGOTTEN);
    } else if ('version' in message && message.version > TABS_VERSION) {
      // Once the newer tab leads, nobody answers the calls of this one.
      if (message.type === 'leading') this.#end(OUTDATED);
      else if (this.#failure !== OUTDATED) void this.#yield();
    } else {
      this.#role?.onAnnouncement(message);
      if (this.#role?.isReady === false) this.#alert(tab);
    }
  }

  /**
   * Pings the leader if the tab waits for it, or if a ping `isDue`, and sets the timer for the next
   * time. A leader with an open store has nobody to ask, and needs no timer.
   */
  #tick(tab: Tab, isDue: boolean): void {
    this.#stopPings();
    const role = this.#role;
    if (!role || (role instanceof Leader && role.isReady)) return;
    if (role instanceof Follower && !role.isWaiting && !isDue) {
      // At the same moments for all stores, so that the page wakes only once for them.
      const delay = IDLE_PING_INTERVAL_MS - (performance.now() % IDLE_PING_INTERVAL_MS);
      this.#pingTimer = setTimeout(() => this.#tick(tab, true), delay);
      return;
    }
    this.#alert(tab);
    if (role instanceof Follower) role.ping();
    // The download of the engine is no fault of the storage, however long it takes.
    if (!role.isReady && (tab.state || engineChoice().hasStarted)) this.#onUnavailable(tab);
  }

  /** Makes the next tick come soon, because the tab waits for the leader. */
  #alert(tab: Tab): void {
    if (this.#isAlert) return;
    this.#stopPings();
    this.#isAlert = true;
    this.#pingTimer = setTimeout(() => this.#tick(tab, false), PING_INTERVAL_MS);
  }

  #stopPings(): void {
    clearTimeout(this.#pingTimer);
    this.#isAlert = false;
  }

  /** Counts a ping without an open store. The tab goes on trying after its calls have failed. */
  #onUnavailable({ state, outbox }: Tab): void {
    this.#unavailablePings += 1;
    if (this.#unavailablePings === UNAVAILABLE_PINGS && state) {
      const storage = { ...state.status.storage, problem: NO_LEADER.message };
      this.#emit({ event: 'status', status: { ...state.status, storage } });
    }
    if (this.#unavailablePings < GIVE_UP_PINGS || !engineChoice().hasStarted) return;
    if (state) outbox.giveUp(NO_LEADER);
    else this.#end(NO_LEADER);
  }

  // ── Changes between follower and leader ──

  #follow(tab: Tab): Follower {
    const follower = new Follower(tab);
    this.#setRole(tab, follower);
    return follower;
  }

  #lead(tab: Tab, takesOver: boolean): void {
    if (!this.#role) return;
    const leader = new Leader(tab);
    this.#setRole(tab, leader);
    void leader.open(takesOver);
  }

  #setRole(tab: Tab, role: Leader | Follower): void {
    this.#role?.end();
    tab.outbox.requeue();
    this.#role = role;
    this.#alert(tab);
  }

  /** Stops leading, because another tab has taken the store over. */
  #onSuperseded(tab: Tab): void {
    const follower = this.#follow(tab);
    // Released in case this tab still holds the lock: it must queue behind the tab that has the
    // store.
    tab.leadership.releaseLock();
    follower.findLeader();
  }

  /** Stops leading, because this tab has handed the store over, or cannot open it. */
  #onGaveUp(tab: Tab): void {
    this.#follow(tab);
    // Normally the receiver has stolen the lock by then. If not, release it, so that the next tab
    // in the queue gets it. That may be this one.
    setTimeout(() => {
      if (!(this.#role instanceof Follower)) return;
      tab.leadership.releaseLock();
      tab.leadership.requestLock();
    }, HANDOVER_TIMEOUT_MS);
  }

  /** Refuses further calls, finishes the earlier ones, and leaves the store to a newer tab. */
  async #yield(): Promise<void> {
    this.#failure = OUTDATED;
    // The followers have got the same announcement. A leader serves them a little longer, so that
    // they can finish their calls and leave. The newer tab would not answer those calls.
    for (
      let checks = 0;
      checks < YIELD_CHECKS_MAX && this.#role instanceof Leader && this.#role.hasFollowers;
      checks += 1
    ) {
      await new Promise((resolve) => setTimeout(resolve, YIELD_CHECK_INTERVAL_MS));
    }
    await this.#close(OUTDATED);
  }

  async #close(failure = CLOSED): Promise<undefined> {
    await this.#tab?.outbox.drained();
    if (!this.#role) return;
    if (this.#role instanceof Leader) await this.#role.close();
    this.#end(failure);
  }

  /** Ends this tab's part in the store. Pending and later calls fail with `failure`. */
  #end(failure: Failure): void {
    const role = this.#role;
    const tab = this.#tab;
    if (!role && !this.#pendingOpen) return;
    this.#role = undefined;
    this.#failure = failure;
    this.#stopPings();
    this.#stopListening();
    if (role instanceof Follower) role.leave();
    role?.end();
    const status = tab?.state?.status;
    // A leader that has closed the store has already reported its final status.
    if (status && (role instanceof Follower || !role?.isReady || failure !== CLOSED)) {
      this.#emit({
        event: 'status',
        status: { ...offlineStatus(status, failure.message), outdated: failure === OUTDATED },
      });
    }
    this.#emit({ event: 'presence', present: [], changed: [] });
    tab?.close(failure);
    const pendingOpen = this.#pendingOpen;
    this.#pendingOpen = undefined;
    if (pendingOpen) pendingOpen.reject(failure);
    else this.#emit({ event: 'ended', failure });
  }

  // ── Reports to the facade ──

  /**
   * The store is open: resolves the pending `open`, or reports the state that may have changed
   * since the previous leader.
   */
  #onOpened(tab: Tab, opened: OpenReply): void {
    const status = this.#withTabState(opened.status);
    const pendingOpen = this.#pendingOpen;
    this.#pendingOpen = undefined;
    this.#unavailablePings = 0;
    if (pendingOpen) {
      tab.state = new StoreState({ ...opened, status });
      pendingOpen.resolve({ ...opened, status });
      return;
    }
    this.#emit({ event: 'reopened', revision: opened.revision });
    this.#emit({ event: 'members', list: opened.members });
    this.#emit({ event: 'size', size: opened.size });
    this.#emit({ event: 'status', status });
    const present = opened.presences.map(([id]) => id);
    this.#emit({ event: 'presence', present, changed: opened.presences });
  }

  #emit(event: HostEvent): void {
    const tabEvent = event.event === 'status' ? { ...event, status: this.#withTabState(event.status) } : event;
    this.#tab?.state?.apply(tabEvent);
    for (const listener of this.#listeners) listener(tabEvent);
  }

  /**
   * Adds to a status the facts that only this tab knows: its role, and whether stored data was
   * lost.
   */
  #withTabState(status: Status): Status {
    // A later leader does not know about the loss.
    const lost = this.#tab?.state?.status.storage.lost ?? status.storage.lost;
    const tabStatus = lost === undefined ? status : { ...status, storage: { ...status.storage, lost } };
    return this.#role instanceof Follower && this.#role.hasLeader ? { ...tabStatus, tab: 'follower' } : tabStatus;
  }
}
