/**
 * Brings one person's stores to all of their devices, by a phrase or a passkey.
 * @module
 */
export { Account } from '../extensions/account/account.js';
export type { ProgressOptions } from '../extensions/account/calls.js';
export type { Credentials } from '../extensions/account/credentials.js';
export type { FillMailboxesResult } from '../extensions/account/fill.js';
export type { AccountStatus } from '../extensions/account/lifecycle.js';
export type { LinkDeviceOptions } from '../extensions/account/linking.js';
export type { SignOutOthersOptions, SignOutOthersResult } from '../extensions/account/lock-out.js';
export type { AccountOptions, CreateOptions, SignInOptions } from '../extensions/account/options.js';
export type { PasskeyOptions } from '../extensions/account/passkey.js';
export type { SignOutOptions } from '../extensions/account/sign-out.js';
export type { AccountStore } from '../extensions/account/store-list.js';
