/** Serves the store to the other tabs, in the tab that leads. */

import type { Failure } from '../../basics/errors.js';
import type { LocalHost } from '../engine/local-host.js';
import type { HostEvent } from '../requests/host.js';
import { shortestPrefixes, TRACE } from '../requests/prefixes.js';
import { Backlog } from './backlog.js';
import type { Leadership } from './leadership.js';
import type { ForwardedRequest, LeaderMessage, TabChannel, ToLeader } from './messages.js';
import type { TabId } from './names.js';
import { filterByPrefixes } from './prefix-filter.js';
import { ReliableChannel } from './reliable-channel.js';

/**
 * How many messages a follower may leave unacknowledged and still be sent events. A tab that the
 * browser has frozen receives nothing, and messages to it accumulate in the browser's memory and in
 * the `ReliableChannel`. Beyond this number, events for the tab are coalesced by key.
 */
const UNACKNOWLEDGED_MAX = 256;

/** A follower that has joined. */
interface JoinedTab {
  readonly joinId: number;
  readonly channel: ReliableChannel<LeaderMessage>;
  watched: readonly string[];
  wantsLead: boolean;
  /** `undefined` while it publishes no presence. */
  presenceId: string | undefined;
  /** Coalesced events, while it has too many unacknowledged messages. */
  backlog: Backlog | undefined;
  /** The ids of its unanswered reads of chunks. They end when it leaves. */
  readonly reads: Set<number>;
  readonly unwatch: () => void;
}

export class TabServer {
  readonly #host: LocalHost;
  readonly #tabChannel: TabChannel;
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
  #hasEnded = false;
  readonly #onFollowersChanged: (followers: number) => void;

  constructor(
    host: LocalHost,
    tabChannel: TabChannel,
    leadership: Leadership,
    term: number,
    watched: readonly string[],
    onFollowersChanged: (followers: number) => void,
  ) {
    this.#host = host;
    this.#tabChannel = tabChannel;
    this.#leadership = leadership;
    this.#term = term;
    this.#watched = watched;
    this.#onFollowersChanged = onFollowersChanged;
    this.#unsubscribe = host.subscribe((event) => this.#broadcast(event));
    this.#syncWatched();
  }

  /** Whether the store is being closed, so that new calls are left to the next leader. */
  get isClosing(): boolean {
    return this.#isClosing;
  }

  get followerCount(): number {
    return this.#followers.size;
  }

