/** Serves the store to the other tabs, in the tab that leads. */
import type { Failure, HostEvent } from '../engine/host.js';
import type { LocalHost } from '../engine/local-host.js';
import { Backlog } from './backlog.js';
import type { Leadership } from './leadership.js';
import type { Asked, LeaderSays, Mailbox, ToLeader } from './messages.js';
import type { TabId } from './names.js';
import { under } from './prefix-filter.js';
import { ReliableChannel } from './reliable-channel.js';

/**
 * How many messages a follower may leave unacknowledged and still be sent events. A tab that the
 * browser has frozen receives nothing, and messages to it accumulate in the browser's memory and in
 * the `ReliableChannel`. Beyond this number, events for the tab are coalesced by key.
 */
const AHEAD_MAX = 256;

/** A follower that has joined. */
interface JoinedTab {
  readonly joinId: number;
  readonly channel: ReliableChannel<LeaderSays>;
  watched: readonly string[];
  visible: boolean;
  /** When the last message from it arrived, by `performance.now()`. */
  heardAt: number;
  /** The id under which it is present, if it is. */
  present: string | undefined;
  /** Coalesced events, while it has too many unacknowledged messages. */
  backlog: Backlog | undefined;
  readonly forget: () => void;
}

export class TabServer {
  readonly #host: LocalHost;
  readonly #mailbox: Mailbox;
  readonly #leadership: Leadership;
  readonly #term: number;
  readonly #followers = new Map<TabId, JoinedTab>();
  /** The prefixes that this tab itself watches. */
  #watched: readonly string[];
  readonly #unsubscribe: () => void;
  /**
   * Whether the store is being closed. New calls are then not answered; the followers send them to
   * the next leader.
   */
  #isClosing = false;
  #isOver = false;
  readonly #followersChanged: (followers: number) => void;

  constructor(
    host: LocalHost,
    mailbox: Mailbox,
    leadership: Leadership,
    term: number,
    watched: readonly string[],
    followersChanged: (followers: number) => void,
  ) {
    this.#host = host;
    this.#mailbox = mailbox;
    this.#leadership = leadership;
    this.#term = term;
    this.#watched = watched;
    this.#followersChanged = followersChanged;
    this.#unsubscribe = host.subscribe((event) => this.#tell(event));
    this.#watch();
  }

  /** Whether the store is being closed, so that new calls are left to the next leader. */
  get isClosing(): boolean {
    return this.#isClosing;
  }

  /** The number of followers. */
  get size(): number {
    return this.#followers.size;
  }

