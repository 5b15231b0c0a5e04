/**
 * The declarations of the bindings that wasm-bindgen generates from `wasm/src`. They are written by
 * hand because wasm-bindgen declares plain objects as `any`, and so that the facade can be
 * type-checked before the wasm is built.
 */
import type {
  Calls,
  Context,
  DecodedInvitation,
  HostEvent,
  Page,
  PresenceEntry,
  ScanRequest,
  Status,
  ValueBytes,
} from './engine/host.js';
import type { Limits } from './engine/limits.js';

/** Starts the engine. A `Response` is compiled while it arrives. */
export default function init(options: {
  module_or_path: BufferSource | WebAssembly.Module | Response;
}): Promise<unknown>;

/**
 * Calls `listener` once with the panic message if a development build of the engine panics. No
 * binding may be called after that.
 */
export function onPanic(listener: (message: string) => void): void;

export function limits(): Limits;

/**
 * Parses an invitation. `now` is in seconds since 1970; an invitation that has expired by then is
 * rejected.
 */
export function readInvitation(invitation: string, now: number): DecodedInvitation;

/** Returns the id of the store that has this secret. */
export function storeOf(secret: Uint8Array): string;

/**
 * Reads as much as possible of a store that does not open. `undefined` if nothing is stored under
 * the name.
 */
export function rescue(
  name: string,
): Promise<{ file: Uint8Array<ArrayBuffer>; values: number; leftOut: string[] } | undefined>;

/**
 * The events of the engine: those of its host, except that changes of the status and of presences
 * carry no data. The host reads that when it needs it.
 */
export type WasmStoreEvent =
  | Exclude<HostEvent, { event: 'status' | 'presence' }>
  | { readonly event: 'statusChanged' }
  | { readonly event: 'presenceChanged' };

/** `recoveryInvitation`: the recovery invitation of the store, if there is one. */
type WasmStoreOptions = Calls['open']['request'] & { readonly recoveryInvitation?: string | undefined };

/**
 * An open store. Every method may throw, and every promise may reject with, an `Error` that has a
 * `code`.
 */
/** A map from byte keys to byte records, in the order of the keys. */
export interface RecordStore {
  /**
   * Returns records after a key, or from the first one: at least one if there are any, and about as
   * many bytes as asked for.
   */
  read(after: Uint8Array | undefined, bytes: number): Promise<[key: Uint8Array, record: Uint8Array][]>;
  /** Returns the last record whose key is at most `upto`. */
  last(upto: Uint8Array): Promise<[key: Uint8Array, record: Uint8Array] | undefined>;
  /**
   * Writes all records, or none; `undefined` deletes one. Resolves when they survive a crash of the
   * machine. If there is a record under the key `guard`, writes nothing and returns `false`.
   */
  write(
    guard: Uint8Array | undefined,
    keys: readonly Uint8Array[],
    records: readonly (Uint8Array | undefined)[],
  ): Promise<boolean>;
  close(): void;
}

export class WasmStore {
  private constructor();
  static open(options: WasmStoreOptions, listener: (event: WasmStoreEvent) => void): WasmStore;
  /**
   * Opens a store in IndexedDB. If `superseded` is aborted before it is open, it rejects with
   * `Superseded` and starts no further write.
   */
  static openStored(
    options: WasmStoreOptions,
    takesOver: boolean,
    superseded: AbortSignal,
    listener: (event: WasmStoreEvent) => void,
  ): Promise<WasmStore>;
  /** Opens a store whose records JavaScript keeps. Otherwise as `openStored`. */
  static openRecords(
    options: WasmStoreOptions,
    records: RecordStore,
    listener: (event: WasmStoreEvent) => void,
  ): Promise<WasmStore>;
  /**
   * Resolves when all entries are loaded; `undefined` if they already are. Before that, only
   * `size`, `id`, `status`, `watch`, `getEarly`, `supersede` and `free` may be called.
   */
  readonly loaded: Promise<undefined> | undefined;
  /** Reads one key while the store is still loading. Valid only until the first write. */
  getEarly(key: string): Promise<Uint8Array | undefined>;
  /**
   * Reads and updates the encrypted copies at the relays until the store is closed. `post` sends
   * bytes to a URL and resolves to the answer, or rejects with an error that may have a `status`.
   */
  keepMailboxes(post: (url: string, body: Uint8Array<ArrayBuffer>, bytesMax: number) => Promise<Uint8Array>): void;
  /** Uploads at once. Resolves when each copy is complete or has failed. */
  flushMailboxes(): Promise<undefined>;
  /** Deletes the copies at the relays, and uploads no new ones. */
  eraseMailboxes(): Promise<undefined>;
  /** Requests that upload missing events, for a page that is being closed. */
  lastRequests(): [url: string, body: Uint8Array<ArrayBuffer>][];
  readonly size: number;
  readonly me: string;
  /** How often the visible data has changed since the store was opened. */
  readonly revision: number;
  /**
   * If the stored data was gone when the store was opened: the cause and the consequences.
   */
  readonly lost: string | undefined;
  /** The store's id, the same for all members. */
  readonly id: string;
  status(): Status;
  watch(prefixes: readonly string[]): void;
  /** This and the following methods return `undefined` if the write is durable at once. */
  transact(
    keys: readonly string[],
    values: readonly (Uint8Array | number | null)[],
    contexts: readonly (Context | undefined)[] | undefined,
    caller: number | undefined,
    n: number | undefined,
  ): Promise<undefined> | undefined;
  transactIf(
    expected: readonly [keys: readonly string[], contexts: readonly Context[]],
    keys: readonly string[],
    values: readonly (Uint8Array | number | null)[],
    contexts: readonly (Context | undefined)[] | undefined,
    caller: number | undefined,
    n: number | undefined,
  ): Promise<undefined> | undefined;
  put(
    key: string,
    value: Uint8Array,
    caller: number | undefined,
    n: number | undefined,
  ): Promise<undefined> | undefined;
  transactPacked(
    keys: string,
    units: Uint32Array,
    bytes: Uint8Array,
    lengths: Int32Array,
    caller: number | undefined,
    n: number | undefined,
  ): Promise<undefined> | undefined;
  clear(caller: number | undefined, n: number | undefined): Promise<undefined> | undefined;
  /**
   * This and the following methods return a promise if values must be read from the storage first.
   */
  get(key: string): ValueBytes | undefined | Promise<ValueBytes | undefined>;
  has(key: string): boolean;
  getMany(keys: readonly string[]): Calls['get']['reply'] | Promise<Calls['get']['reply']>;
  siblings(key: string): Calls['siblings']['reply'] | Promise<Calls['siblings']['reply']>;
  scan(range: ScanRequest): Page | Promise<Page>;
  invite(expires: number | undefined): string;
  exportFile(): Promise<Uint8Array<ArrayBuffer>>;
  importFile(file: Uint8Array): Promise<undefined>;
  present(id: string, value: Uint8Array | undefined): void;
  recall(ids: readonly string[], values: readonly Uint8Array[], former: string | undefined): void;
  presences(since: number): { home: string; changes: number; present: string[]; changed: PresenceEntry[] };
  lastEvent(): string | undefined;
  networkChanged(): void;
  connect(other: WasmStore): () => void;
  supersede(): void;
  close(): Promise<undefined>;
  free(): void;
}