  get successor(): TabId | undefined {
    for (const [tab, { wantsLead }] of this.#followers) if (wantsLead) return tab;
    return undefined;
  }

  receive(message: ToLeader): void {
    const { tab } = message;
    if (this.#hasEnded || message.term !== this.#term) return;
    if (message.type === 'join') {
      this.#onJoin(message);
      return;
    }
    const follower = this.#followers.get(tab);
    if (!follower) {
      if (message.type === 'ping') this.#rejectUnknown(tab);
      return;
    }
    if ('number' in message && !follower.channel.receive(message)) return;
    switch (message.type) {
      case 'call':
        this.#execute(tab, follower, message.id, message.request);
        break;
      case 'watch':
        follower.watched = message.prefixes;
        this.#syncWatched();
        break;
      case 'present':
        this.#publishPresence(follower, message.id, message.value);
        break;
      case 'ping':
        follower.wantsLead = message.wantsLead;
        follower.channel.acknowledge(message);
        this.#flushBacklog(follower);
        // Closing may never finish if the browser stops this tab. Without a pong, the followers
        // notice and take over.
        if (this.#isClosing) return;
        this.#tabChannel.send(tab, { type: 'pong', term: this.#term, ...follower.channel.ackState() });
        break;
      case 'leave':
        this.#removeFollower(tab);
        break;
    }
  }

  /** Sets the prefixes that this tab itself watches. */
  watch(prefixes: readonly string[]): void {
    this.#watched = prefixes;
    this.#syncWatched();
  }

  /** Stops accepting calls. Calls that were accepted before are still answered. */
  close(): void {
    this.#isClosing = true;
  }

  /** Hands the store, which this tab has closed, over to a follower. */
  handOver(tab: TabId, resumeFrom: string | undefined): void {
    this.#tabChannel.send(tab, { type: 'handover', term: this.#term, resumeFrom });
  }

  /** Stops serving: nothing is answered after this. */
  end(): void {
    this.#hasEnded = true;
    this.#unsubscribe();
    for (const [tab, { unwatch }] of this.#followers) {
      unwatch();
      this.#tabChannel.disconnect(tab);
    }
    this.#followers.clear();
  }

  #onJoin({ tab, joinId, watched, wantsLead }: Extract<ToLeader, { type: 'join' }>): void {
    if (this.#isClosing) return;
    const term = this.#term;
    const before = this.#followers.get(tab);
    if (before?.joinId !== joinId) {
      before?.unwatch();
      this.#followers.set(tab, {
        joinId,
        channel: new ReliableChannel((message) => this.#tabChannel.send(tab, { ...message, term })),
        watched,
        wantsLead,
        // Kept when the tab joins again: if it closes before it announces its presence again,
        // that presence still has to be withdrawn.
        presenceId: before?.presenceId,
        backlog: undefined,
        reads: new Set(),
        unwatch: this.#leadership.onTabGone(tab, () => this.#removeFollower(tab)),
      });
      this.#syncWatched();
    }
    this.#tabChannel.send(tab, { type: 'joined', term, joinId, opened: this.#host.opened() });
    this.#onFollowersChanged(this.#followers.size);
  }

  /**
   * Tells a tab that was believed to be gone to join again. Without an answer it would believe this
   * leader to be unresponsive, and take over.
   */
  #rejectUnknown(tab: TabId): void {
    if (this.#isClosing) return;
    this.#tabChannel.send(tab, { type: 'unknown', term: this.#term });
    this.#tabChannel.disconnect(tab);
  }

  #removeFollower(tab: TabId): void {
    const follower = this.#followers.get(tab);
    if (!follower) return;
    follower.unwatch();
    this.#followers.delete(tab);
    this.#tabChannel.disconnect(tab);
    this.#syncWatched();
    // This fails only if the store has ended, and with it the read.
    for (const readId of follower.reads) this.#host.call({ call: 'abortRead', readId }).catch(() => {});
    // A reloaded tab continues under the same presence id. Then the presence must not be withdrawn.
    const isIdInUse = [...this.#followers.values()].some(({ presenceId }) => presenceId === follower.presenceId);
    if (follower.presenceId !== undefined && !isIdInUse)
      this.#publishPresence(follower, follower.presenceId, undefined);
    this.#onFollowersChanged(this.#followers.size);
  }

  #execute(tab: TabId, follower: JoinedTab, id: number, request: ForwardedRequest): void {
    if (this.#isClosing) return;
    if (request.call === 'readChunk') follower.reads.add(request.readId);
    const respond = (message: LeaderMessage) => {
      if (request.call === 'readChunk') follower.reads.delete(request.readId);
      if (this.#followers.get(tab) !== follower) return;
      // After a reply, the tab must not show an older size, status or list of members.
      for (const event of follower.backlog?.takeState() ?? []) this.#sendEvent(follower, event);
      follower.channel.send(message);
    };
    this.#host.call(request).then(
      (reply) => respond({ type: 'reply', id, reply }),
      (failure: Failure) => {
        // Not answered, because the follower sends the call again to the next leader.
        if (isEndOfTerm(failure)) return;
        respond({ type: 'failure', id, failure: withoutCause(failure) });
      },
    );
  }

  #publishPresence(follower: JoinedTab, id: string, value: Uint8Array | undefined): void {
    follower.presenceId = value && id;
    void this.#host.call({ call: 'present', id, value });
  }

  #syncWatched(): void {
    const ofFollowers = [...this.#followers.values()].flatMap(({ watched }) => watched);
    const prefixes = shortestPrefixes([...this.#watched, ...ofFollowers]);
    void this.#host.call({ call: 'watch', prefixes });
  }

  #broadcast(event: HostEvent): void {
    // The store goes on for the followers, with the next leader.
    if (event.event === 'ended') return;
    // This event goes only to the tab that made the write. It bypasses the backlog, because it has
    // to arrive before the reply.
    if (event.event === 'executed') {
      this.#followers.get(event.requestId.caller)?.channel.send({ type: 'event', event });
      return;
    }
    for (const follower of this.#followers.values()) {
      if (!follower.backlog && follower.channel.unacknowledged >= UNACKNOWLEDGED_MAX) follower.backlog = new Backlog();
      if (follower.backlog) follower.backlog.push(event, follower.watched);
      else this.#sendEvent(follower, event);
    }
  }

  #sendEvent({ channel, watched }: JoinedTab, event: HostEvent): void {
    if (event.event === 'trace' && !watched.includes(TRACE)) return;
    channel.send({ type: 'event', event: event.event === 'changed' ? filterByPrefixes(event, watched) : event });
  }

  /** Sends the backlog to a follower that receives messages again. */
  #flushBacklog(follower: JoinedTab): void {
    const { backlog, channel } = follower;
    if (!backlog || channel.unacknowledged >= UNACKNOWLEDGED_MAX) return;
    follower.backlog = undefined;
    for (const event of backlog.events()) this.#sendEvent(follower, event);
  }
}

/** Returns whether a call has failed only because this leader no longer has the store open. */
export function isEndOfTerm({ code }: Failure): boolean {
  return code === 'Closed' || code === 'Superseded' || code === 'StorageLost';
}

/**
 * Returns a failure that structured clone can copy: its cause may be any value, so it is left out.
 */
function withoutCause({ code, message, isVisible = false }: Failure): Failure {
  return { code, message, isVisible };
}
