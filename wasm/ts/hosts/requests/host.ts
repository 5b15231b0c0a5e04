/**
 * The interface between the facade and the engine: requests, replies and events. All are plain
 * values that structured clone can copy, so the engine may run in this thread
 * (`hosts/engine/local-host.ts`), in another tab or in a worker.
 *
 * Values are bytes here. The facade encodes and decodes them, so each tab does that work for its
 * own calls.
 */

import type { Failure } from '../../basics/errors.js';
import type { Environment } from '../../basics/platform/environment.js';
import type { IceProvider } from '../../data/ice.js';
import type { SharedOptions, TokenProvider } from '../../data/options.js';
import type {
  AccountCall,
  CatchUp,
  Changes,
  DotRange,
  EncodedDocument,
  EncodedRow,
  EncodedSiblings,
  EngineEvent,
  Exported,
  InvitationReport,
  Limits,
  MemberChange,
  MemberList,
  Page,
  PresenceEntry,
  RecordedFields,
  RestoreOutcome,
  RowColumn,
  RowQueryRequest,
  ScanRequest,
  Status,
  StoreOptions,
  TracedMessage,
  ValueBytes,
  WriteOutcome,
  WriteRequest,
} from '../../gossipstore.js';
import { everything, ofCollection, ofKey, ofKeys, ofPrefix, ofQuery, ofRow, ofWrite, type Scope } from './scope.js';

/**
 * The version of the messages between tabs, which carry these requests, replies and events. Tabs
 * with different versions cannot share a store, so the newer one takes it over.
 * `wasm/tests/tabs-version.test.ts` fails if a message has changed without it. A new format of the
 * disk raises it, too, because an older tab could not lead that store.
 */
export const TABS_VERSION = 48;

import type { Place } from '../directory/place.js';

/** A query, with the conditions that need the texts or the marks of this device. */
export interface RowRequest extends RowQueryRequest {
  readonly search?: [words: string, strings: RowColumn[], documents: string[]] | undefined;
  readonly since?: { readonly mark: string; readonly exceptMine: boolean } | undefined;
}

/** Returns whether only the engine can tell which rows a query selects. */
export function hasLocalConditions({ search, since }: RowRequest): boolean {
  return search !== undefined || since !== undefined;
}

/** The first rows of a query, all read at one moment. */
export interface RowPage {
  rows: EncodedRow[];
  /** The position of the last row that the offset has skipped. */
  skipped?: string;
  /** The last position that the page covers, unless it reaches the end of the range. */
  last?: string | undefined;
  count: number;
  /** Each encoded value, with its number of rows. */
  groups?: [value: Uint8Array, count: number][];
  /** An encoded array: for each row its id and its values. Those that are no texts are encoded. */
  values?: Uint8Array;
  /** How many searched documents lack their texts. The page is void then; see `texts`. */
  missing?: number;
  /** The revision of the store that the page shows. See `Changes`. */
  revision: number;
}

/**
 * The dots of the siblings that a caller has read, as opaque bytes to pass back when writing. It
 * survives structured clone and storage.
 */
export type Context = Uint8Array;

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

/**
 * The reply to `write`. If the request has an id, an `executed` event brings the undo record
 * instead, because the leader may end between storing the write and replying.
 */
export type WriteReply = WriteOutcome;

/** The settings that a simulated network gives one of its stores. */
export interface Simulation {
  /** 32 bytes, from which the engine draws its random numbers. */
  readonly seed: Uint8Array;
  readonly environment: Environment;
  /** Runs the network until a promise settles. */
  run<T>(promise: Promise<T>): Promise<T>;
}

/** A tab's sources of credentials, and the only relays that may see its tokens. */
export interface Admission {
  readonly iceProvider?: IceProvider | undefined;
  readonly token?: TokenProvider | undefined;
  readonly relays?: readonly string[] | undefined;
}

interface PageOptions {
  /** Set only by views: whether this is the first page, which the next opening shows at once. */
  readonly isFirstPage?: boolean;
}

