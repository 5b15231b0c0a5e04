/** The options with which a store is opened, and their checks. */

import { bytesOf, classOf } from '../basics/built-in.js';
import { checkOptions, checkText, invalidOptions } from '../basics/check.js';
import { checkLimits } from '../basics/lru/limits.js';
import { locateWasm, type WasmSource } from '../basics/platform/wasm-source.js';
import { type CheckedIceServer, checkIceOption, type IceProvider, type IceServer } from './ice.js';
import { areSameRelays } from './relay-set.js';
import { ACCOUNT_PREFIX } from './values/account-names.js';
import { isLabel, LABEL_BYTES_MAX } from './values/label.js';
import { isPlainlyNotRandom } from './values/randomness.js';
import type { Schema } from './values/schema-types.js';

/**
 * Limits on the values that a store holds in memory. The same rules as for the limits of
 * `LRUCache`. At least one limit must be finite.
 */
export interface CacheOptions {
  /** The highest number of values: an integer from 1, or `Infinity` for no limit. */
  maxItems?: number | undefined;
  /** The highest total size of the values in bytes: from 1, or `Infinity` for no limit. */
  maxMemoryBytes?: number | undefined;
}

/** Options of every call that may be the first to need the engine. */
export interface EngineOptions {
  /**
   * The address of the engine's file `gossipstore_bg.wasm`, or the file itself. Needed only if a
   * bundler does not ship the file beside the package's JavaScript. Only the first call in a page
   * that loads the engine uses this option.
   */
  wasm?: WasmSource | undefined;
}

/** Where a store is kept. */
export type StorageOption = 'indexeddb' | 'memory' | { readonly directory: string };

/** The options of `GossipStore.open`: a store's relays, schema, storage and account. */
export interface OpenOptions<S extends Schema = Schema> extends EngineOptions {
  /** A result of `defineSchema`. It applies to this opening, and is not stored or sent. */
  schema?: S | undefined;
  /**
   * URLs of the relays through which members find each other, such as `ws://192.168.1.20:9091`. Use
   * two or three in production. A page on https needs `wss://`, except for relays on this device. A
   * multiaddress that ends in `/p2p/` and the relay's id also checks the relay's identity. With an
   * empty list the store stays on this device. Default: the relays that the store was last opened
   * with.
   */
  relays?: readonly string[] | undefined;
  /**
   * STUN and TURN servers, in the format of `RTCConfiguration.iceServers`. They help two browsers
   * behind routers to find a direct path. Default: the STUN servers of the relays, so that no third
   * party learns which members connect. With an empty list, only browsers in one local network
   * connect directly; elsewhere the data goes through the relay.
   *
   * For credentials that expire, pass a function, in every tab. It is called when the store opens
   * and every ten minutes. Stores that share a connection use the latest answer.
   */
  ice?: readonly IceServer[] | IceProvider | undefined;
  /**
   * The secret of a member, 32 random bytes, for applications with their own login. All devices
   * that pass it are one member. `open` opens its store of that name, also offline, so each name is
   * a different store; `join` joins as that member. It is stored and need not be passed again. By
   * default the device draws its own.
   */
  secret?: Uint8Array | undefined;
  /**
   * An `Account` of `@gossipstore/core/account`. The name then stands for a store of that account,
   * on all its devices. The account decides on `storage`, and gives the default for `relays`. Such
   * a store takes no `secret` and no `mailbox: false`, and remembers only its relays. In memory it
   * stays open as long as the account, with the settings of its first opening.
   */
  account?: AccountOption | undefined;
  /** The name that the other members see, up to 128 bytes. A member who has one keeps it. */
  memberName?: string | undefined;
  /**
   * Where this device stores the data. `indexeddb` (default): it survives reloads, and all tabs of
   * the browser share it. `memory`: it is lost when this tab closes, and the tab exchanges data
   * with others over the network only. Without a `secret` it is a new member each time, and takes
   * one use of its invitation. `{ directory }`: a folder for a Node process; this needs the npm
   * package `classic-level`.
   */
  storage?: StorageOption | undefined;
  /**
   * Limits on the values that are held in memory, 64 MiB by default. Beyond them the least recently
   * used values are evicted: they are on the disk only and are read from there when needed. Values
   * that are not on the disk yet count, but are never evicted; the same applies to all values if
   * `status.storage.kind` is `'memory'`. Keys, the metadata for each key, and values
   * of up to 36 bytes always stay in memory.
   */
  cache?: CacheOptions | undefined;
  /**
   * Which files this device keeps. By default, those that were used last, up to `maxBytes`: 256
   * MiB. Only files that a mailbox has just confirmed are evicted, so a device may exceed the
   * limit. A write that meets a full disk evicts files first. `'all'`: it fetches every file, and
   * evicts none.
   */
  files?: { maxBytes: number } | 'all' | undefined;
  /**
   * Whether the relays may keep encrypted copies of the store, so that members who are never online
   * together exchange their data. Relays cannot read the copies, but they learn when and from where
   * somebody visits the store. Default: the value that the store was last opened with, at first
   * `true`.
   */
  mailbox?: boolean | undefined;
  /**
   * For relays that admit only your users: returns a JSON Web Token of your backend or identity
   * provider. It is called again before the token expires, and after a refusal. Stores that are
   * given the same function share its calls. The store works locally while there is no token. Needs
   * `relays`, so that the token goes to no relay that a stranger's invitation names.
   */
  token?: TokenProvider | undefined;
  /**
   * `shared` (at first): all stores of a page or process use one connection to each relay and to
   * each other device, so a relay can tell which stores one device has. `own`: this store has
   * connections and a peer id of its own. The store remembers the last value.
   *
   * Stores with different `relays` or `ice`, or with the tokens of different users, share no
   * connection. Neither do stores that different tabs run: the tab that opens a store first runs
   * it.
   */
  connection?: 'shared' | 'own' | undefined;
}

