/** The messages between the tabs of a browser that share a store. */

import type { Failure } from '../../basics/errors.js';
import type { Calls, HostEvent, Request } from '../requests/host.js';
import { storeName, type TabId, tabName } from './names.js';
import type { AckState, Numbered } from './reliable-channel.js';
import type { Settings } from './settings.js';

/**
 * Messages to all tabs. Tabs of all versions read `type` and `version`, so these never change.
 * Neither do the names in `names.ts`.
 */
export type Announcement =
  /** The sender leads: it has the store open (`ready`) or is opening it. */
  | {
      readonly type: 'leading';
      readonly version: number;
      readonly leader: TabId;
      readonly term: number;
      readonly ready: boolean;
      /** Whether its storage is failing, so that a tab which can store should take over. */
      readonly cannotStore: boolean;
      readonly settings: Settings;
    }
  /** The sender looks for the leader. */
  | { readonly type: 'seeking' }
  /** Tabs with a lower version must finish their calls and close the store. */
  | { readonly type: 'yield'; readonly version: number }
  /** The store was deleted from this device. */
  | { readonly type: 'forgotten' };

/** Messages of a joined follower to the leader, sent over a `ReliableChannel`. */
export type FollowerMessage =
  | { readonly type: 'call'; readonly id: number; readonly request: ForwardedRequest }
  | { readonly type: 'watch'; readonly prefixes: readonly string[] }
  | { readonly type: 'present'; readonly id: string; readonly value: Uint8Array | undefined };

/** Messages of the leader to a joined follower. They are sent over a `ReliableChannel`, too. */
export type LeaderMessage =
  | { readonly type: 'reply'; readonly id: number; readonly reply: unknown }
  | { readonly type: 'failure'; readonly id: number; readonly failure: Failure }
  | { readonly type: 'event'; readonly event: HostEvent };

/**
 * All messages to the leader. A tab repeats `join` until it is answered. A tab that joins again
 * within a term uses a new `joinId`.
 */
export type ToLeader = { readonly tab: TabId; readonly term: number } & (
  | {
      readonly type: 'join';
      readonly joinId: number;
      readonly watched: readonly string[];
      readonly wantsLead: boolean;
      readonly settings: Settings;
    }
  | (FollowerMessage & Numbered)
  | ({ readonly type: 'ping'; readonly wantsLead: boolean } & AckState)
  | { readonly type: 'leave' }
);

/** All messages to a follower. */
export type ToFollower = { readonly term: number } & (
  | { readonly type: 'joined'; readonly joinId: number; readonly opened: Calls['open']['reply'] }
  | (LeaderMessage & Numbered)
  | ({ readonly type: 'pong' } & AckState)
  /** The leader does not know the receiver, or believed it was gone. It has to join again. */
  | { readonly type: 'unknown' }
  /** Handover: the leader has closed the store, and the receiver should open it. */
  | { readonly type: 'handover'; readonly resumeFrom: string | undefined }
);

/** The calls that a follower sends to the leader. */
export type ForwardedRequest = Exclude<Request, { call: 'open' | 'configure' | 'watch' | 'present' | 'close' }>;

/** The BroadcastChannels between the tabs: one that all tabs receive, and one for each tab. */
export class TabChannel {
  readonly #store: string;
  readonly #broadcast: BroadcastChannel;
  readonly #inbox: BroadcastChannel;
  readonly #outgoing = new Map<TabId, BroadcastChannel>();

  constructor(
    store: string,
    tab: TabId,
    onAnnouncement: (message: Announcement) => void,
    onMessage: (message: ToLeader | ToFollower) => void,
  ) {
    this.#store = store;
    this.#broadcast = new BroadcastChannel(storeName(store));
    this.#broadcast.onmessage = ({ data }) => onAnnouncement(data);
    this.#inbox = new BroadcastChannel(tabName(store, tab));
    this.#inbox.onmessage = ({ data }) => onMessage(data);
  }

  announce(message: Announcement): void {
    this.#broadcast.postMessage(message);
  }

  send(tab: TabId, message: ToLeader | ToFollower): void {
    let channel = this.#outgoing.get(tab);
    if (!channel) {
      channel = new BroadcastChannel(tabName(this.#store, tab));
      this.#outgoing.set(tab, channel);
    }
    channel.postMessage(message);
  }

  /** Closes the channel to a tab. */
  disconnect(tab: TabId): void {
    this.#outgoing.get(tab)?.close();
    this.#outgoing.delete(tab);
  }

  close(): void {
    this.#broadcast.close();
    this.#inbox.close();
    for (const tab of [...this.#outgoing.keys()]) this.disconnect(tab);
  }
}
