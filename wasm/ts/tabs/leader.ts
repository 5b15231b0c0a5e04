import { LocalHost } from '../engine/local-host.js';
import type { Failure } from '../errors.js';
import { TABS_VERSION } from '../requests/host.js';
import { LEADER_TIMEOUT_MS, PING_INTERVAL_MS } from './follower.js';
import type { Announcement, ToFollower, ToLeader } from './messages.js';
import type { TabId } from './names.js';
import type { OutgoingCall } from './outbox.js';
import { areEqual, mergeSettings, type Settings } from './settings.js';
import { isVisible, randomNumber, type Tab } from './tab.js';
import { TabServer } from './tab-server.js';

/** How long a hidden leader keeps the store while another tab is visible. */
const HANDOVER_DELAY_MS = 10_000;

/** How long a new leader waits for followers before it assumes that it is the only tab. */
const FOLLOWER_JOIN_TIMEOUT_MS = 3_000;

/**
 * A tab that leads, for one opening of the store: it runs the replica, executes the tab's own calls
 * and serves the followers. If it is hidden for a while, it hands the store over to a visible tab.
 */
export class Leader {
  readonly #tab: Tab;
  readonly host = new LocalHost();
  readonly #term = randomNumber();
  /** The options with which the store is opened. */
  readonly #settings: Settings;
  /** `undefined` until the store is open. */
  #server: TabServer | undefined;
  #hasEnded = false;
  #handoverTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(tab: Tab) {
    this.#tab = tab;
    this.#settings = tab.settings;
    globalThis.document?.addEventListener('visibilitychange', this.#scheduleHandover);
    globalThis.document?.addEventListener('freeze', this.#onFreeze);
  }

  /** Whether the store is open. */
  get isReady(): boolean {
    return this.#server !== undefined;
  }

  get hasFollowers(): boolean {
    return (this.#server?.followerCount ?? 0) > 0;
  }

  /**
   * Opens the store.
   * @param takesOver whether another tab may still have it open
   */
  async open(takesOver: boolean): Promise<void> {
    const tab = this.#tab;
    this.#announce();
    // `resumeFrom` lets this opening continue under the previous author. It is used only once: a
    // second opening would continue from the same event, and so use the same dots again.
    const { resumeFrom } = tab;
    tab.resumeFrom = undefined;
    // A late write of a former leader can fence this opening. This tab still holds the lock then,
    // so `onLost` is not called, and only this error tells it to stop leading.
    this.host.subscribe((event) => {
      if (event.event === 'error' && event.failure.code === 'Superseded') this.#onSuperseded();
    });
    const disconnected = tab.state?.status.disconnected;
    try {
      const options = { ...tab.request, ...this.#settings, ...tab.admission };
      await this.host.call({ ...options, call: 'open', takesOver, resumeFrom, disconnected });
    } catch (error) {
      await this.#fail(error as Failure);
      return;
    }
    if (this.#hasEnded) return;
    if (tab.state) this.host.restorePresences(tab.state);
    this.host.subscribe((event) => {
      if (event.event === 'error' && isFatal(event.failure)) void this.#fail(event.failure);
      else if (!this.#hasEnded) tab.events.onEvent(event);
    });
    const { leadership, tabChannel, watched } = tab;
    const server = new TabServer(this.host, tabChannel, leadership, this.#term, watched, (followers) => {
      tab.outbox.hasOtherTabs = followers > 0;
      this.#scheduleHandover();
    });
    this.#server = server;
    this.publishPresence();
    tab.events.onOpened(this.host.opened());
    this.#announce();
    this.#scheduleHandover();
    tab.outbox.route((call) => this.#execute(call));
    setTimeout(() => {
      if (!this.#hasEnded) tab.outbox.hasOtherTabs = server.followerCount > 0;
    }, FOLLOWER_JOIN_TIMEOUT_MS);
    // Followers may have sent newer options while the store was being opened.
    this.applySettings();
  }

  /** Handles a message to all tabs. */
  onAnnouncement({ type }: Announcement): void {
    if (type === 'seeking') this.#announce();
  }

  /** Handles a message of a follower, or a late one of a former leader. */
  receive(message: ToLeader | ToFollower): void {
    if (!('tab' in message)) {
      this.#tab.outbox.onLateMessage(message);
      return;
    }
    if (message.type === 'join') {
      this.#tab.settings = mergeSettings(this.#tab.settings, message.settings);
      this.applySettings();
    }
    // While the store is being opened, an announcement shows the followers that this leader is
    // running.
    if (!this.#server) this.#announce();
    else if (message.type === 'join') void this.#admit(this.#server, message);
    else this.#server.receive(message);
  }

  /** Reopens the store if the tab has newer options than those with which it is open. */
  applySettings(): void {
    if (this.#server && !areEqual(this.#settings, this.#tab.settings)) void this.#reopen(this.#server);
    else if (this.#server) this.host.setAdmission(this.#tab.admission ?? {});
  }

  syncWatched(): void {
    this.#server?.watch(this.#tab.watched);
  }

  publishPresence(): void {
    const { presence } = this.#tab;
    if (presence) void this.host.call(presence);
  }

  /**
   * Closes the store and returns its last event. Calls that are made meanwhile wait for the next
   * opening.
   */
  close(): Promise<string | undefined> {
    this.#tab.outbox.route(undefined);
    this.#server?.close();
    return this.host.call({ call: 'close' }).catch((failure: Failure) => {
      const hadEnded = failure.code === 'Closed' || failure.code === 'Superseded' || this.#hasEnded;
      if (!hadEnded) this.#tab.events.onEvent({ event: 'error', failure });
      return undefined;
    });
  }

  /** Stops leading. If the store is still open, this tab writes nothing more. */
  end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#handoverTimer);
    globalThis.document?.removeEventListener('visibilitychange', this.#scheduleHandover);
    globalThis.document?.removeEventListener('freeze', this.#onFreeze);
    this.#server?.end();
    this.host.supersede();
  }

  /** Announces this tab to all others. */
  #announce(): void {
    if (this.#server?.isClosing) return;
    const { id: leader, tabChannel, settings } = this.#tab;
    const ready = this.#server !== undefined;
    tabChannel.announce({ type: 'leading', version: TABS_VERSION, leader, term: this.#term, ready, settings });
  }

  /**
   * Lets a follower join if this tab still leads. One that has hung may not know yet that it was
   * replaced, and would show the follower an older state than its successor has.
   */
  async #admit(server: TabServer, join: ToLeader): Promise<void> {
    // If the browser cannot tell, the fence still keeps a replaced leader from writing.
    const isReplaced = await this.#tab.leadership.isStolen().catch(() => false);
    if (!isReplaced) server.receive(join);
  }

  /** Executes a call of this tab. */
  #execute({ id, request }: OutgoingCall): void {
    const { outbox } = this.#tab;
    this.host.call(request).then(
      // If this leader has ended, the outbox has sent the call again or has rejected it. The reply
      // is dropped, because its revision means nothing to the next leader, which counts anew.
      (reply) => this.#hasEnded || outbox.resolve(id, reply),
      (failure: Failure) => {
        if (this.#hasEnded) return;
        if (failure.code === 'Superseded') this.#onSuperseded();
        // `Closed`: the store was closed for a handover or to be reopened. The call stays in the
        // outbox for the next leader.
        else if (failure.code !== 'Closed') outbox.reject(id, failure);
      },
    );
  }

  #onSuperseded(): void {
    if (!this.#hasEnded) this.#tab.events.onSuperseded();
  }

  /** Handles a failure with which the engine has stopped, or has not opened the store. */
  async #fail(failure: Failure): Promise<void> {
    const tab = this.#tab;
    if (this.#hasEnded) return;
    if (failure.code === 'StorageUnreadable') {
      // The data may only seem damaged, because another tab took the store over and wrote while
      // this one was reading. Pending calls then continue there.
      this.#server?.end();
      tab.outbox.requeue(failure);
      if (await tab.leadership.isStolen()) {
        this.#onSuperseded();
        return;
      }
      if (this.#hasEnded) return;
    }
    // `StorageRefused` means "use a store in memory instead". That is wrong if this tab has had the
    // store open (`tab.state`): the stored data would be hidden, and new writes lost with the tab.
    tab.events.onFailed(failure.code === 'StorageRefused' && tab.state ? reopenFailure(failure) : failure);
  }

  async #reopen(server: TabServer): Promise<void> {
    if (server.isClosing) return;
    const resumeFrom = await this.close();
    if (this.#hasEnded) return;
    this.#tab.resumeFrom = resumeFrom;
    this.#tab.events.onClosed();
  }

  /** Closes the store and hands it over to another tab. */
  async #handOver(server: TabServer, to: TabId): Promise<void> {
    if (server.isClosing) return;
    const resumeFrom = await this.close();
    if (this.#hasEnded) return;
    server.handOver(to, resumeFrom);
    this.#tab.events.onHandedOver();
  }

  /**
   * Starts or stops the timer after which a hidden leader hands the store over to a visible
   * follower.
   */
  readonly #scheduleHandover = (): void => {
    clearTimeout(this.#handoverTimer);
    if (isVisible()) return;
    this.#handoverTimer = setTimeout(() => {
      const server = this.#server;
      const to = server?.visibleFollower(performance.now() - 2 * PING_INTERVAL_MS - LEADER_TIMEOUT_MS);
      if (server && to !== undefined) void this.#handOver(server, to);
      else this.#scheduleHandover();
    }, HANDOVER_DELAY_MS);
  };

  /**
   * Releases the store, because the browser is about to freeze this tab. So the followers need not
   * wait for a timeout.
   */
  readonly #onFreeze = (): void => {
    if (this.#server && this.#server.followerCount > 0) this.#onSuperseded();
  };
}

/**
 * Returns whether the engine has stopped with this failure: because of a defect, or because the
 * stored data is damaged.
 */
function isFatal({ code }: Failure): boolean {
  return code === 'Internal' || code === 'StorageUnreadable';
}

/** Makes the failure for a tab that cannot open the database although another tab had it open. */
function reopenFailure({ message }: Failure): Failure {
  const remedy = 'reload the page: all stored data is still there';
  return { code: 'NotDurable', message: `the browser cannot open the database (${message}); ${remedy}` };
}