/** An `Account` of `@gossipstore/core/account`. */
export interface AccountOption {
  readonly id: string;
  readonly [Symbol.toStringTag]: 'Account';
}

/** The calls by which a store reaches its account, whose code is in another bundle. */
export interface StoreOpener {
  readonly storage: StorageOption;
  /** Returns whether the account lists a store under a name. */
  has(name: string): Promise<boolean>;
  /** Returns where this device keeps a listed store. */
  locate(name: string): Promise<Pick<EngineSettings, 'name' | 'storageKey'> | undefined>;
  /** Marks a listed store as one that the person has left. */
  markLeft(name: string): Promise<void>;
  /** Resolves with the `GossipStore` of a name or an invitation. */
  open(options: CheckedOptions): Promise<unknown>;
}

/** Returns an encoded JSON Web Token with the claims `sub`, `aud` and `exp`. */
export type TokenProvider = () => Promise<string> | string;

/** The options with which a call reaches the relays of stores that are not open. */
export interface TokenOptions {
  /** As in `open`. It is used for the stores whose relays are all among `relays`. */
  token?: TokenProvider | undefined;
  /** The relays that may see the token. Each store goes to its own relays, and keeps them. */
  relays?: readonly string[] | undefined;
}

export interface ForgetOptions extends EngineOptions, TokenOptions, Pick<OpenOptions, 'storage'> {
  /**
   * Whether to delete the store even if some of its writes, or the key of its only admin, exist
   * only on this device.
   */
  discard?: boolean | undefined;
}

/** The names of the options of `open`. */
export const OPEN_OPTIONS = [
  'schema',
  'secret',
  'account',
  'memberName',
  'relays',
  'ice',
  'storage',
  'cache',
  'files',
  'mailbox',
  'token',
  'connection',
  'wasm',
] as const;

/** The length of a member's secret. */
const SECRET_BYTES = 32;