/** All requests, each with its reply. */
export interface Calls {
  /** The first request, made once. Fails if an option is invalid or the engine cannot be loaded. */
  open: {
    request: Omit<StoreOptions, 'recoveryCopy' | 'needsToken'> & {
      /** The store id of `invitation`. */
      store?: string | undefined;
      /** The name that the application sees, if that is another. */
      label?: string | undefined;
      storage: Place;
      /** Whether relays may keep encrypted copies. Default: as stored. */
      mailbox?: boolean | undefined;
      token?: TokenProvider | undefined;
      iceProvider?: IceProvider | undefined;
      /** Whether the store is opened only to look at its state, and so stays offline. */
      isInspection?: boolean | undefined;
      /** See `EngineSettings`. */
      isInPassing?: boolean | undefined;
      isExisting?: boolean | undefined;
      defaultConnection?: StoreOptions['connection'];
      /**
       * Whether to take the store over from a tab that may still have it open. That tab can no
       * longer write afterwards.
       */
      takesOver?: boolean;
      /** The identity of the database that this tab has had open. No other is opened or created. */
      database?: string | undefined;
      /** Why the store is in memory although that was not asked for. */
      problem?: string | undefined;
      /** Set for a store on a simulated network. */
      simulation?: Simulation | undefined;
    };
    /** `store`: the store's id, the same for all members. `me`: see `GossipStore.me`. */
    reply: {
      store: string;
      me: string;
      /** The identity of the database, for a store in IndexedDB. */
      database?: string | undefined;
      /** See `StoredSettings`. */
      hasAppSecret: boolean;
      /** See the function of this name. Always true for an opening by the application. */
      areSettingsKnown: boolean;
      limits: Limits;
      status: Status;
      size: number;
      /** The revision of the last `changed` event. */
      revision: number;
      presences: readonly PresenceEntry[];
      members: MemberList;
    };
  };
  /**
   * Takes the checked options of a later opening. Tabs reopen the store if those change its
   * settings, and reply after that. Any other host takes only the token.
   */
  configure: { request: SharedOptions & Admission; reply: undefined };
  /**
   * Commits one transaction; the reply comes when it is durable. Later reads see the writes, even
   * before the reply. Fails with `TransactionConflict` and writes nothing if an expected key has
   * changed since it was read. Requests of one turn that are not atomic are sent together if they
   * have the same `undoStep`.
   */
  write: {
    request: WriteRequest & { readonly undoStep?: number | undefined; readonly requestId?: RequestId | undefined };
    reply: WriteReply;
  };
  /** Deletes every key; replies as `write` does. */
  clear: { request: { readonly requestId?: RequestId | undefined }; reply: WriteReply };
  /** The status after all earlier calls. */
  status: { request: object; reply: Status };
  get: { request: { keys: readonly string[] }; reply: readonly (ValueBytes | undefined)[] };
  has: { request: { key: string }; reply: boolean };
  /**
   * All siblings of a key, with the winner first. Other reads are answered when their result is
   * durable. One that `isExpected` by a later `write` need not wait for that.
   */
  siblings: { request: { key: string; isExpected?: boolean }; reply: EncodedSiblings };
  /** The changes under a prefix since a snapshot, and since the changes `keys` after that. */
  catchUp: {
    request: { prefix: string; snapshot?: Uint8Array; keys: readonly string[]; versions: readonly number[] };
    reply: CatchUp;
  };
  scan: { request: ScanRequest & PageOptions; reply: Page };
  /** Reads rows. `isExpected` as in `siblings`. */
  query: { request: RowRequest & PageOptions & { isExpected?: boolean }; reply: RowPage };
  /**
   * Supplies the plain texts of documents, for searches. The reply has the id and then the version
   * of each of the next documents without a text.
   */
  texts: {
    request: {
      collection: string;
      field: string;
      texts: readonly (readonly [id: string, version: string, text: string])[];
    };
    reply: readonly string[];
  };
  /** See `GossipStore.mark`. */
  mark: { request: object; reply: string };
  /** The ids of the rows with a value or a file of this device that has no copy yet. */
  unsent: { request: { collection: string }; reply: readonly string[] };
  /** The updates of a document, without the bytes of those that are `known`. */
  document: { request: { collection: string; id: string; field: string; known: string[] }; reply: EncodedDocument };
  /** When the value of a key, or the row with this head, expires. */
  expiry: { request: { key: string }; reply: number | undefined };
  /** The version vector. */
  vector: { request: object; reply: readonly DotRange[] };
  /** The live dots of a key. */
  dots: { request: { key: string }; reply: readonly DotRange[] };
  /** The names of the collections that have entries. */
  collections: { request: object; reply: readonly string[] };
  /** Changes the membership log. The reply to `invite` is the invitation. */
  changeMembers: { request: { change: MemberChange }; reply: string | InvitationReport };
  /** A call of `/account`, which knows the type of each reply. It may be repeated. */
  account: { request: { account: AccountCall }; reply: unknown };
  /** Takes these options of a tab or an opening that has found the store open. */
  introduce: { request: Pick<StoreOptions, 'invitation' | 'memberName'>; reply: undefined };
  /** Switches the network off or on again. */
  setDisconnected: { request: { disconnected: boolean }; reply: undefined };
  /**
   * Reads all mailboxes. The reply is the reason if one could not be read after this call. Only
   * with `needsAll` does it wait for an unreachable relay when another one has answered.
   */
  refreshMailboxes: { request: { needsAll?: boolean }; reply: string | undefined };
  /** Uploads at once. The status in the reply ignores the writes that others make meanwhile. */
  flushMailboxes: { request: object; reply: Status | undefined };
  /** Completes the copies at `relays`, by default at all. It may be repeated. */
  fillMailboxes: { request: { relays?: string[] }; reply: undefined };
  /** Deletes the copies at the relays. */
  eraseMailbox: { request: { discard: boolean }; reply: undefined };
  /** Exports the whole replica. */
  export: { request: object; reply: Exported };
  /** Merges a snapshot, as if a peer had sent it. The reply comes when that is durable. */
  import: { request: { snapshot: Uint8Array }; reply: number };
  /** The state at which a restore begins. If a failover repeats that, the writes since stay. */
  beginRestore: { request: object; reply: string[] };
  /** Makes the store read like a snapshot. The reply comes when that is durable. */
  restore: {
    request: {
      snapshot: Uint8Array;
      keepsNew: boolean;
      fromOtherStore: boolean;
      began: string[];
      histories?: readonly RecordedFields[];
    };
    reply: RestoreOutcome & { revision: number };
  };
  /** Stores a chunk of a file. The reply is its hash. Like the next four, it may be repeated. */
  addChunk: { request: { reference: Uint8Array; chunk: number; bytes: Uint8Array }; reply: Uint8Array };
  /** Completes a file, given the hashes of its chunks. The reply is its own hash. */
  finishFile: { request: { reference: Uint8Array; hashes: Uint8Array }; reply: Uint8Array };
  /** Deletes the chunks of a file that could not be added. */
  abortFile: { request: { reference: Uint8Array }; reply: undefined };
  /** How many files any tab is adding. The status counts them only when their writes arrive. */
  addingFiles: { request: object; reply: number };
  /** Whether all bytes of a file are on this device. */
  hasFile: { request: { reference: Uint8Array }; reply: boolean };
  /**
   * Reads a chunk. It may wait long for a source, so `close` does not wait for it. `readId` is a
   * random number.
   */
  readChunk: {
    request: { readId: number; reference: Uint8Array; chunk: number; waits: boolean };
    reply: Uint8Array<ArrayBuffer>;
  };
  /** Ends a `readChunk` and its download, unless it has ended. */
  abortRead: { request: { readId: number }; reply: undefined };
  /** Publishes this tab's presence until the next call. `undefined` withdraws it. Never rejects. */
  present: { request: { id: string; value: Uint8Array | undefined }; reply: undefined };
  /**
   * Sets the prefixes under which `changed` events carry values, instead of the earlier ones. Never
   * rejects: a failure is an `error` event, unless the store has ended.
   */
  watch: { request: { prefixes: readonly string[] }; reply: undefined };
  /**
   * The last request. All pending calls are answered first. The reply is the store's last event,
   * from which one next opening can continue; see `resumeFrom`. The host ends with `reason`, by
   * default `Closed`. With a reason, a tab does not wait for the answers of its leader.
   */
  close: { request: { reason?: Failure }; reply: string | undefined };
}