  /** Returns a visible follower that was heard from since `heardSince`, by `performance.now()`. */
  visibleFollower(heardSince: number): TabId | undefined {
    for (const [tab, { visible, heardAt }] of this.#followers) if (visible && heardAt >= heardSince) return tab;
    return undefined;
  }

  receive(message: ToLeader): void {
    const { tab } = message;
    if (this.#isOver || message.term !== this.#term) return;
    if (message.say === 'join') {
      this.#join(message);
      return;
    }
    const follower = this.#followers.get(tab);
    if (!follower) {
      if (message.say === 'ping') this.#rejectUnknown(tab);
      return;
    }
    follower.heardAt = performance.now();
    if ('number' in message && !follower.channel.receive(message)) return;
    switch (message.say) {
      case 'ask':
        this.#carryOut(tab, follower, message.id, message.request);
        break;
      case 'watch':
        follower.watched = message.prefixes;
        this.#watch();
        break;
      case 'present':
        this.#present(follower, message.id, message.value);
        break;
      case 'ping':
        follower.visible = message.visible;
        follower.channel.acknowledge(message);
        this.#catchUp(follower);
        // Closing may never finish if the browser stops this tab. Without a pong, the followers
        // notice and take over.
        if (this.#isClosing) return;
        this.#mailbox.send(tab, { say: 'pong', term: this.#term, ...follower.channel.ackState() });
        break;
      case 'leave':
        this.#leave(tab);
        break;
    }
  }

  /** Sets the prefixes that this tab itself watches. */
  watch(prefixes: readonly string[]): void {
    this.#watched = prefixes;
    this.#watch();
  }

  /** Stops accepting calls. Calls that were accepted before are still answered. */
  close(): void {
    this.#isClosing = true;
  }

  /** Hands the store, which this tab has closed, over to a follower. */
  handOver(tab: TabId, resumeFrom: string | undefined): void {
    this.#mailbox.send(tab, { say: 'handover', term: this.#term, resumeFrom });
  }

  /** Stops serving: nothing is answered after this. */
  end(): void {
    this.#isOver = true;
    this.#unsubscribe();
    for (const [tab, { forget }] of this.#followers) {
      forget();
      this.#mailbox.forget(tab);
    }
    this.#followers.clear();
  }

  #join({ tab, joinId, watched, visible }: Extract<ToLeader, { say: 'join' }>): void {
    if (this.#isClosing) return;
    const term = this.#term;
    const before = this.#followers.get(tab);
    if (before?.joinId !== joinId) {
      before?.forget();
      this.#followers.set(tab, {
        joinId,
        channel: new ReliableChannel((message) => this.#mailbox.send(tab, { ...message, term })),
        watched,
        visible,
        heardAt: performance.now(),
        // Kept when the tab joins again: if it closes before it announces its presence again,
        // that presence still has to be withdrawn.
        present: before?.present,
        backlog: undefined,
        forget: this.#leadership.onTabGone(tab, () => this.#leave(tab)),
      });
      this.#watch();
    }
    this.#mailbox.send(tab, { say: 'joined', term, joinId, opened: this.#host.opened() });
    this.#followersChanged(this.#followers.size);
  }

  /**
   * Tells a tab that was believed to be gone to join again. Without an answer it would believe this
   * leader to be unresponsive, and take over.
   */
  #rejectUnknown(tab: TabId): void {
    if (this.#isClosing) return;
    this.#mailbox.send(tab, { say: 'unknown', term: this.#term });
    this.#mailbox.forget(tab);
  }

  #leave(tab: TabId): void {
    const follower = this.#followers.get(tab);
    if (!follower) return;
    follower.forget();
    this.#followers.delete(tab);
    this.#mailbox.forget(tab);
    this.#watch();
    // A reloaded tab continues under the same presence id. Then the presence must not be withdrawn.
    const goesOn = [...this.#followers.values()].some(({ present }) => present === follower.present);
    if (follower.present !== undefined && !goesOn) this.#present(follower, follower.present, undefined);
    this.#followersChanged(this.#followers.size);
  }

  #carryOut(tab: TabId, follower: JoinedTab, id: number, request: Asked): void {
    if (this.#isClosing) return;
    const answer = (message: LeaderSays) => {
      if (this.#followers.get(tab) === follower) follower.channel.send(message);
    };
    this.#host.call(request).then(
      (reply) => answer({ say: 'reply', id, reply }),
      (failure: Failure) => {
        // Not answered, because the follower sends the call again to the next leader.
        if (failure.code === 'Superseded' || failure.code === 'Closed') return;
        answer({ say: 'failure', id, failure: plain(failure) });
      },
    );
  }

  #present(follower: JoinedTab, id: string, value: Uint8Array | undefined): void {
    follower.present = value && id;
    // Fails only if the engine has stopped. Its final event withdraws all presences.
    this.#host.call({ call: 'present', id, value }).catch(() => {});
  }

  #watch(): void {
    const all = new Set(this.#watched);
    for (const { watched } of this.#followers.values()) for (const prefix of watched) all.add(prefix);
    const prefixes = all.has('') ? [''] : [...all].sort();
    // Fails only if the engine has stopped, which its `error` event reports.
    this.#host.call({ call: 'watch', prefixes }).catch(() => {});
  }

  #tell(event: HostEvent): void {
    for (const follower of this.#followers.values()) {
      if (!follower.backlog && follower.channel.unacknowledged >= AHEAD_MAX) follower.backlog = new Backlog();
      if (follower.backlog) follower.backlog.push(event, follower.watched);
      else this.#sendEvent(follower, event);
    }
  }

  #sendEvent({ channel, watched }: JoinedTab, event: HostEvent): void {
    channel.send({ say: 'event', event: event.event === 'changed' ? under(event, watched) : event });
  }

  /** Sends the backlog to a follower that receives messages again. */
  #catchUp(follower: JoinedTab): void {
    const { backlog, channel } = follower;
    if (!backlog || channel.unacknowledged >= AHEAD_MAX) return;
    follower.backlog = undefined;
    for (const event of backlog.events()) this.#sendEvent(follower, event);
  }
}

/**
 * Returns a failure that structured clone can copy: its cause may be any value, so it is left out.
 */
function plain({ code, message }: Failure): Failure {
  return { code, message };
}
