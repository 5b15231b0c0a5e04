/**
 * The interface between the facade and the engine: requests, replies and events. All are plain
 * values that structured clone can copy, so the engine may run in this thread (`local-host.ts`), in
 * another tab or in a worker.
 *
 * Values are bytes here. The facade encodes and decodes them, so each tab does that work for its
 * own calls.
 */

import type { PackedValues } from '../codec/packed-values.js';
import type { ErrorCode } from '../errors.js';
import type { CacheOptions, CheckedIceServer, StorageOption } from '../options.js';
import type { SharedOptions } from '../tabs/settings.js';
import type { Limits } from './limits.js';

/** Where the data is stored, which members are connected, and why something does not work. */
export interface Status {
  /** Whether this tab runs the engine (`leader`) or another tab of the browser profile does. */
  readonly role: 'leader' | 'follower';
  /**
   * The best path to any member. `offline`: none can be reached. `connecting`: a relay is being
   * tried. `relayed`: connected through a relay, or reachable at one. `direct`: connected to at
   * least one member without a relay.
   */
  readonly network: 'offline' | 'connecting' | 'relayed' | 'direct';
  /** The members that are connected and exchange data. */
  readonly peers: readonly PeerStatus[];
  readonly storage: StorageStatus;
  /** The relays, in the order in which they were given, then those that their cluster named. */
  readonly relays: readonly RelayStatus[];
  /**
   * The encrypted copies at relays. They bring members up to date who are never online together.
   * Relays that are known to keep none are left out.
   */
  readonly mailboxes: readonly MailboxStatus[];
  /**
   * This device's writes that are not durable yet, or that no mailbox holds. Without mailboxes,
   * only durability counts. Until a mailbox has been read, writes that were only sent to other
   * members may be left out.
   */
  readonly pending: number;
  /** How often each protective limit was reached since the leading tab opened the store. */
  readonly refused: Refusals;
}

/**
 * How often each protective limit was reached. A few refusals are normal; many are a sign of a
 * misbehaving member or stranger.
 */
export interface Refusals {
  /**
   * Connections that were refused because 32 members were linked already, or 16 other connections
   * were still in their handshake.
   */
  readonly connections: number;
  /** Connections whose other side did not prove in the handshake that it is a member. */
  readonly unauthenticated: number;
  /** Connections that were closed because the other side opened one stream too many. */
  readonly streams: number;
  /** Frames that were too long or invalid, or that acknowledged frames which were never sent. */
  readonly frames: number;
  /**
   * How often reading from a member was paused because it exceeded the rate limit of 2,000 frames
   * or 64 MB per second.
   */
  readonly throttled: number;
  /** Invalid gossip messages. */
  readonly messages: number;
  /**
   * Gossip messages that were dropped because a member exceeded its rate limit: 20,000 messages, 16
   * MB or 1,000 presence messages per second. Writes among them arrive later, by a session.
   */
  readonly rateLimited: number;
  /** Tabs that are not shown as present because 256 others were known. */
  readonly presences: number;
  /**
   * Transactions that arrived before those they depend on and were dropped because too many others
   * were waiting. They arrive again, by a session.
   */
  readonly transactions: number;
  /** Members that were given up because they could not be reached. */
  readonly members: number;
}

export interface PeerStatus {
  /** The member's network id, new each time it opens the store. */
  readonly id: string;
  /**
   * Whether the data passes a relay, a TURN server or neither. A large transfer also passes the
   * relay while that is faster.
   */
  readonly path: 'relayed' | 'turn' | 'direct';
  /** Set while the peer does not answer. It leaves the list after some ten seconds. */
  readonly unresponsive?: true;
  /** For a relayed connection: what prevents a direct one, or that one is being tried. */
  readonly relayedBecause?: string;
  /** The last round trip in milliseconds; `undefined` until the first is measured. */
  readonly rttMs?: number;
  /**
   * Whether this replica and the peer are known to hold the same data, and neither has values still
   * to fetch.
   */
  readonly inSync: boolean;
  /** Bytes of data received from the peer over this link, without protocol overhead. */
  readonly bytesIn: number;
  /** Bytes of data sent to the peer over this link, without protocol overhead. */
  readonly bytesOut: number;
}

