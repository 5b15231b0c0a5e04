import type { Failure } from '../engine/host.js';
import { LocalHost } from '../engine/local-host.js';
import { PING_INTERVAL_MS, SILENCE_MS } from './follower.js';
import { type Announcement, TABS_VERSION, type ToFollower, type ToLeader } from './messages.js';
import type { TabId } from './names.js';
import type { Outgoing } from './outbox.js';
import { areSame, newest, type Settings } from './settings.js';
import { isVisible, randomNumber, type Tab } from './tab.js';
import { TabServer } from './tab-server.js';

/** How long a hidden leader keeps the store while another tab is visible. */
const HIDDEN_PATIENCE_MS = 10_000;

/** How long a new leader waits for followers before it assumes that it is the only tab. */
const COMPANY_PATIENCE_MS = 3_000;

/**
 * A tab that leads, for one opening of the store: it runs the replica, executes the tab's own calls
 * and serves the followers. If it is hidden for a while, it hands the store over to a visible tab.
 */
export class Leader {
  readonly #tab: Tab;
  readonly #host = new LocalHost();
  readonly #term = randomNumber();
  /** The options with which the store is opened. */
  readonly #settings: Settings;
  /** `undefined` until the store is open. */
  #server: TabServer | undefined;
  #isOver = false;
  #hiddenTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(tab: Tab) {
    this.#tab = tab;
    this.#settings = tab.settings;
    globalThis.document?.addEventListener('visibilitychange', this.#scheduleHandover);
    globalThis.document?.addEventListener('freeze', this.#freezing);
  }

  /** Whether the store is open. */
  get isServed(): boolean {
    return this.#server !== undefined;
  }

  /**
   * Opens the store.
   * @param takesOver whether another tab may still have it open
   */
  async open(takesOver: boolean): Promise<void> {
    const tab = this.#tab;
    this.#announce();
    // Used once: after this opening has written, no other can continue under the same author.
    const { resumeFrom } = tab;
    tab.resumeFrom = undefined;
    try {
      await this.#host.call({ ...tab.request, ...this.#settings, call: 'open', takesOver, resumeFrom });
    } catch (error) {
      await this.#fail(error as Failure);
      return;
    }
    if (this.#isOver) return;
    if (tab.known) this.#host.recall(tab.known);
    this.#host.subscribe((event) => {
      if (event.event === 'error' && isFinal(event.failure)) void this.#fail(event.failure);
      else if (!this.#isOver) tab.events.reported(event);
    });
    const { leadership, mailbox, watched } = tab;
    const server = new TabServer(this.#host, mailbox, leadership, this.#term, watched, (followers) => {
      tab.outbox.hasOthers = followers > 0;
      this.#scheduleHandover();
    });
    this.#server = server;
    this.present();
    tab.events.opened(this.#host.opened());
    this.#announce();
    this.#scheduleHandover();
    tab.outbox.route((call) => this.#carryOut(call));
    setTimeout(() => {
      if (!this.#isOver) tab.outbox.hasOthers = server.size > 0;
    }, COMPANY_PATIENCE_MS);
    // Followers may have sent newer options while the store was being opened.
    this.applySettings();
  }

  /** Handles a message to all tabs. */
  hear({ say }: Announcement): void {
    if (say === 'seeking') this.#announce();
  }

  /** Handles a message of a follower. */
  receive(message: ToLeader | ToFollower): void {
    if (!('tab' in message)) return;
    if (message.say === 'join') {
      this.#tab.settings = newest(this.#tab.settings, message.settings);
      this.applySettings();
    }
    // While the store is being opened, an announcement shows the followers that this leader is
    // running.
    if (this.#server) this.#server.receive(message);
    else this.#announce();
  }

  /** Reopens the store if the tab has newer options than those with which it is open. */
  applySettings(): void {
    if (this.#server && !areSame(this.#settings, this.#tab.settings)) void this.#reopen(this.#server);
  }

  watch(): void {
    this.#server?.watch(this.#tab.watched);
  }

  present(): void {
    const { presence } = this.#tab;
    // Fails only if the engine has stopped, which its `error` event reports.
    if (presence) this.#host.call(presence).catch(() => {});
  }

  /**
   * Closes the store and returns its last event. Calls that are made meanwhile wait for the next
   * opening.
   */
  close(): Promise<string | undefined> {
    this.#tab.outbox.route(undefined);
    this.#server?.close();
    return this.#host.call({ call: 'close' }).catch(() => undefined);
  }

  /** Stops leading. If the store is still open, this tab writes nothing more. */
  end(): void {
    this.#isOver = true;
    clearTimeout(this.#hiddenTimer);
    globalThis.document?.removeEventListener('visibilitychange', this.#scheduleHandover);
    globalThis.document?.removeEventListener('freeze', this.#freezing);
    this.#server?.end();
    this.#host.supersede();
  }

  /** Announces this tab to all others. */
  #announce(): void {
    if (this.#server?.isClosing) return;
    const { id: leader, mailbox, settings } = this.#tab;
    const ready = this.#server !== undefined;
    mailbox.announce({ say: 'leading', version: TABS_VERSION, leader, term: this.#term, ready, settings });
  }

  /** Executes a call of this tab. */
  #carryOut({ id, request }: Outgoing): void {
    const { outbox } = this.#tab;
    this.#host.call(request).then(
      (reply) => outbox.replied(id, reply),
      (failure: Failure) => {
        if (failure.code === 'Superseded') this.#superseded();
        // `Closed`: the store was closed for a handover or to be reopened. The call stays in the
        // outbox for the next leader.
        else if (failure.code !== 'Closed') outbox.failed(id, failure);
      },
    );
  }

  #superseded(): void {
    if (!this.#isOver) this.#tab.events.superseded();
  }

  /** Handles a failure with which the engine has stopped, or has not opened the store. */
  async #fail(failure: Failure): Promise<void> {
    const tab = this.#tab;
    if (this.#isOver) return;
    if (failure.code === 'StorageUnreadable') {
      // The data may only seem damaged, because another tab took the store over and wrote while
      // this one was reading. Pending calls then continue there.
      this.#server?.end();
      tab.outbox.sendAgain(failure);
      if (await tab.leadership.isTaken()) {
        this.#superseded();
        return;
      }
      if (this.#isOver) return;
    }
    // Once the store was open here, there is stored data. A store in memory would hide it and lose
    // new writes with this tab.
    tab.events.failed(failure.code === 'StorageRefused' && tab.known ? unopened(failure) : failure);
  }

  async #reopen(server: TabServer): Promise<void> {
    if (server.isClosing) return;
    const resumeFrom = await this.close();
    if (this.#isOver) return;
    this.#tab.resumeFrom = resumeFrom;
    this.#tab.events.closed();
  }

  /** Closes the store and hands it over to another tab. */
  async #handOver(server: TabServer, to: TabId): Promise<void> {
    if (server.isClosing) return;
    const resumeFrom = await this.close();
    if (this.#isOver) return;
    server.handOver(to, resumeFrom);
    this.#tab.events.handedOver();
  }

  /**
   * Starts or stops the timer after which a hidden leader hands the store over to a visible
   * follower.
   */
  readonly #scheduleHandover = (): void => {
    clearTimeout(this.#hiddenTimer);
    if (isVisible()) return;
    this.#hiddenTimer = setTimeout(() => {
      const server = this.#server;
      const to = server?.visibleFollower(performance.now() - 2 * PING_INTERVAL_MS - SILENCE_MS);
      if (server && to !== undefined) void this.#handOver(server, to);
      else this.#scheduleHandover();
    }, HIDDEN_PATIENCE_MS);
  };

  /**
   * Releases the store, because the browser is about to freeze this tab. So the followers need not
   * wait for a timeout.
   */
  readonly #freezing = (): void => {
    if (this.#server && this.#server.size > 0) this.#superseded();
  };
}

/**
 * Returns whether the engine has stopped with this failure: because of a defect, or because the
 * stored data is damaged.
 */
function isFinal({ code }: Failure): boolean {
  return code === 'Internal' || code === 'StorageUnreadable';
}

/** Makes the failure for a tab that cannot open the database although another tab had it open. */
function unopened({ message }: Failure): Failure {
  const remedy = 'reload the page: all stored data is still there';
  return { code: 'NotDurable', message: `the browser cannot open the database (${message}); ${remedy}` };
}
