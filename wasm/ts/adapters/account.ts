/**
 * Brings one person's stores to all of their devices, by a phrase or a passkey.
 * @module
 */
export { Account } from '../account/account.js';
export type { ProgressOptions } from '../account/calls.js';
export type { Credentials } from '../account/credentials.js';
export type { FillMailboxesResult } from '../account/fill.js';
export type { AccountStatus } from '../account/lifecycle.js';
export type { LinkDeviceOptions } from '../account/linking.js';
export type { SignOutOthersOptions, SignOutOthersResult } from '../account/lock-out.js';
export type { AccountOptions, CreateOptions, SignInOptions } from '../account/options.js';
export type { PasskeyOptions } from '../account/passkey.js';
export type { SignOutOptions } from '../account/sign-out.js';
export type { AccountStore } from '../account/store-list.js';