export interface CheckedOptions extends EngineSettings {
  readonly schema: Schema | undefined;
  readonly account: StoreOpener | undefined;
  /** The name that the application sees, if the store is kept under another. */
  readonly label?: string | undefined;
  /** For an account: the title in the link, which it lists until the store has arrived. */
  readonly title?: string | undefined;
}

/** The checked options that concern the engine. */
interface EngineSettings {
  readonly name: string;
  readonly secret: Uint8Array | undefined;
  readonly memberName: string | undefined;
  /** For `join`: the invitation, and the id of its store. */
  readonly invitation?: string | undefined;
  readonly store?: string | undefined;
  /** For a store of an account: its member, whether that is new, and the key for the disk. */
  readonly membership?: string | undefined;
  readonly isNewStore?: boolean | undefined;
  /** Whether it has no links and reads no packs. It serves the calls that need only its log. */
  readonly isLogOnly?: boolean | undefined;
  /** Whether the package opens it, and so evicts no files: it does not know the app's limit. */
  readonly isInPassing?: boolean | undefined;
  /** For a store of an account: the settings that the application has passed to this opening. */
  readonly ownSettings?: SharedOptions | undefined;
  /** For an opening in passing: the connection, unless the store has its own. It is not stored. */
  readonly defaultConnection?: OpenOptions['connection'];
  /** Whether the stored data is wanted, so that no empty store in memory may stand in for it. */
  readonly isExisting?: boolean | undefined;
  readonly storageKey?: Uint8Array | undefined;
  readonly relays: readonly string[] | undefined;
  readonly ice: readonly CheckedIceServer[] | undefined;
  readonly iceProvider: IceProvider | undefined;
  readonly storage: StorageOption;
  readonly cache: CacheOptions | undefined;
  /** In bytes; infinite for `'all'`. */
  readonly files: number | undefined;
  readonly mailbox: boolean | undefined;
  readonly token: TokenProvider | undefined;
  readonly connection: OpenOptions['connection'];
}

/** Checks the types and names of the options. The engine checks the format of relay addresses. */
export function checkOpen(name: unknown, options: OpenOptions | undefined): CheckedOptions {
  const checked = checkText('open', 'name', name);
  if (!checked) throw invalidOptions('open', 'the store has no name; pass one');
  if (checked.startsWith(ACCOUNT_PREFIX)) {
    throw invalidOptions('open', `names that begin with \`${ACCOUNT_PREFIX}\` are reserved; choose another`);
  }
  const account = checkAccount(options?.account);
  const {
    secret,
    memberName,
    relays,
    ice,
    storage = account?.storage ?? 'indexeddb',
    cache,
    files,
    mailbox,
    token,
    connection,
    wasm,
  } = checkOptions('open', options, OPEN_OPTIONS);
  const isDirectory = (path: unknown) => typeof path === 'string' && path !== '';
  if (storage !== 'indexeddb' && storage !== 'memory' && !isDirectory(storage?.directory)) {
    throw invalidOptions('open', '`storage` must be `indexeddb`, `memory` or `{ directory }` with a path');
  }
  const secretBytes = bytesOf(secret);
  if (secret !== undefined && secretBytes?.length !== SECRET_BYTES) {
    throw invalidOptions('open', `\`secret\` must be a Uint8Array of ${SECRET_BYTES} bytes`);
  }
  if (secretBytes && isPlainlyNotRandom(secretBytes)) {
    throw invalidOptions('open', '`secret` is easy to guess; draw it once with `crypto.getRandomValues`, and keep it');
  }
  if (relays !== undefined && !Array.isArray(relays)) {
    throw invalidOptions('open', "`relays` must be an array of URLs, such as ['ws://localhost:9091']");
  }
  for (const relay of relays ?? []) {
    if (typeof relay !== 'string') throw invalidOptions('open', '`relays` must contain only strings');
  }
  if (mailbox !== undefined && typeof mailbox !== 'boolean') {
    throw invalidOptions('open', '`mailbox` must be true or false');
  }
  if (token !== undefined && typeof token !== 'function') {
    throw invalidOptions('open', '`token` must be a function that returns a token, so that it can be renewed');
  }
  if (token && !relays) {
    throw invalidOptions('open', '`token` needs `relays`, so that it goes to no other relays; name yours');
  }
  if (connection !== undefined && connection !== 'shared' && connection !== 'own') {
    throw invalidOptions('open', '`connection` must be `shared` or `own`');
  }
  locateWasm('open', wasm);
  return {
    name: checked,
    schema: checkSchema(options?.schema),
    account,
    secret: secretBytes?.slice(),
    memberName: checkLabel('open', 'memberName', memberName),
    relays: relays && [...relays],
    storage: typeof storage === 'string' ? storage : { directory: storage.directory },
    ...checkIceOption(ice),
    cache: cache === undefined ? undefined : checkCache(cache),
    files: files === undefined ? undefined : checkFiles(files),
    mailbox,
    token,
    connection,
  };
}

