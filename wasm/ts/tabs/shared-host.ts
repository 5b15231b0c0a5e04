/**
 * One store for all tabs of a browser: the leader has it open, and the followers send it their
 * calls. The facade does not notice which tab leads. The leader may change at any moment;
 * unanswered calls are then sent to the next one.
 *
 * Failover: when the leader closes or crashes, the browser gives its lock to the next tab in the
 * queue at once. A frozen leader keeps its lock and stops responding; a follower that gets no
 * answer steals the lock, which also fences the old leader: it can no longer write to the database.
 * Handover: a leader that has been hidden for a while closes the store and gives it to a visible
 * tab.
 */

import type { Calls, Failure, HostEvent, Reply, Request, Status, StoreHost } from '../engine/host.js';
import { offlineStatus } from '../engine/offline-status.js';
import { deleteRecoveryInvitation } from '../engine/recovery-invitation.js';
import { LastKnown } from '../engine/store-state.js';
import { Follower, PING_INTERVAL_MS } from './follower.js';
import { Leader } from './leader.js';
import type { Announcement } from './messages.js';
import { areSame, choose, newest } from './settings.js';
import { missingFeature, refusal } from './support.js';
import { Tab } from './tab.js';

/**
 * After how many pings without an open store the status reports a problem: 5 seconds in which this
 * tab was running.
 */
const UNSERVED_PINGS = 25;

/** The problem that the status reports then. */
const UNSERVED = 'no tab of this browser can reach the stored data; if one is paused in a debugger, resume or close it';

/** How long the receiver of a handover has to take the store. */
const OFFER_PATIENCE_MS = 1_000;

/** The failure in tabs that had the store open when it was deleted. */
const FORGOTTEN: Failure = {
  code: 'Forgotten',
  message:
    'the store was deleted from this device; open it again to create a new one, or join its members with an invitation',
};

type OpenRequest = Calls['open']['request'];
type Opened = Calls['open']['reply'];

export class SharedHost implements StoreHost {
  readonly #listeners = new Set<(event: HostEvent) => void>();
  /** `undefined` until the store is opened. */
  #tab: Tab | undefined;
  /** `undefined` before the store is opened, and after this tab has closed it or has failed. */
  #role: Leader | Follower | undefined;
  /** The error of calls while this tab has no role. */
  #failure: Failure = { code: 'Closed', message: 'the store is not open; open it first' };
  /** The pending reply to `open`. */
  #opening: { resolve: (opened: Opened) => void; reject: (failure: Failure) => void } | undefined;
  #pinging: ReturnType<typeof setInterval> | undefined;
  /** The number of pings since the store was last available. */
  #unserved = 0;

  get isOver(): boolean {
    return !this.#role && this.#tab?.known !== undefined;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    return this.#carryOut(request) as Promise<Reply<R>>;
  }

  #carryOut(request: Request): Promise<unknown> {
    if (request.call === 'open') return this.#open(request);
    if (request.call === 'close') return this.#close();
    const tab = this.#tab;
    const role = this.#role;
    if (!tab || !role) return Promise.reject(this.#failure);
    switch (request.call) {
      case 'configure': {
        const before = tab.settings;
        tab.settings = newest(before, choose(request));
        if (!areSame(before, tab.settings)) role.applySettings();
        return Promise.resolve();
      }
      case 'watch':
        tab.watched = request.prefixes;
        role.watch();
        return Promise.resolve();
      case 'present':
        tab.presence = request;
        role.present();
        return Promise.resolve();
      default:
        return tab.outbox.ask(request);
    }
  }

