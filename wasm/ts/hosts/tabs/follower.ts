import { canWrite, databaseName } from '../../basics/platform/databases.js';
import { stallFactor } from '../../basics/platform/stall-factor.js';
import { loadWasm } from '../engine/load.js';
import { STORAGE_LOST } from '../requests/failure.js';
import { type Calls, TABS_VERSION } from '../requests/host.js';
import type { Announcement, FollowerMessage, ToFollower, ToLeader } from './messages.js';
import type { TabId } from './names.js';
import { ReliableChannel } from './reliable-channel.js';
import { mergeSettings } from './settings.js';
import { randomNumber, type Tab } from './tab.js';

/** How often a tab pings while it waits for the leader, or looks for one. */
export const PING_INTERVAL_MS = 200;

/** A follower acknowledges the leader's messages at least after this many. */
const MESSAGES_PER_ACK = 64;

/**
 * A leader counts as unresponsive if it has not answered for this time and this many pings. Pings
 * are counted as well, because a follower that was itself suspended has not received anything
 * either.
 */
const LEADER_TIMEOUT_MS = 1_000;
const MISSED_PINGS_MAX = 4;

/**
 * How long a leader may take to open the store. After that it counts as unresponsive, even if it
 * still announces itself.
 */
const OPEN_TIMEOUT_MS = 15_000;

/**
 * When a follower loads the engine, so that it can take over quickly: late enough not to delay the
 * page's own loading.
 */
const PRELOAD_DELAY_MS = 1_000;

/** The least time between two attempts to replace a leader that cannot store. */
const PROBE_INTERVAL_MS = 5_000;

interface FollowedLeader {
  readonly id: TabId;
  readonly term: number;
  /** The number of this attempt to join: the tab may join several times within one term. */
  readonly joinId: number;
  /** When this tab began to follow it, by `performance.now()`. */
  readonly followedAt: number;
  /** `undefined` until the leader has answered `join`. */
  channel?: ReliableChannel<FollowerMessage>;
}

/**
 * A tab that does not lead. It looks for the leader, joins it and sends it the tab's calls. From a
 * leader that does not respond it steals the lock, and so becomes the leader.
 */