/** Returns an optional title of a store, or name of a member. */
export function checkLabel(method: string, name: string, label: unknown): string | undefined {
  const text = checkText(method, name, label);
  if (text === undefined || isLabel(text)) return text;
  throw invalidOptions(method, `\`${name}\` may have up to ${LABEL_BYTES_MAX} bytes of UTF-8; shorten it`);
}

function checkAccount(account: AccountOption | undefined): StoreOpener | undefined {
  if (account === undefined) return undefined;
  if (classOf(account) === 'Account') return (account as unknown as { opener: StoreOpener }).opener;
  throw invalidOptions('open', '`account` must be an `Account`; await the call that returns it');
}

function checkSchema(schema: Schema | undefined): Schema | undefined {
  if (schema === undefined || classOf(schema) === 'Schema') return schema;
  throw invalidOptions('open', '`schema` must be a result of `defineSchema`');
}

function checkFiles(files: NonNullable<OpenOptions['files']>): number {
  if (files === 'all') return Number.POSITIVE_INFINITY;
  const { maxBytes } =
    typeof files === 'object' ? checkOptions('open, `files`', files, ['maxBytes']) : { maxBytes: -1 };
  if (typeof maxBytes === 'number' && maxBytes >= 0) return Math.min(maxBytes, Number.MAX_SAFE_INTEGER);
  throw invalidOptions('open', "`files` must be 'all' or `{ maxBytes }` with a number from 0");
}

function checkCache(cache: CacheOptions | undefined): CacheOptions {
  const { maxItems, maxMemoryBytes } = checkOptions('open, `cache`', cache, ['maxItems', 'maxMemoryBytes']);
  try {
    checkLimits(maxItems, maxMemoryBytes);
    return { maxItems, maxMemoryBytes };
  } catch (cause) {
    throw invalidOptions('open, `cache`', (cause as RangeError).message, { cause });
  }
}

/** The settings of a store: the options that all its openings share, in all tabs. */
export const SHARED_OPTIONS = ['relays', 'ice', 'cache', 'files', 'mailbox', 'connection'] as const;

/** Options of one tab; `undefined`: the tab has not set this one. */
export type SharedOptions = Partial<Pick<EngineSettings, (typeof SHARED_OPTIONS)[number]>>;

/** Returns the name of an option that `wanted` sets to another value than `inUse` has. */
export function changedOption(inUse: SharedOptions, wanted: SharedOptions): keyof SharedOptions | undefined {
  return SHARED_OPTIONS.find((name) => {
    if (wanted[name] === undefined) return false;
    if (name === 'relays' && inUse.relays && wanted.relays) return !areSameRelays(inUse.relays, wanted.relays);
    return JSON.stringify(inUse[name]) !== JSON.stringify(wanted[name]);
  });
}