  #open(request: OpenRequest): Promise<Opened> {
    const opened = new Promise<Opened>((resolve, reject) => {
      this.#opening = { resolve, reject };
    });
    try {
      const missing = missingFeature();
      if (missing === undefined) this.#connect(request);
      else this.#refuse(missing);
    } catch (error) {
      this.#refuse(refusal(error));
    }
    return opened;
  }

  #refuse(message: string): void {
    this.#end({ code: 'StorageRefused', message });
  }

  /** Connects this tab to the others. Throws if the browser does not allow it. */
  #connect(request: OpenRequest): void {
    const tab: Tab = new Tab(request, {
      known: () => this.#ping(tab),
      refused: ({ name, message }) => this.#refuse(`the browser does not allow Web Locks: ${name}: ${message}`),
      gained: (takesOver) => this.#lead(tab, takesOver),
      lost: () => {
        if (this.#role instanceof Leader) this.#superseded(tab);
        tab.leadership.requestLock();
      },
      announced: (message) => this.#announced(tab, message),
      received: (message) => this.#role?.receive(message),
      opened: (opened) => this.#opened(tab, opened),
      reported: (event) => this.#emit(event),
      closed: () => this.#lead(tab, false),
      superseded: () => this.#superseded(tab),
      handedOver: () => this.#handedOver(tab),
      failed: (failure) => this.#end(failure),
    });
    this.#tab = tab;
    this.#pinging = setInterval(() => this.#ping(tab), PING_INTERVAL_MS);
    this.#follow(tab).seek();
  }

  #announced(tab: Tab, message: Announcement): void {
    tab.outbox.hasOthers = true;
    if (message.say === 'forgotten') {
      deleteRecoveryInvitation(tab.request.name);
      this.#end(FORGOTTEN);
    } else {
      this.#role?.hear(message);
    }
  }

  /** Pings the leader. Reports a problem if the store was not available for `UNSERVED_PINGS`. */
  #ping({ known }: Tab): void {
    this.#unserved = this.#role?.isServed ? 0 : this.#unserved + 1;
    if (this.#unserved === UNSERVED_PINGS && known) {
      const { storage } = known.status;
      this.#emit({ event: 'status', status: { ...known.status, storage: { ...storage, problem: UNSERVED } } });
    }
    if (this.#role instanceof Follower) this.#role.ping();
  }

  // ── Changes between follower and leader ──

  #follow(tab: Tab): Follower {
    const follower = new Follower(tab);
    this.#become(tab, follower);
    return follower;
  }

  #lead(tab: Tab, takesOver: boolean): void {
    if (!this.#role) return;
    const leader = new Leader(tab);
    this.#become(tab, leader);
    void leader.open(takesOver);
  }

  #become(tab: Tab, role: Leader | Follower): void {
    this.#role?.end();
    tab.outbox.sendAgain();
    this.#role = role;
  }

  /** Stops leading, because another tab has taken the store over. */
  #superseded(tab: Tab): void {
    const follower = this.#follow(tab);
    // Released in case this tab still holds the lock: it must queue behind the tab that has the
    // store.
    tab.leadership.releaseLock();
    follower.seek();
  }

  /** Stops leading, because this tab has handed the store over to another one. */
  #handedOver(tab: Tab): void {
    this.#follow(tab);
    // Normally the receiver has stolen the lock by now. If not, release it, so that the next tab in
    // the queue gets it.
    setTimeout(() => {
      if (!(this.#role instanceof Follower)) return;
      tab.leadership.releaseLock();
      tab.leadership.requestLock();
    }, OFFER_PATIENCE_MS);
  }

  async #close(): Promise<undefined> {
    await this.#tab?.outbox.empty();
    if (!this.#role) return;
    if (this.#role instanceof Leader) await this.#role.close();
    this.#end({ code: 'Closed', message: 'the store is closed; open it again' });
  }

  /** Ends this tab's part in the store. Pending and later calls fail with `failure`. */
  #end(failure: Failure): void {
    const role = this.#role;
    const tab = this.#tab;
    if (!role && !this.#opening) return;
    this.#role = undefined;
    this.#failure = failure;
    clearInterval(this.#pinging);
    if (role instanceof Follower) role.leave();
    role?.end();
    const status = tab?.known?.status;
    // A leader that has closed the store has already reported its final status.
    if (status && ((role instanceof Follower && role.hasLeader) || failure === FORGOTTEN)) {
      this.#emit({ event: 'status', status: offlineStatus(status, failure.message) });
    }
    this.#emit({ event: 'presence', present: [], changed: [] });
    tab?.close(failure);
    const opening = this.#opening;
    this.#opening = undefined;
    if (opening) opening.reject(failure);
    else if (failure.code !== 'Closed') this.#emit({ event: 'error', failure });
  }

  // ── Reports to the facade ──

  /**
   * The store is open: resolves the pending `open`, or reports the state that may have changed
   * since the previous leader.
   */
  #opened(tab: Tab, opened: Opened): void {
    const status = this.#withTabState(opened.status);
    const opening = this.#opening;
    this.#opening = undefined;
    this.#unserved = 0;
    tab.known = new LastKnown({ ...opened, status }, tab.known?.home);
    if (opening) {
      opening.resolve({ ...opened, status });
      return;
    }
    this.#emit({ event: 'reopened' });
    this.#emit({ event: 'size', size: opened.size });
    this.#emit({ event: 'status', status });
    const present = opened.presences.map(([id]) => id);
    this.#emit({ event: 'presence', present, changed: opened.presences });
  }

  #emit(event: HostEvent): void {
    const own = event.event === 'status' ? { ...event, status: this.#withTabState(event.status) } : event;
    this.#tab?.known?.note(own);
    for (const listener of this.#listeners) listener(own);
  }

  /** Adds to a status what only this tab knows: its role, and whether stored data was lost. */
  #withTabState(status: Status): Status {
    // A later leader does not know about the loss.
    const lost = this.#tab?.known?.status.storage.lost ?? status.storage.lost;
    const own = lost === undefined ? status : { ...status, storage: { ...status.storage, lost } };
    return this.#role instanceof Follower && this.#role.hasLeader ? { ...own, role: 'follower' } : own;
  }
}
