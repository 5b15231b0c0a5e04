/**
 * Leader election with a Web Lock: the tab that holds the store's lock leads. When the leader
 * closes or crashes, the browser gives the lock to the next tab in the queue. A leader that the
 * browser has frozen keeps its lock without responding, so another tab steals the lock.
 */
import type { TabId } from './names.js';
import { failoverLockName, storeName, tabName } from './names.js';

/**
 * The pause before a lock that the browser has taken away is requested again, in milliseconds. A
 * page in the back/forward cache does not run, so for it the pause begins when it returns.
 */
const RETRY_DELAY_MS = 100;

/** How long to wait for a tab that is about to steal the lock. It may have been suspended there. */
const FAILOVER_TIMEOUT_MS = 2_000;

export interface LeadershipEvents {
  /**
   * This tab holds its own lock, so others can see that it is open. Before that, a tab that watches
   * this lock would believe that this tab is gone.
   */
  onRegistered(): void;
  /** The browser does not allow this tab to use locks. */
  onRefused(error: DOMException): void;
  /**
   * This tab has the leader's lock. `takesOver`: it was stolen from another tab, which may not know
   * yet.
   */
  onGained(takesOver: boolean): void;
  /** Another tab has stolen the leader's lock from this one. */
  onLost(): void;
}

export class Leadership {
  readonly #store: string;
  readonly #leaderLock: string;
  /** The name of this tab's own lock, which shows that the tab is open. */
  readonly #livenessLock: string;
  readonly #events: LeadershipEvents;
  /** Releases this tab's own lock. */
  #releaseLiveness: () => void = () => {};
  #isRegistered = false;
  #hasEnded = false;
  /** Aborts the pending request for the leader's lock. */
  #pendingRequest: AbortController | undefined;
  /** Releases the leader's lock. */
  #releaseLead: (() => void) | undefined;
  /** The client id of the tab that held the leader's lock when this tab last looked. */
  #lastHolder: string | undefined;

  constructor(store: string, tab: TabId, events: LeadershipEvents) {
    this.#store = store;
    this.#leaderLock = storeName(store);
    this.#livenessLock = tabName(store, tab);
    this.#events = events;
    this.#holdLiveness(false);
  }

  /**
   * Holds this tab's own lock while the tab is open. WebKit takes the locks away from a page in the
   * back/forward cache. The page may return, so the lock is requested again; without it, other tabs
   * would believe that this one is gone.
   * @param isRetry whether the lock was held before
   */
  #holdLiveness(isRetry: boolean): void {
    if (this.#hasEnded) return;
    const released = new Promise<void>((resolve) => {
      this.#releaseLiveness = resolve;
    });
    const hold = () => {
      this.#isRegistered = true;
      this.#events.onRegistered();
      return released;
    };
    navigator.locks.request(this.#livenessLock, hold).catch((error) => {
      if (!this.#isRegistered && !isRetry) {
        this.#events.onRefused(error);
        return;
      }
      this.#isRegistered = false;
      setTimeout(() => this.#holdLiveness(true), RETRY_DELAY_MS);
    });
  }

  /** Whether this tab holds its own lock, so that others can see that it is open. */
  get isRegistered(): boolean {
    return this.#isRegistered;
  }

