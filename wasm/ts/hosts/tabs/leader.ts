import { type Failure, isStorageFailure } from '../../basics/errors.js';
import { changedOption } from '../../data/options.js';
import { LocalHost } from '../engine/local-host.js';
import { preconnect } from '../relays/preconnect.js';
import { type HostEvent, TABS_VERSION } from '../requests/host.js';
import { mayHaveScreen } from '../screen/screen-record.js';
import { ScreenWriter } from '../screen/screen-writer.js';
import { StoredScreen } from '../screen/stored-screen.js';
import type { Announcement, ToFollower, ToLeader } from './messages.js';
import type { TabId } from './names.js';
import type { OutgoingCall } from './outbox.js';
import { mergeSettings, NO_SETTINGS, type Settings } from './settings.js';
import { isVisible, randomNumber, type Tab } from './tab.js';
import { isEndOfTerm, TabServer } from './tab-server.js';

/** How long a new leader waits for followers before it assumes that it is the only tab. */
const FOLLOWER_JOIN_TIMEOUT_MS = 3_000;

/**
 * A tab that leads, for one opening of the store: it runs the replica, executes the tab's own calls
 * and serves the followers. While it is hidden, it hands the store over to any visible tab: a
 * phone may suspend it at any moment, even within a transaction that blocks the others.
 */
export class Leader {
  readonly #tab: Tab;
  readonly host = new LocalHost();
  readonly #term = randomNumber();
  /** The options with which the store is opened. */
  readonly #settings: Settings;
  /** `undefined` until the store is open. */
  #server: TabServer | undefined;
  /** Answers the tab's first views until then. */
  screen: StoredScreen | undefined;
  #hasEnded = false;
  #hasFailed = false;
  /** Whether writes fail for another reason than a full disk, which all tabs share. */
  #cannotStore = false;