interface CallRule<R> {
  /**
   * A `read` shows all earlier writes. A `write` needs a request id to be retried, while a `merge`
   * is idempotent. A `notice` never rejects, so that its caller need not wait.
   */
  readonly kind: 'read' | 'write' | 'merge' | 'notice' | 'control';
  /** Returns the data that a request depends on or changes. Default: none. */
  readonly scope?: (request: R) => Scope;
  /**
   * Returns whether later writes of its scope wait for the reply. A read is repeated when missing
   * values arrive, and after a failover, and would see those writes then.
   */
  readonly holdsWrites?: (request: R) => boolean;
  /** Returns whether the engine takes it while the store is loading. */
  readonly needsNoLoad?: (request: R) => boolean;
  /** It waits for the earlier requests of its scope, but later ones need not wait for it. */
  readonly mayBeOvertaken?: true;
  /** It may wait long for the network, so `close` does not wait for it. */
  readonly isSlow?: true;
}

/** For more keys, waiting until the store is loaded is as fast as reading them one by one. */
const KEYS_WHILE_LOADING_MAX = 16;

const always = () => true;

/** Views show later writes anyway, so typing does not wait for them. */
const isNoView = ({ isFirstPage }: PageOptions) => isFirstPage === undefined;

/** The rules of each call. Scheduler, outbox and host order calls by this table. */
const CALLS = {
  open: { kind: 'control' },
  configure: { kind: 'control' },
  write: { kind: 'write', scope: ofWrite },
  clear: { kind: 'write', scope: everything },
  status: { kind: 'control', scope: everything, mayBeOvertaken: true },
  get: {
    kind: 'read',
    scope: ofKeys,
    holdsWrites: always,
    needsNoLoad: ({ keys }) => keys.length <= KEYS_WHILE_LOADING_MAX,
  },
  has: { kind: 'read', scope: ofKey, holdsWrites: always, needsNoLoad: always },
  siblings: { kind: 'read', scope: ofKey, holdsWrites: always },
  catchUp: { kind: 'read', scope: ofPrefix },
  scan: { kind: 'read', scope: ofPrefix, holdsWrites: isNoView },
  // A scan can take many steps, so only the scheduler holds writes back for it.
  query: {
    kind: 'read',
    scope: ofQuery,
    holdsWrites: (query) => isNoView(query) && query.columns.length === 0 && !/count|groups/.test(query.select),
    needsNoLoad: (query) => !query.isDeclared && !hasLocalConditions(query),
  },
  texts: { kind: 'control' },
  mark: { kind: 'read', scope: everything },
  unsent: { kind: 'read', scope: ofCollection },
  // An open document is like a view.
  document: { kind: 'read', scope: ofRow, holdsWrites: ({ known }) => known.length === 0 },
  expiry: { kind: 'read', scope: ofKey, holdsWrites: always },
  vector: { kind: 'read', scope: everything },
  dots: { kind: 'read', scope: everything },
  collections: { kind: 'read', scope: everything },
  // A member that leaves first finishes its file writes.
  changeMembers: {
    kind: 'control',
    scope: ({ change }) => (typeof change === 'object' && 'leave' in change ? everything() : []),
  },
  account: { kind: 'control', isSlow: true },
  introduce: { kind: 'control' },
  setDisconnected: { kind: 'control' },
  refreshMailboxes: { kind: 'control', isSlow: true },
  flushMailboxes: { kind: 'control', isSlow: true },
  fillMailboxes: { kind: 'control', isSlow: true },
  eraseMailbox: { kind: 'control' },
  export: { kind: 'read', scope: everything },
  import: { kind: 'merge', scope: everything },
  beginRestore: { kind: 'read', scope: everything },
  restore: { kind: 'merge', scope: everything },
  addChunk: { kind: 'control' },
  finishFile: { kind: 'control' },
  abortFile: { kind: 'control' },
  addingFiles: { kind: 'control' },
  hasFile: { kind: 'control' },
  readChunk: { kind: 'control', isSlow: true },
  abortRead: { kind: 'control', isSlow: true },
  present: { kind: 'notice' },
  watch: { kind: 'notice', needsNoLoad: always },
  close: { kind: 'control', scope: everything },
} as const satisfies { [C in Call]: CallRule<Calls[C]['request']> };