export interface StorageStatus {
  /** Where the data is. `memory`: it is lost when the store is closed, unless a peer has it. */
  readonly kind: 'memory' | 'indexeddb' | 'file';
  /**
   * Why nothing can be stored at present; or why the data is in memory although that was not asked
   * for; or that no tab can reach the stored data, in which case calls wait until one can.
   */
  readonly problem?: string;
  /** If the stored data was gone when the store was opened: the cause and the consequences. */
  readonly lost?: string;
  /** Whether the browser has promised not to evict the data when the disk is full. */
  readonly persisted: boolean;
  /** Bytes of all keys and of the values that `get` returns for them. */
  readonly usedBytes: number;
  /**
   * The number of values that are still to be fetched from other members, if there are any. Their
   * keys are here, and reads of them wait.
   */
  readonly missing?: number;
  /** Writes that are visible but not durable yet. Absent if there are none. */
  readonly unsaved?: number;
  /** The site's storage quota in bytes, if the browser reports it. */
  readonly quotaBytes?: number;
}

export interface RelayStatus {
  /** Set while a connected relay does not answer, and a new connection is being tried. */
  readonly unresponsive?: true;
  /** The relay's address, as it was given. */
  readonly address: string;
  /** `waiting`: the last attempt failed, and another one follows after a pause. */
  readonly state: 'connecting' | 'connected' | 'waiting';
  /** Why there is no connection. */
  readonly error?: string;
  /**
   * By how many milliseconds the relay's clock is ahead of this device's (negative: behind), if
   * they differ by more than 90 minutes. Members connect all the same. But displayed times are
   * wrong, and invitations may expire at the wrong time.
   */
  readonly clockAheadMs?: number;
}

/** The copy of a store at a relay, which cannot read it. */
export interface MailboxStatus {
  /** The relay's address, as it was given. */
  readonly relay: string;
  /**
   * `reading`: the copy has not been read yet. `saved`: it contains everything that is here.
   * `saving`: some writes are on the way. `waiting`: the relay cannot be reached or has refused a
   * request; another attempt follows after a pause.
   */
  readonly state: 'reading' | 'saved' | 'saving' | 'waiting';
  /** Why the relay does not accept data at present. */
  readonly error?: string;
}

/**
 * The bytes of a value. `null`: neither this device's storage nor any connected member has them.
 */
export type ValueBytes = Uint8Array | null;

/** The presence of one tab: its id and the encoded value that it publishes. */
export type PresenceEntry = readonly [id: string, value: Uint8Array];

/**
 * The dots of the siblings that a caller has read, as opaque bytes to pass back when writing. It
 * survives structured clone and storage.
 */
export type Context = Uint8Array;

/**
 * Writes as columns of equal length, so that a batch crosses in one call and without an object for
 * each key.
 */
export interface Writes {
  readonly keys: readonly string[];
  /** `null` deletes; a number is added to a counter. */
  readonly values: readonly (Uint8Array | number | null)[] | PackedValues;
  /** `undefined`, or no column: supersede the values that are there when the write is made. */
  readonly contexts?: readonly (Context | undefined)[];
}

/**
 * The reads of a transaction, as columns of equal length. The transaction is committed only if none
 * of these keys has changed since.
 */
export interface ReadSet {
  readonly keys: readonly string[];
  readonly contexts: readonly Context[];
}

/** A range of keys, in order of their code points. */
export interface ScanRequest {
  readonly prefix?: string;
  readonly gte?: string;
  readonly gt?: string;
  readonly lte?: string;
  readonly lt?: string;
  readonly reverse?: boolean;
  readonly limit?: number;
  /** Whether to return values as well as keys. */
  readonly values: boolean;
  /** Only keys with concurrent values. */
  readonly conflicts?: boolean;
  /** Whether the whole range is wanted at once, in large pages. */
  readonly bulk?: boolean;
  /** Only keys that existed when the first page was read: its `began`. */
  readonly began?: string;
}