export class Follower {
  readonly #tab: Tab;
  /** `undefined` until a leader has announced itself. */
  #leader: FollowedLeader | undefined;
  /** How many pings were sent since the last message of a leader, and when the first of them. */
  #missedPings = 0;
  #silentSince = 0;
  #isStealing = false;
  #hasEnded = false;
  #preloadTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(tab: Tab) {
    this.#tab = tab;
  }

  /** Whether a leader has announced itself. */
  get hasLeader(): boolean {
    return this.#leader !== undefined;
  }

  /** Whether the leader answers calls. */
  get isReady(): boolean {
    return this.#leader?.channel !== undefined;
  }

  /** Whether the tab waits for the leader: to join it, or for the answer to a call or a ping. */
  get isWaiting(): boolean {
    return !this.isReady || this.#missedPings > 0 || this.#tab.outbox.hasCalls;
  }

  /** Asks for the leader, and queues for the lead. */
  findLeader(): void {
    const { leadership, tabChannel } = this.#tab;
    leadership.requestLock();
    leadership.recordHolder();
    tabChannel.announce({ type: 'seeking' });
  }

  /** Pings the leader, or asks for one. Takes the lead if there was no answer for a while. */
  ping(): void {
    const { leadership, tabChannel } = this.#tab;
    if (!leadership.isRegistered) return;
    const leader = this.#leader;
    if (!leader) tabChannel.announce({ type: 'seeking' });
    else if (leader.channel) this.#sendPing(leader, leader.channel);
    else this.#join(leader);
    if (this.#missedPings++ === 0) this.#silentSince = performance.now();
    if (this.#isUnresponsive() && !this.#isStealing) void this.#stealLock(leader);
  }

  /** Handles a message to all tabs: follows the leader that announces itself. */
  onAnnouncement(message: Announcement): void {
    if (message.type !== 'leading') return;
    const { leader: id, term, version, ready, cannotStore, settings } = message;
    const tab = this.#tab;
    if (version !== TABS_VERSION) {
      // The leader runs an older version of the package (`SharedHost` handles newer ones). Ask it
      // to close the store. It is not marked as seen, so `ping` steals its lock if it does not.
      tab.tabChannel.announce({ type: 'yield', version: TABS_VERSION });
      return;
    }
    tab.settings = mergeSettings(tab.settings, settings);
    let leader = this.#leader;
    if (leader?.term !== term) {
      leader = this.#follow(id, term);
      this.#markLeaderSeen();
      tab.leadership.requestLock();
    } else if (ready || performance.now() - leader.followedAt < OPEN_TIMEOUT_MS) {
      this.#markLeaderSeen();
    }
    if (ready && !leader.channel) this.#join(leader);
    if (cannotStore) void this.#replaceFailing(leader);
  }

  /** Handles a message of the leader. */
  receive(message: ToLeader | ToFollower): void {
    const tab = this.#tab;
    const leader = this.#leader;
    // Only messages to a leader have `tab`. This one was sent while this tab was still leading.
    if ('tab' in message) return;
    if (message.term !== leader?.term || !leader.channel) tab.outbox.onLateMessage(message);
    if (message.term !== leader?.term) return;
    this.#markLeaderSeen();
    if ('number' in message) {
      if (!leader.channel?.receive(message)) return;
      if (message.number % MESSAGES_PER_ACK === 0) this.#sendPing(leader, leader.channel);
    }
    switch (message.type) {
      case 'joined':
        if (!leader.channel && message.joinId === leader.joinId) this.#onJoined(leader, message.opened);
        break;
      case 'reply':
        tab.outbox.resolve(message.id, message.reply);
        break;
      case 'failure':
        tab.outbox.reject(message.id, message.failure);
        break;
      case 'event':
        tab.events.onEvent(message.event);
        break;
      case 'pong':
        leader.channel?.acknowledge(message);
        break;
      case 'unknown':
        // The leader believed this tab to be gone and has dropped its calls.
        this.#rejoin(leader);
        break;
      case 'handover':
        this.#leader = undefined;
        tab.outbox.requeue();
        tab.resumeFrom = message.resumeFrom;
        tab.leadership.takeOverFrom(leader.id).catch(this.#reportLockError);
        break;
    }
  }

  /** Tells the leader which prefixes this tab watches. */
  syncWatched(): void {
    this.#leader?.channel?.send({ type: 'watch', prefixes: this.#tab.watched });
  }

  /** Publishes the tab's presence through the leader. */
  publishPresence(): void {
    const { presence } = this.#tab;
    if (presence) this.#leader?.channel?.send({ type: 'present', id: presence.id, value: presence.value });
  }

  /** Joins the leader again with the tab's new options. */
  applySettings(): void {
    if (this.#leader) this.#rejoin(this.#leader);
  }

  /** Tells the leader that this tab closes the store. */
  leave(): void {
    const leader = this.#leader;
    if (leader) this.#tab.tabChannel.send(leader.id, { type: 'leave', tab: this.#tab.id, term: leader.term });
  }

  /** Stops following, because the tab leads or closes the store. */
  end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#preloadTimer);
  }

  #rejoin({ id, term }: FollowedLeader): void {
    this.#join(this.#follow(id, term));
  }

  #follow(id: TabId, term: number): FollowedLeader {
    this.#tab.outbox.requeue();
    this.#leader = { id, term, joinId: randomNumber(), followedAt: performance.now() };
    return this.#leader;
  }

  #join({ id, term, joinId }: FollowedLeader): void {
    const { id: tab, leadership, tabChannel, settings, watched } = this.#tab;
    // The next ping tries again when it is known.
    if (!leadership.isRegistered) return;
    tabChannel.send(id, { type: 'join', tab, term, joinId, watched, wantsLead: this.#tab.wantsLead, settings });
  }

  #onJoined(leader: FollowedLeader, opened: Calls['open']['reply']): void {
    const { id: tab, tabChannel, outbox, request } = this.#tab;
    if (request.store !== undefined && request.store !== opened.store) {
      const remedy = 'give this one another name';
      const message = `a store named \`${request.name}\` is open in another tab, and it is not the store of the invitation; ${remedy}`;
      this.#tab.events.onFailed({ code: 'NameTaken', message });
      return;
    }
    if (this.#tab.state && this.#tab.state.opened.database !== opened.database) {
      this.#tab.events.onFailed(STORAGE_LOST);
      return;
    }
    const { id, term } = leader;
    const channel = new ReliableChannel<FollowerMessage>((message) => tabChannel.send(id, { ...message, tab, term }));
    leader.channel = channel;
    // A later takeover may have to work offline. Errors are ignored here: a new leader loads the
    // engine again and reports them.
    this.#preloadTimer ??= setTimeout(() => this.#preload().catch(() => {}), PRELOAD_DELAY_MS);
    this.#tab.events.onOpened(opened);
    // The prefixes may have changed since this tab sent `join`.
    this.syncWatched();
    this.publishPresence();
    outbox.route((call) => channel.send({ type: 'call', ...call }));
  }

  /** Loads the engine, and tells the leader that this tab can take over now. */
  async #preload(): Promise<void> {
    await loadWasm();
    this.#tab.hasEngine = true;
    const leader = this.#leader;
    if (leader?.channel && !this.#hasEnded) this.#sendPing(leader, leader.channel);
  }

  #sendPing({ id, term }: FollowedLeader, channel: ReliableChannel<FollowerMessage>): void {
    const { id: tab, tabChannel, wantsLead } = this.#tab;
    tabChannel.send(id, { type: 'ping', tab, term, wantsLead, ...channel.ackState() });
  }

  /** The tab goes on, and tries again when the leader still does not answer. */
  readonly #reportLockError = (error: unknown): void => {
    if (this.#hasEnded) return;
    const message = `this tab could not take the store over (${error}); if calls keep waiting, reload the page`;
    this.#tab.events.onEvent({ event: 'error', failure: { code: 'NotDurable', message } });
  };

  #markLeaderSeen(): void {
    this.#missedPings = 0;
  }

  #isUnresponsive(): boolean {
    const silentMs = performance.now() - this.#silentSince;
    return this.#missedPings >= MISSED_PINGS_MAX && silentMs >= LEADER_TIMEOUT_MS * stallFactor();
  }

  /**
   * Takes over from a leader that cannot store, if this tab can. Otherwise that leader stays,
   * because it still answers reads.
   */
  async #replaceFailing(leader: FollowedLeader): Promise<void> {
    const tab = this.#tab;
    if (performance.now() - tab.probedAt < PROBE_INTERVAL_MS) return;
    tab.probedAt = performance.now();
    if (!(await canWrite(databaseName(tab.request.name)))) return;
    // The leader may have recovered meanwhile, and then keeps the writes that it has retried.
    const isFailing = () => !this.#hasEnded && this.#leader === leader && this.#isLeaderFailing;
    await tab.leadership.stealLock(leader.id, isFailing).catch(this.#reportLockError);
  }

  get #isLeaderFailing(): boolean {
    return this.#tab.state?.status.storage.problem !== undefined;
  }

  async #stealLock(leader: FollowedLeader | undefined): Promise<void> {
    const isCurrent = () => !this.#hasEnded && this.#leader === leader;
    this.#isStealing = true;
    await this.#tab.leadership
      .stealLock(leader?.id, () => isCurrent() && this.#isUnresponsive())
      .catch(this.#reportLockError);
    this.#isStealing = false;
    if (!isCurrent()) return;
    // Another tab was faster. Give it time to announce itself. Its announcement may have been lost,
    // so ask again. If it stays silent, too, the next attempt steals the lock from that tab.
    if (this.#isUnresponsive()) {
      this.#leader = undefined;
      this.#tab.outbox.requeue();
    }
    // The browser may have dropped this tab's place in the queue.
    this.#tab.leadership.requestLock();
    this.#markLeaderSeen();
    this.#tab.tabChannel.announce({ type: 'seeking' });
  }
}