export function ruleOf({ call }: Request): CallRule<Request> {
  return CALLS[call] as CallRule<Request>;
}

export function kindOf({ call }: Request): CallRule<never>['kind'] {
  return CALLS[call].kind;
}

export function scopeOf(request: Request): Scope {
  return ruleOf(request).scope?.(request) ?? [];
}

export function isNotice(request: Request): boolean {
  return kindOf(request) === 'notice';
}

/** Returns whether a request is a write. A transaction without operations only compares. */
export function isWrite(request: Request): request is RequestOf<CallOfKind<'write'>> {
  return request.call === 'write' ? request.operations.length > 0 : kindOf(request) === 'write';
}

/** Returns whether a request is of a kind that can change the data. */
export function mayWrite(request: Request): boolean {
  return kindOf(request) === 'write' || kindOf(request) === 'merge';
}

export type CallOfKind<K> = { [C in Call]: (typeof CALLS)[C]['kind'] extends K ? C : never }[Call];

export type Call = keyof Calls;
export type Request = { [C in Call]: { readonly call: C } & Calls[C]['request'] }[Call];
export type RequestOf<C extends Call> = Extract<Request, { call: C }>;
export type Reply<R extends Request> = Calls[R['call']]['reply'];

export type ChangedEvent = Changes & { readonly event: 'changed' };

