/** The messages between the tabs of a browser that share a store. */

import type { Calls, Failure, HostEvent, Request } from '../engine/host.js';
import { storeName, type TabId, tabName } from './names.js';
import type { AckState, Numbered } from './reliable-channel.js';
import type { Settings } from './settings.js';

/**
 * The version of this protocol. Tabs with different versions cannot share a store, so old tabs of
 * an updated application have to be reloaded.
 */
export const TABS_VERSION = 8;

/** Messages to all tabs. */
export type Announcement =
  /** The sender leads: it has the store open (`ready`) or is opening it. */
  | {
      readonly say: 'leading';
      readonly version: number;
      readonly leader: TabId;
      readonly term: number;
      readonly ready: boolean;
      readonly settings: Settings;
    }
  /** The sender looks for the leader. */
  | { readonly say: 'seeking' }
  /** The store was deleted from this device. */
  | { readonly say: 'forgotten' };

/** Messages of a joined follower to the leader, sent over a `ReliableChannel`. */
export type FollowerSays =
  | { readonly say: 'ask'; readonly id: number; readonly request: Asked }
  | { readonly say: 'watch'; readonly prefixes: readonly string[] }
  | { readonly say: 'present'; readonly id: string; readonly value: Uint8Array | undefined };

/** Messages of the leader to a joined follower. They are sent over a `ReliableChannel`, too. */
export type LeaderSays =
  | { readonly say: 'reply'; readonly id: number; readonly reply: unknown }
  | { readonly say: 'failure'; readonly id: number; readonly failure: Failure }
  | { readonly say: 'event'; readonly event: HostEvent };

/**
 * All messages to the leader. A tab repeats `join` until it is answered. A tab that joins again
 * within a term uses a new `joinId`.
 */
export type ToLeader = { readonly tab: TabId; readonly term: number } & (
  | {
      readonly say: 'join';
      readonly joinId: number;
      readonly watched: readonly string[];
      readonly visible: boolean;
      readonly settings: Settings;
    }
  | (FollowerSays & Numbered)
  | ({ readonly say: 'ping'; readonly visible: boolean } & AckState)
  | { readonly say: 'leave' }
);

/** All messages to a follower. */
export type ToFollower = { readonly term: number } & (
  | { readonly say: 'joined'; readonly joinId: number; readonly opened: Calls['open']['reply'] }
  | (LeaderSays & Numbered)
  | ({ readonly say: 'pong' } & AckState)
  /** The leader does not know the receiver, or believed it was gone. It has to join again. */
  | { readonly say: 'unknown' }
  /** Handover: the leader has closed the store, and the receiver should open it. */
  | { readonly say: 'handover'; readonly resumeFrom: string | undefined }
);

/** The calls that a follower sends to the leader. */
export type Asked = Exclude<Request, { call: 'open' | 'configure' | 'watch' | 'present' | 'close' }>;

/** The channels between the tabs: one that all tabs receive, and one for each tab. */
export class Mailbox {
  readonly #store: string;
  readonly #all: BroadcastChannel;
  readonly #own: BroadcastChannel;
  readonly #others = new Map<TabId, BroadcastChannel>();

  constructor(
    store: string,
    tab: TabId,
    hear: (message: Announcement) => void,
    receive: (message: ToLeader | ToFollower) => void,
  ) {
    this.#store = store;
    this.#all = new BroadcastChannel(storeName(store));
    this.#all.onmessage = ({ data }) => hear(data);
    this.#own = new BroadcastChannel(tabName(store, tab));
    this.#own.onmessage = ({ data }) => receive(data);
  }

  announce(message: Announcement): void {
    this.#all.postMessage(message);
  }

  send(tab: TabId, message: ToLeader | ToFollower): void {
    let channel = this.#others.get(tab);
    if (!channel) {
      channel = new BroadcastChannel(tabName(this.#store, tab));
      this.#others.set(tab, channel);
    }
    channel.postMessage(message);
  }

  /** Closes the channel to a tab. */
  forget(tab: TabId): void {
    this.#others.get(tab)?.close();
    this.#others.delete(tab);
  }

  close(): void {
    this.#all.close();
    this.#own.close();
    for (const tab of [...this.#others.keys()]) this.forget(tab);
  }
}