/**
 * Identifies a write, so that it can be retried: a write that was executed but not answered is sent
 * again under the same id, and is not executed twice.
 */
export interface RequestId {
  /** The tab that makes the call: a random number. */
  readonly caller: number;
  /** The number of the write among those of the caller, from 1. */
  readonly n: number;
}

/** One page of a range: as many keys as are sent at once, all read at one moment. */
export interface Page {
  readonly keys: readonly string[];
  /** The values of these keys. Empty if they were not asked for. */
  readonly values: readonly ValueBytes[];
  /** Of keys in conflict, the siblings beside the winner. Only in `bulk` pages. */
  readonly siblings: readonly OtherSiblings[];
  /** The key after which the next page begins; `undefined` on the last page. */
  readonly next?: string;
  /** To be passed back in the requests for further pages. */
  readonly began?: string;
  /** The revision of the store that the page shows. See `ChangedEvent`. */
  readonly revision: number;
}

/** A key in conflict, and the values of its siblings beside the winner. */
export type OtherSiblings = readonly [key: string, values: readonly ValueBytes[]];

/** A sibling as the engine returns it; see `Sibling` for the fields. */
export interface EncodedSibling {
  readonly value: ValueBytes;
  readonly by: string;
  readonly at: number;
}

/** All requests, each with its reply. */
export interface Calls {
  /** The first request, made once. Fails if an option is invalid or the engine cannot be loaded. */
  open: {
    request: {
      name: string;
      /**
       * The store secret, for a store that is new here or that must be the one with this secret.
       */
      secret?: Uint8Array | undefined;
      /** The store id that follows from `secret`. */
      store?: string | undefined;
      /** `undefined`: the relays that the store was last opened with. */
      relays?: readonly string[] | undefined;
      ice?: readonly CheckedIceServer[] | undefined;
      storage: StorageOption;
      /** Limits on the values that are held in memory, for a store that is on the disk, too. */
      cache?: CacheOptions | undefined;
      /** Whether relays may keep encrypted copies. Default: `true`. */
      mailbox?: boolean | undefined;
      /**
       * Whether to take the store over from a tab that may still have it open. That tab can no
       * longer write afterwards.
       */
      takesOver?: boolean;
      /**
       * The last event of the previous opening, as its `close` returned it. This opening continues
       * under the same author.
       */
      resumeFrom?: string | undefined;
      /** Why the store is in memory although that was not asked for. */
      problem?: string | undefined;
    };
    /** `store`: the store's id, the same for all members. `me`: see `GossipStore.me`. */
    reply: {
      store: string;
      me: string;
      limits: Limits;
      status: Status;
      size: number;
      presences: readonly PresenceEntry[];
    };
  };
  /**
   * Changes options that all tabs share. The store is reopened with them, unless it is in memory
   * only.
   */
  configure: { request: SharedOptions; reply: undefined };
  /**
   * Commits one transaction; the reply comes when it is durable. Later reads see the writes, even
   * before the reply. Fails with `TransactionConflict` and writes nothing if an expected key has
   * changed since it was read.
   */
  transact: {
    request: Writes & { readonly expected?: ReadSet; readonly requestId?: RequestId | undefined };
    /** A revision that includes the writes. See `ChangedEvent`. */
    reply: number;
  };
  /** Deletes every key; replies as `transact` does. */
  clear: { request: { readonly requestId?: RequestId | undefined }; reply: number };
  /** The status after all earlier calls. */
  status: { request: object; reply: Status };
  get: { request: { keys: readonly string[] }; reply: readonly (ValueBytes | undefined)[] };
  has: { request: { key: string }; reply: boolean };
  /** All siblings of a key, with the winner first. */
  siblings: { request: { key: string }; reply: { values: readonly EncodedSibling[]; context: Context } };
  scan: { request: ScanRequest; reply: Page };
  /** Makes an invitation; `expires` is in seconds since 1970. */
  invite: { request: { expires?: number | undefined }; reply: string };
  /** Deletes the copies at the relays. */
  eraseMailbox: { request: object; reply: undefined };
  /** Exports the whole replica as the bytes of a file. */
  export: { request: object; reply: Uint8Array<ArrayBuffer> };
  /** Merges an exported file, as if a peer had sent it. The reply comes when that is durable. */
  import: { request: { file: Uint8Array }; reply: number };
  /** Publishes this tab's presence until the next call. `undefined` withdraws it. */
  present: { request: { id: string; value: Uint8Array | undefined }; reply: undefined };
  /** Sets the prefixes under which `changed` events carry values. Replaces the earlier prefixes. */
  watch: { request: { prefixes: readonly string[] }; reply: undefined };
  /**
   * The last request. All pending calls are answered first. The reply is the store's last event,
   * from which one next opening can continue; see `resumeFrom`.
   */
  close: { request: object; reply: string | undefined };
}

