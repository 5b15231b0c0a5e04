/** The options of an account, and their checks. */
import { checkFunction, checkOptions, checkSignal, invalidOptions } from '../../basics/check.js';
import type { CheckedOptions, OpenOptions } from '../../data/options.js';
import { core, type ProgressOptions } from './calls.js';
import type { Credentials } from './credentials.js';

const STORE_OPTIONS = ['relays', 'storage', 'token', 'ice', 'connection', 'wasm'] as const;
export const ACCOUNT_OPTIONS = [...STORE_OPTIONS, 'scope'] as const;

/** A scope becomes a part of the names of databases and folders. */
const SCOPE = /^[a-z\d]{1,20}$/;

/**
 * The relays and the storage of an account.
 *
 * As in `GossipStore.open`. They apply to the account's list, and are the defaults for its stores.
 * `token` is shown only to `relays`.
 */
export interface AccountOptions extends Pick<OpenOptions, (typeof STORE_OPTIONS)[number]> {
  /**
   * Separates the accounts of apps that share an origin or a directory: each scope signs in and out
   * by itself. Up to 20 lowercase letters and digits. It is no security boundary.
   */
  scope?: string | undefined;
}

interface DeviceOptions extends AccountOptions {
  /**
   * Whether this device encrypts the stores of the account. Each visit then begins locked, until
   * `unlock` is called in one tab. It is chosen once, when the device signs in. Default: `false`.
   */
  encrypt?: boolean | undefined;
  /**
   * Aborting it ends a prompt, or the wait for relays or the other device, and throws its reason.
   */
  signal?: AbortSignal | undefined;
}

/** The options of `Account.create`. */
export interface CreateOptions extends DeviceOptions, Pick<Credentials, 'passkey'> {
  /** The person's name, up to 128 bytes. Each store shows it to its members. */
  name?: string | undefined;
}

/** The options of `Account.signIn`: the credentials, and the settings of this device. */
export interface SignInOptions extends DeviceOptions, Credentials {
  /** With `secret`: whether to create the account if the relays have none. Default: `false`. */
  create?: boolean | undefined;
  /** The link that `linkDevice` has shown on a device that is signed in, such as `location`. */
  link?: string | { readonly href: string } | undefined;
  /** With `link`: show these four words, which the person compares with the other device's. */
  onWords?: ((words: readonly string[]) => void) | undefined;
}

/** Checks those of the options that `open` has, too. */
export function checkAccountOptions(options: AccountOptions): CheckedOptions {
  return core.checkOpen('account', Object.fromEntries(STORE_OPTIONS.map((name) => [name, options[name]])));
}

/** Returns the scope as a prefix for names, which is empty by default. */
export function checkScope(method: string, scope: unknown): string {
  if (scope === undefined) return '';
  if (typeof scope === 'string' && SCOPE.test(scope)) return `${scope}-`;
  throw invalidOptions(method, '`scope` is not valid; pass up to 20 lowercase letters and digits');
}

export function pickAccountOptions(options: AccountOptions): AccountOptions {
  return Object.fromEntries(ACCOUNT_OPTIONS.map((name) => [name, options[name]]));
}

/** Checks that an account has a place to be found again. One in memory may do without. */
export function checkRelays(method: string, { relays, storage }: CheckedOptions): void {
  if (relays?.length || (relays && storage === 'memory')) return;
  throw invalidOptions(method, 'an account is kept in the mailboxes of relays; pass `relays`');
}

/** Checks options that include those for progress. */
export function checkProgress<T extends ProgressOptions>(
  method: string,
  options: T | undefined,
  others: readonly (keyof T & string)[],
): T {
  const checked = checkOptions(method, options, [...others, 'onProgress', 'signal']);
  if (checked.onProgress !== undefined) checkFunction(method, 'onProgress', checked.onProgress);
  checkSignal(method, checked.signal)?.throwIfAborted();
  return checked;
}