  constructor(tab: Tab) {
    this.#tab = tab;
    this.#settings = mergeSettings(tab.settings, tab.state ? NO_SETTINGS : tab.requested);
    globalThis.document?.addEventListener('visibilitychange', this.#handOverIfHidden);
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
    this.host.subscribe((event) => this.#onHostEvent(event));
    // Another tab may have given the store other options than those of this one.
    const hasScreen = mayHaveScreen(tab.request) && !changedOption(tab.requested, this.#settings);
    if (hasScreen && !tab.state && !takesOver) await this.#showScreen();
    if (this.#hasEnded) return;
    const writer = new ScreenWriter(tab.request, this.host, () => tab.leadership.isStolen());
    if (hasScreen) this.host.onWrite = () => writer.onWrite();
    const disconnected = tab.state?.status.disconnected;
    const database = tab.state?.opened.database;
    try {
      const options = { ...tab.request, ...this.#settings, ...tab.admission };
      await this.host.call({ ...options, call: 'open', takesOver, resumeFrom, disconnected, database });
    } catch (error) {
      await this.#fail(error as Failure);
      return;
    }
    if (this.#hasEnded) return;
    tab.settings = mergeSettings(this.#settings, tab.settings);
    tab.hasEngine = true;
    tab.hasFailedToLead = false;
    if (tab.state) this.host.restorePresences(tab.state);
    const { leadership, tabChannel, watched } = tab;
    const server = new TabServer(this.host, tabChannel, leadership, this.#term, watched, (followers) => {
      tab.outbox.hasOtherTabs = followers > 0;
      this.#handOverIfHidden();
    });
    this.#server = server;
    this.screen = undefined;
    this.publishPresence();
    tab.events.onOpened(this.host.opened());
    this.#announce();
    setTimeout(() => {
      if (!this.#hasEnded) tab.outbox.hasOtherTabs = server.followerCount > 0;
    }, FOLLOWER_JOIN_TIMEOUT_MS);
    // Newer options may have come while the store was being opened. Calls then wait for those.
    this.applySettings();
    if (!server.isClosing) tab.outbox.route((call) => this.#execute(call));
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
    if (message.type !== 'ping') return;
    if (this.#cannotStore) this.#announce();
    this.#handOverIfHidden();
  }

  /** Reopens the store if the tab has newer options than those with which it is open. */
  applySettings(): void {
    if (this.#server && changedOption(this.#settings, this.#tab.settings)) void this.#reopen(this.#server);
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
    // `end` aborts an opening.
    if (!this.#server) return Promise.resolve(undefined);
    this.#server.close();
    return this.host.call({ call: 'close' }).catch((failure: Failure) => {
      if (!isEndOfTerm(failure) && !this.#hasEnded) this.#tab.events.onEvent({ event: 'error', failure });
      return undefined;
    });
  }

  /** Stops leading. If the store is still open, this tab writes nothing more. */
  end(): void {
    this.#hasEnded = true;
    if (this.#cannotStore) this.#tab.hasFailedToLead = true;
    globalThis.document?.removeEventListener('visibilitychange', this.#handOverIfHidden);
    globalThis.document?.removeEventListener('freeze', this.#onFreeze);
    this.#server?.end();
    this.host.supersede();
  }

  /** Opens the store for the tab from its stored screen, if it has a valid one. */
  async #showScreen(): Promise<void> {
    const tab = this.#tab;
    preconnect(tab.request);
    const screen = await StoredScreen.read(tab.request);
    if (!screen || this.#hasEnded) return;
    this.screen = screen;
    const shown = screen.shown();
    tab.settings = mergeSettings(this.#settings, tab.settings);
    tab.events.onOpened(screen.opened);
    await shown;
  }

  #onHostEvent(event: HostEvent): void {
    const { endedBy } = this.host;
    // Before the final status, which is not that of the tab if another one goes on.
    if (endedBy && endedBy.code !== 'Closed') void this.#fail(endedBy);
    else if (this.#server && !this.#hasEnded && event.event !== 'ended') this.#tab.events.onEvent(event);
    if (event.event === 'status' && !event.status.storage.problem) this.#cannotStore = false;
    if (event.event === 'error' && event.failure.code === 'NotDurable' && !this.#hasEnded) {
      this.#cannotStore = true;
      this.#announce();
    }
  }

  /** Announces this tab to all others. */
  #announce(): void {
    if (this.#server?.isClosing) return;
    const { id: leader, tabChannel, settings } = this.#tab;
    const ready = this.#server !== undefined;
    const state = { term: this.#term, ready, cannotStore: this.#cannotStore, settings };
    tabChannel.announce({ type: 'leading', version: TABS_VERSION, leader, ...state });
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
        // At the end of a term, the call stays in the outbox. The next leader gets it, or the end
        // of the tab rejects it.
        if (!this.#hasEnded && !isEndOfTerm(failure)) outbox.reject(id, failure);
      },
    );
  }

  /** Handles a failure with which the engine has stopped, or has not opened the store. */
  async #fail(failure: Failure): Promise<void> {
    const tab = this.#tab;
    if (this.#hasEnded || this.#hasFailed) return;
    this.#hasFailed = true;
    this.#server?.end();
    // Pending calls wait for the next leader, or fail with this tab.
    tab.outbox.requeue(failure.code === 'Superseded' ? undefined : failure);
    // The data may only seem damaged, because another tab took the store over and wrote while this
    // one was reading. And a late write of a former leader can fence this one, which keeps its
    // lock.
    const isStolen = failure.code === 'StorageUnreadable' && (await tab.leadership.isStolen().catch(() => false));
    if (this.#hasEnded) return;
    // A tab that has had the store open tries again, after the others had their turn.
    const isTemporary = isStorageFailure(failure) || failure.code === 'StorageRefused';
    tab.hasFailedToLead = isTemporary;
    if (isStolen || failure.code === 'Superseded') tab.events.onSuperseded();
    else if (isTemporary && tab.state) tab.events.onGaveUp();
    else tab.events.onFailed(failure);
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
    this.#tab.events.onGaveUp();
  }

  readonly #handOverIfHidden = (): void => {
    const server = this.#server;
    const to = server?.successor;
    // With a failing storage, it would lose the writes that it retries.
    const canStore = this.host.state?.status.storage.problem === undefined;
    if (server && to !== undefined && !isVisible() && canStore) void this.#handOver(server, to);
  };

  /**
   * Releases the store, because the browser is about to freeze this tab. So the followers need not
   * wait for a timeout.
   */
  readonly #onFreeze = (): void => {
    if (this.#server && this.#server.followerCount > 0) this.#tab.events.onSuperseded();
  };
}