export type Call = keyof Calls;
export type Request = { [C in Call]: { readonly call: C } & Calls[C]['request'] }[Call];
export type Reply<R extends Request> = Calls[R['call']]['reply'];

/**
 * The error with which `call` rejects. A plain object, because an `Error` loses its `code` in
 * structured clone.
 */
export interface Failure {
  /**
   * `StorageRefused`: the store cannot be stored here. The caller keeps it in memory instead, so
   * the application never gets this code.
   */
  readonly code: ErrorCode | 'StorageRefused';
  readonly message: string;
  readonly cause?: unknown;
}

/**
 * Changes of one transaction or session, which become visible together: the current and the
 * previous value of each key. Columns of equal length.
 */
export interface ChangedEvent {
  readonly event: 'changed';
  /**
   * How often the visible data has changed, including these changes, since the leading tab opened
   * the store. Data with a revision that is not lower includes them.
   */
  readonly revision: number;
  /** Only keys under a watched prefix. */
  readonly keys: readonly string[];
  readonly values: readonly (ValueBytes | undefined)[];
  readonly previous: readonly (ValueBytes | undefined)[];
  readonly origins: readonly ('local' | 'remote')[];
  /** The writer and the time of each value; `undefined` for deletions. See `Change`. */
  readonly by: readonly (string | undefined)[];
  readonly at: readonly (number | undefined)[];
  /** Of watched keys in conflict, the siblings beside the winner. */
  readonly siblings: readonly OtherSiblings[];
  /** All changed keys that have concurrent values, watched or not. */
  readonly conflicts: readonly string[];
  /** The number of keys after the change. */
  readonly size: number;
}

/** The ids of all present tabs, including this one, and the presences that have changed. */
export interface PresenceEvent {
  readonly event: 'presence';
  /** The id under which the engine announces the tabs that it hosts, if there is an engine. */
  readonly home?: string | undefined;
  readonly present: readonly string[];
  readonly changed: readonly PresenceEntry[];
}

export type HostEvent =
  | ChangedEvent
  | { readonly event: 'size'; readonly size: number }
  /** Another tab leads now. Changes may have been missed, and revisions are counted anew. */
  | { readonly event: 'reopened' }
  | { readonly event: 'status'; readonly status: Status }
  | PresenceEvent
  /** Progress of a first sync or a catch-up. */
  | { readonly event: 'progress'; readonly peer: string; readonly done: number; readonly expected: number }
  /** An error that belongs to no pending call. */
  | { readonly event: 'error'; readonly failure: Failure };

export interface StoreHost {
  /** Whether the host was open and has ended: it was closed, or its engine has stopped. */
  readonly hasEnded: boolean;
  /** Requests are executed in the order in which they are made. Rejects with a `Failure`. */
  call<R extends Request>(request: R): Promise<Reply<R>>;
  /**
   * Calls `listener` with each event, in order, until the returned function is called. Listeners
   * must not throw.
   */
  subscribe(listener: (event: HostEvent) => void): () => void;
}

/** An invitation as the engine returns it. `expires` is in seconds since 1970. */
export interface DecodedInvitation {
  readonly name: string;
  readonly secret: Uint8Array;
  readonly relays: readonly string[];
  readonly expires: number | undefined;
}