  /** Joins the queue for the leader's lock. */
  requestLock(): void {
    if (this.#hasEnded || this.#pendingRequest || this.#releaseLead) return;
    const pending = new AbortController();
    this.#pendingRequest = pending;
    this.#request({ signal: pending.signal }, false);
  }

  /** Records which tab holds the leader's lock. `stealLock` steals it only from the same tab. */
  recordHolder(): void {
    const query = queryHolders().then((holderOf) => {
      this.#lastHolder = holderOf(this.#leaderLock);
    });
    ignoreRejection(query);
  }

  /**
   * Takes the leader's lock from a tab that hands the store over, unless another tab holds it by
   * then.
   */
  async takeOverFrom(leader: TabId): Promise<void> {
    await this.#stealIf((holder, holderOf) => holder === holderOf(tabName(this.#store, leader)));
    this.requestLock();
  }

  /**
   * Steals the leader's lock from an unresponsive tab: from `leader`, or from the tab that
   * `recordHolder` has recorded if no leader has announced itself. Does nothing if another tab was
   * faster.
   * @param isUnresponsive returns whether the leader is still unresponsive; called immediately
   * before the lock is stolen
   */
  async stealLock(leader: TabId | undefined, isUnresponsive: () => boolean): Promise<void> {
    await this.#stealIf((holder, holderOf) => {
      const expected = leader === undefined ? this.#lastHolder : holderOf(tabName(this.#store, leader));
      this.#lastHolder = holder;
      return holder === expected && isUnresponsive();
    });
  }

  /** Steals the leader's lock if `shouldSteal` accepts its holder. */
  async #stealIf(shouldSteal: (holder: string, holderOf: HolderOf) => boolean): Promise<void> {
    // Several followers may notice an unresponsive leader together. The failover lock lets them in
    // one at a time. The second sees that the leader's lock has a new holder, and leaves it.
    const steal = async () => {
      const holderOf = await queryHolders();
      const holder = holderOf(this.#leaderLock);
      // Nobody holds the lock: the browser gives it to the next tab in the queue.
      if (holder === undefined || this.#releaseLead || !shouldSteal(holder, holderOf)) return;
      this.#pendingRequest?.abort();
      this.#pendingRequest = undefined;
      await new Promise<void>((resolve) => this.#request({ steal: true }, true, resolve));
    };
    const name = failoverLockName(this.#store);
    await navigator.locks.request(name, { signal: AbortSignal.timeout(FAILOVER_TIMEOUT_MS) }, steal).catch((error) => {
      if (error?.name !== 'TimeoutError' && error?.name !== 'AbortError') throw error;
      return navigator.locks.request(name, { steal: true }, steal);
    });
  }

  /**
   * Returns whether another tab has stolen the leader's lock. This tab may not have been notified
   * yet.
   */
  async isStolen(): Promise<boolean> {
    if (!this.#isRegistered) return false;
    const holderOf = await queryHolders();
    return holderOf(this.#leaderLock) !== holderOf(this.#livenessLock);
  }

  /**
   * Calls `listener` when a tab has closed, crashed or been discarded: its own lock becomes free
   * then. Returns a function that stops watching.
   */
  onTabGone(tab: TabId, listener: () => void): () => void {
    const controller = new AbortController();
    ignoreRejection(navigator.locks.request(tabName(this.#store, tab), { signal: controller.signal }, listener));
    return () => controller.abort();
  }

  /** Releases the leader's lock, if this tab holds it. */
  releaseLock(): void {
    const release = this.#releaseLead;
    this.#releaseLead = undefined;
    release?.();
  }

  /** Releases all locks, because this tab closes the store. */
  end(): void {
    this.#pendingRequest?.abort();
    this.#pendingRequest = undefined;
    this.releaseLock();
    this.#hasEnded = true;
    this.#releaseLiveness();
  }

  #request(options: LockOptions, takesOver: boolean, onGranted: () => void = () => {}): void {
    let release: (() => void) | undefined;
    const hold = () =>
      new Promise<void>((resolve) => {
        release = resolve;
        this.#releaseLead = resolve;
        this.#pendingRequest = undefined;
        onGranted();
        // A request that steals cannot be aborted.
        if (this.#hasEnded) this.releaseLock();
        else this.#events.onGained(takesOver);
      });
    navigator.locks.request(this.#leaderLock, options, hold).catch(() => {
      // Either the request was aborted before the lock was granted, or the lock was stolen. Only
      // the second case has set `release`.
      if (release === undefined && this.#pendingRequest?.signal === options.signal) this.#pendingRequest = undefined;
      if (release === undefined || this.#releaseLead !== release) return;
      this.#releaseLead = undefined;
      this.#events.onLost();
    });
  }
}

/** Returns the client id of a lock's holder, or `undefined` if nobody holds it. */
type HolderOf = (lock: string) => string | undefined;

/** Queries the holders of all locks at this moment. */
async function queryHolders(): Promise<HolderOf> {
  const { held = [] } = await navigator.locks.query();
  return (name) => held.find((lock) => lock.name === name)?.clientId;
}

/** Ignores the error of a request that only fails when it is aborted. */
function ignoreRejection(request: Promise<unknown>): void {
  request.catch(() => {});
}