/** The ids of all present tabs, including this one, and the presences that have changed. */
export interface PresenceEvent {
  readonly event: 'presence';
  /** The id under which the engine announces the tabs that it hosts, if there is an engine. */
  readonly host?: string | undefined;
  readonly present: readonly string[];
  readonly changed: readonly PresenceEntry[];
}

export type HostEvent =
  | ChangedEvent
  | { readonly event: 'size'; readonly size: number }
  /** Another tab leads now. Changes may have been missed, and revisions are counted anew. */
  | { readonly event: 'reopened'; readonly revision: number }
  /** The outcome of a `write` with this request id. It may not be durable yet. */
  | { readonly event: 'executed'; readonly requestId: RequestId; readonly undoRecord: Uint8Array }
  | { readonly event: 'status'; readonly status: Status }
  | { readonly event: 'trace'; readonly messages: readonly TracedMessage[] }
  | PresenceEvent
  | Extract<EngineEvent, { event: 'progress' | 'members' }>
  /** An error that belongs to no pending call. */
  | { readonly event: 'error'; readonly failure: Failure }
  /** The last event, after the final status. All pending and later calls fail with this reason. */
  | { readonly event: 'ended'; readonly failure: Failure };

export interface StoreHost {
  /** Why the host has ended. `undefined` before it is opened, and while it is open. */
  readonly endedBy: Failure | undefined;
  /** Requests are executed in the order in which they are made. Rejects with a `Failure`. */
  call<R extends Request>(request: R): Promise<Reply<R>>;
  /**
   * Calls `listener` with each event, in order, until the returned function is called. Listeners
   * must not throw.
   */
  subscribe(listener: (event: HostEvent) => void): () => void;
}
